#include "partition/reply/idle_replies.h"

namespace holdfast::engine {

void IdleReplies::Keep(const NamedAttempt& attempt, std::string_view note) {
  if (note.size() > kMostBytes / 4) return;
  if (young_.bytes() + note.size() > kMostBytes / 2) {
    // Under load the old generation's memory is used again.
    std::swap(young_, old_);
    young_.notes.clear();
    young_.replies.clear();
    young_.index.clear();
    young_.indexed = 0;
  }
  young_.replies.push_back({attempt.origin, attempt.number, attempt.earlier,
                            static_cast<uint32_t>(young_.notes.size()),
                            static_cast<uint32_t>(note.size())});
  young_.notes.append(note);
}

IdleReplies::Reply* IdleReplies::Generation::Find(uint64_t origin, uint64_t number) {
  if (replies.empty()) return nullptr;
  for (; indexed < replies.size(); ++indexed) {
    index.try_emplace({replies[indexed].origin, replies[indexed].number}, indexed);
  }
  const auto found = index.find({origin, number});
  return found == index.end() ? nullptr : &replies[found->second];
}

void IdleReplies::TakeBefore(const NamedAttempt& write, uint64_t recalled,
                             absl::FunctionRef<void(std::string_view note)> take) {
  uint64_t number = write.earlier;
  for (uint32_t left = write.unanswered; left > 0 && number > recalled; --left) {
    Generation* generation = &young_;
    Reply* reply = young_.Find(write.origin, number);
    if (reply == nullptr) {
      generation = &old_;
      reply = old_.Find(write.origin, number);
    }
    // Most often it is a write, which has taken those before it along.
    if (reply == nullptr || reply->size == 0) return;
    take(std::string_view(generation->notes).substr(reply->offset, reply->size));
    reply->size = 0;
    number = reply->earlier;
  }
}

void IdleReplies::Age() {
  // An assignment would leave a string its memory.
  Generation freed;
  std::swap(freed, old_);
  std::swap(old_, young_);
}

}  // namespace holdfast::engine
