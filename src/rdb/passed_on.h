// Commands as a Redis writes them into its append-only file and sends them to its replicas. There
// it takes what it refuses from clients:
//
//   MAXLEN = n LIMIT m                  it has trimmed with ~, and n is what it has come to
//   XADD … IDMP producer name 1-0 …     a request with the entry that it has added
//   XADD … IDMP producer name * …       one that came again, and has added none
//   FT._CREATEIFNX …                    and other forms of the commands that define indexes
//
// Any thread.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast::data {

// What has the same effect when clients send it, perhaps nothing; nullopt: the command itself has.
// The names of IDMPAUTO are forgotten, which each server makes in its own way.
std::optional<std::vector<std::vector<std::string>>> AsClientsSend(
    std::span<const std::string_view> command);

// Whether the command, as clients send it, only changes definitions of indexes. If that fails, the
// keys are still right.
bool OnlyDefinesIndex(std::span<const std::string_view> command);

}  // namespace holdfast::data
