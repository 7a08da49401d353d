// JSON.SET … FPHA: arrays of numbers, such as embeddings, get the precision of a floating-point
// type. Any thread.
#pragma once

#include <string>
#include <string_view>

#include "json/work.h"

namespace holdfast::json {

// Rounds the items of each array that has only numbers. `text` is canonical; `type` is BF16, FP16,
// FP32 or FP64, in any case. Throws Error for another type, or a number that is too large for it.
std::string RoundFloatArrays(std::string_view text, std::string_view type, Work* work);

}  // namespace holdfast::json
