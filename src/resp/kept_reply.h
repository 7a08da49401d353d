// Replies that are kept for a client that may ask for them again, perhaps by the other protocol.
//
// They are written with kAnyProtocol: as RESP3, but for what the two protocols have in different
// shapes. These types are on no wire, only in receipts (partition/reply/receipts.h), which are
// stored; never give them another meaning.
//   &n   n pairs, without headers of their own    RESP2: flat          RESP3: an array of pairs
//   @n   n names with a reply each                RESP2: array of pairs  RESP3: a map
//   _*   nothing                                  RESP2: a null array    RESP3: null
//   ?    two bulk strings with a reply each       RESP2: the first       RESP3: the second
//
// Pure functions; any thread.
#pragma once

#include <string>
#include <string_view>

namespace holdfast::resp {

// Whether the reply has the same bytes in both protocols: it is a line or a string.
[[nodiscard]] inline bool IsSameInBoth(std::string_view kept) {
  if (kept.empty()) return false;
  const char type = kept[0];
  return type == '+' || type == '-' || type == ':' || type == '$';
}

// Takes the reply at the front of `kept`, with everything inside it, and appends it to `out` as
// `protocol` (2 or 3) has it. False when it is malformed; `out` may have a part of it then.
[[nodiscard]] bool TakeKeptReply(std::string_view* kept, int protocol, std::string* out);

}  // namespace holdfast::resp
