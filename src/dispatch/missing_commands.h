// The commands of Redis's modules that Holdfast lacks. They have no rows, so that COMMAND doesn't
// list them and libraries still find them unknown. Any thread.
#pragma once

#include <string>
#include <string_view>

namespace holdfast::engine {

// The end of the error for a command without a row, such as ": Holdfast has no time series". Empty:
// the name is of no known module.
std::string MissingFeatureNote(std::string_view command);

}  // namespace holdfast::engine
