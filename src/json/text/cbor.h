// Documents as Redis writes them from 8.8 on: CBOR (RFC 8949), with the typed arrays of RFC 8746,
// and tag 65536 for an array of bfloat16 in little-endian order. Any thread.
#pragma once

#include <string>
#include <string_view>

#include "json/work.h"

namespace holdfast::json {

// The same value as text, which has yet to pass Parse. Throws Error when the bytes are damaged, or
// hold what JSON can't.
std::string CborToJson(std::string_view bytes, Work* work);

}  // namespace holdfast::json
