// The reply of FT.SEARCH. REQUIRES: the writers are of protocol 2 or 3.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>

#include "resp/writer.h"
#include "search/query/ranking.h"
#include "search/query/search_request.h"

namespace holdfast::search {

// How many elements a result has in RESP2.
size_t ResultWidth(const SearchRequest& request);
// `write_results` writes `count` of them.
void WriteResults(uint64_t total, size_t count, size_t width, resp::Writer& reply,
                  absl::FunctionRef<void()> write_results);
// Throws Error at a limit.
void WriteResult(const SearchRequest& request, const Hit& hit, resp::Writer& reply, Work* work);

}  // namespace holdfast::search
