#include "request/lease_questions.h"

#include <absl/strings/str_split.h>

#include <algorithm>
#include <map>
#include <utility>

#include "base/numbers.h"
#include "request/merge_replies.h"

namespace holdfast::engine {
namespace {

// Empty: it isn't an array of so many integers, but an error.
std::vector<int64_t> ReadIntegers(std::string_view reply, size_t count) {
  if (!reply.starts_with('*')) return {};
  std::vector<int64_t> numbers;
  size_t length;
  ReplyNumber(reply, &length);
  for (reply.remove_prefix(length); reply.starts_with(':'); reply.remove_prefix(length)) {
    numbers.push_back(ReplyNumber(reply, &length));
  }
  if (numbers.size() != count) numbers.clear();
  return numbers;
}

}  // namespace

std::string LeaseQuestion::Text() const {
  return std::to_string(created) + ':' + std::to_string(slots.first) + ':' +
         std::to_string(slots.last);
}

bool LeaseQuestion::Parse(std::string_view text) {
  const std::vector<std::string> fields =
      absl::StrSplit(std::string(text), absl::MaxSplits(':', 2));
  if (!ParseUint64(fields[0], &created)) return false;
  if (fields.size() == 1) return true;
  uint64_t first;
  uint64_t last;
  if (fields.size() != 3 || !ParseUint64(fields[1], &first) || !ParseUint64(fields[2], &last) ||
      first > last || last >= kSlots) {
    return false;
  }
  slots = {static_cast<uint16_t>(first), static_cast<uint16_t>(last)};
  return true;
}

LeaseQuestions::LeaseQuestions(const SlotMap& map, const std::vector<data::SessionId>& sessions) {
  std::map<uint32_t, Part> parts;  // by partition
  for (const data::SessionId& session : sessions) {
    const SlotRange slots = session.Slots(map.founded());
    for (const SlotMap::Row& row : map.OfSlots(slots)) {
      Part& part = parts[row.id];
      if (part.words.empty()) part = {row.id, {"SESSION", "LEASES", std::to_string(row.id)}, {}};
      const SlotRange there{std::max(slots.first, row.slots.first),
                            std::min(slots.last, row.slots.last)};
      part.words.push_back(LeaseQuestion{session.created(), there}.Text());
      part.sessions.push_back(asked_.size());
    }
    asked_.push_back({session, map.OfSlots(slots).size()});
  }
  for (auto& [partition, part] : parts) parts_.push_back(std::move(part));
}

std::vector<LeaseQuestions::Answer> LeaseQuestions::Take(size_t part, std::string_view reply) {
  const std::vector<size_t>& sessions = parts_[part].sessions;
  const std::vector<int64_t> numbers = ReadIntegers(reply, sessions.size());
  std::vector<Answer> answers;
  for (size_t i = 0; i < sessions.size(); ++i) {
    Asked& asked = asked_[sessions[i]];
    const int64_t left_ms = numbers.empty() ? LeaseQuestion::kNotHere : numbers[i];
    asked.has_gap |= left_ms < LeaseQuestion::kGone;
    asked.left_ms = std::max(asked.left_ms, left_ms);
    if (--asked.missing > 0) continue;
    answers.push_back({asked.session, std::nullopt});
    if (asked.left_ms >= 0 || !asked.has_gap) answers.back().left_ms = asked.left_ms;
  }
  return answers;
}

}  // namespace holdfast::engine
