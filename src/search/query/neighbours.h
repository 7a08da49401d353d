// The rows whose vectors are near a query's.
//
// Rows are chosen by their *remoteness*: the distance, or its bound (index/sketches.h) in the rare
// case that this is higher. So a row that its bound excludes would have lost anyway, and the result
// depends neither on the order of the scan nor on the partitions.
#pragma once

#include <absl/functional/function_ref.h>
#include <optional>
#include "search/index/segment.h"
#include "search/query/query.h"

namespace holdfast::search {

// Visits the rows with a remoteness up to `limit`. `visit` returns the new limit, which may be
// lower. REQUIRES: all rows have vectors.
void ScanVectors(const Probe& probe, const Segment& segment, const RowSet& rows, float limit,
                 Work* work, absl::FunctionRef<float(RowId row, float remoteness)> visit);

// Nullopt: the row has no vector within the probe's radius.
std::optional<float> DistanceOf(const Probe& probe, const Segment& segment, RowId row, Work* work);

}  // namespace holdfast::search
