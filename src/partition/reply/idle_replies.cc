#include "partition/reply/idle_replies.h"

#include <algorithm>
#include <functional>

namespace holdfast::engine {
namespace {

// What each link of a chain counts at least, so that the time to follow it is bounded, too.
constexpr size_t kLeastLinkBytes = 32;

uint64_t EarlierOf(const NamedAttempt& attempt) {
  return attempt.unanswered == 0 ? 0 : attempt.earlier;
}

}  // namespace

void IdleReplies::Keep(const NamedAttempt& attempt, std::string_view note) {
  if (note.size() > kMostTakenBytes) return;
  Add({attempt.origin, attempt.number, EarlierOf(attempt)}, note);
}

void IdleReplies::NoteReadInMemory(const NamedAttempt& attempt) {
  Add({.origin = attempt.origin,
       .number = attempt.number,
       .earlier = EarlierOf(attempt),
       .saw_memory = true},
      {});
}

void IdleReplies::NoteWrite(const NamedAttempt& attempt, bool saw_memory) {
  Add({.origin = attempt.origin, .number = attempt.number, .saw_memory = saw_memory}, {});
}

void IdleReplies::Add(Reply reply, std::string_view note) {
  if (young_.bytes() + note.size() > kMostBytes / 2) {
    // Under load the old generation's memory is used again.
    std::swap(young_, old_);
    young_.notes.clear();
    young_.replies.clear();
    young_.index.clear();
    young_.indexed = 0;
  }
  reply.offset = static_cast<uint32_t>(young_.notes.size());
  reply.size = static_cast<uint16_t>(note.size());
  young_.replies.push_back(reply);
  if (!note.empty()) young_.notes.append(note);
}

bool IdleReplies::Generation::Has(const Reply* reply) const {
  return !replies.empty() && !std::less()(reply, &replies.front()) &&
         !std::less()(&replies.back(), reply);
}

IdleReplies::Reply* IdleReplies::Generation::Find(uint64_t origin, uint64_t number) {
  if (replies.empty()) return nullptr;
  for (; indexed < replies.size(); ++indexed) {
    index.try_emplace({replies[indexed].origin, replies[indexed].number}, indexed);
  }
  const auto found = index.find({origin, number});
  return found == index.end() ? nullptr : &replies[found->second];
}

IdleReplies::Reply* IdleReplies::Find(uint64_t origin, uint64_t number, Reply* later) {
  Reply* guess = nullptr;
  if (later == nullptr && !young_.replies.empty()) guess = &young_.replies.back();
  if (young_.Has(later) && later != &young_.replies.front()) guess = later - 1;
  if (guess != nullptr && guess->origin == origin && guess->number == number) return guess;
  Reply* const young = young_.Find(origin, number);
  return young != nullptr ? young : old_.Find(origin, number);
}

std::string_view IdleReplies::NoteOf(const Reply& reply) const {
  const Generation& generation = young_.Has(&reply) ? young_ : old_;
  return std::string_view(generation.notes).substr(reply.offset, reply.size);
}

bool IdleReplies::HasAllBefore(const NamedAttempt& write, uint64_t recalled, bool is_for_memory) {
  size_t bytes = 0;
  uint64_t number = EarlierOf(write);
  Reply* reply = nullptr;
  for (uint32_t left = write.unanswered; left > 0 && number != 0; --left) {
    reply = number > recalled ? Find(write.origin, number, reply) : nullptr;
    if (reply == nullptr || (reply->saw_memory && !is_for_memory)) return false;
    bytes += std::max<size_t>(reply->size, kLeastLinkBytes);
    if (bytes > kMostTakenBytes + kLeastLinkBytes) return false;
    number = reply->earlier;
  }
  return true;
}

void IdleReplies::TakeBefore(const NamedAttempt& write, uint64_t recalled,
                             absl::FunctionRef<void(std::string_view note)> take) {
  uint64_t number = EarlierOf(write);
  Reply* reply = nullptr;
  for (uint32_t left = write.unanswered; left > 0 && number > recalled; --left) {
    reply = Find(write.origin, number, reply);
    if (reply == nullptr) return;
    if (reply->size > 0) take(NoteOf(*reply));
    reply->size = 0;
    number = std::exchange(reply->earlier, 0);
  }
}

void IdleReplies::Age() {
  // An assignment would leave a string its memory.
  Generation freed;
  std::swap(freed, old_);
  std::swap(old_, young_);
}

}  // namespace holdfast::engine
