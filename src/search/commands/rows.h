// The rows of this folder's files.
#pragma once

#include "request/row.h"

namespace holdfast::search {

using commands::IndexName;
using commands::Row;
using commands::Rows;
using engine::Merge;
using engine::Route;
using engine::ValueUse;
using enum engine::CommandFlag;

Rows AggregationRows();
Rows DefinitionRows();
Rows InfoRows();
Rows SearchRows();

}  // namespace holdfast::search
