// The keys of a pipeline's next requests are fetched into the processor's cache together. One
// lookup after the other would spend most of its time waiting for memory.
#pragma once

#include <cstddef>
#include <string_view>

namespace holdfast::engine {

class Client;

// `input` begins with a request of the client, and isn't parsed yet. Takes the first argument of
// each command for its key, also behind ONCE: a wrong guess only costs time. Returns after how many
// bytes it pays to call again. Loop thread of the client's core.
size_t LookAhead(const Client& client, std::string_view input);

}  // namespace holdfast::engine
