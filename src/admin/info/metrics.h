// What /metrics answers: all figures of INFO that change, and some by command, partition, core or
// node, in Prometheus's text format.
#pragma once

#include <functional>
#include <string>

#include "engine/core.h"

namespace holdfast::commands {

// Asks all cores, and calls `done` on core `home` with the text. There are no keys, values or other
// words of clients in it. Loop thread of `home`.
void WriteMetrics(engine::Core& home, std::function<void(std::string)> done);

}  // namespace holdfast::commands
