// The documents' row in the table of types: their forms in Redis's files and in its stream.
#pragma once

#include "data/objects/value_type.h"

namespace holdfast::json {

extern const data::ValueType kDocumentType;

}  // namespace holdfast::json
