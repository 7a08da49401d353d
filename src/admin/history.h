// INFO history: the load of the last hour, a line for each ten seconds.
#pragma once

namespace holdfast::engine {
class Core;
}

namespace holdfast::commands {

// Has LoadHistory filled from now on. Core 0's loop thread.
void WatchLoad(engine::Core* first);

}  // namespace holdfast::commands
