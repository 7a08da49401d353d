// How a leader asks other partitions what is left of sessions that its keys end with
// (partition/expiry/sessions_elsewhere.h):
//
//     SESSION LEASES partition created:first-slot:last-slot …   ──▶   an integer for each
//
// A partition says that a session is gone only of slots that it has. It may have lost them since
// the asking node's map was made, and the session may live on in another one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/hash.h"
#include "data/session_keys.h"
#include "request/slot_map.h"

namespace holdfast::engine {

// For one session, to one partition.
struct LeaseQuestion {
  // Answers that are no milliseconds.
  static constexpr int64_t kGone = -1;
  static constexpr int64_t kNotHere = -2;

  uint64_t created = 0;
  SlotRange slots = {};

  std::string Text() const;
  // False: it is no such text. Leaves `slots` as they are when it has none, as from a node of
  // 0.5.0 that has just joined.
  [[nodiscard]] bool Parse(std::string_view text);
};

// The requests for some sessions, and what their replies say together. One thread at a time.
class LeaseQuestions {
 public:
  LeaseQuestions(const SlotMap& map, const std::vector<data::SessionId>& sessions);

  struct Part {
    uint32_t partition = 0;
    std::vector<std::string> words;  // the request
    std::vector<size_t> sessions;    // which of all it asks for
  };
  const std::vector<Part>& parts() const { return parts_; }

  // `left_ms`: negative when it is gone; nothing when that isn't known.
  struct Answer {
    data::SessionId session;
    std::optional<int64_t> left_ms;
    bool operator==(const Answer&) const = default;
  };
  // Takes the reply to a part, in RESP, once. Returns the sessions for which all replies are there.
  std::vector<Answer> Take(size_t part, std::string_view reply);

 private:
  struct Asked {
    data::SessionId session;
    size_t missing = 0;  // replies
    int64_t left_ms = LeaseQuestion::kGone;
    bool has_gap = false;  // of some slots nothing was said
  };

  std::vector<Asked> asked_;
  std::vector<Part> parts_;
};

}  // namespace holdfast::engine
