// HIMPORT SET names a set of fields that only its connection knows. Before the request goes to the
// partition of its key, the names take their places in front of the values:
//     HIMPORT SET key fieldset value …    becomes    HIMPORT SET key field value …
// Loop thread of the client's core only.
#pragma once

#include <string_view>
#include <vector>

#include "engine/client/client.h"

namespace holdfast::engine {

inline bool NeedsFieldNames(const Command& command) {
  return command.has(kUsesFieldSets) && command.route != Route::kSession;
}

// The request with the names, as views of `args` and of the client's field sets. Returns an error,
// and leaves `named` alone, when the client has no such set, or one of another size. REQUIRES: the
// arity fits.
std::string_view AddFieldNames(const Client& client, Args args,
                               std::vector<std::string_view>* named);

}  // namespace holdfast::engine
