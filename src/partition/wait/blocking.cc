#include "partition/wait/blocking.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"

namespace holdfast::engine {

std::string BlockedRequests::Name(uint32_t db, std::string_view key) {
  std::string name;
  AppendFixed32(&name, db);
  name.append(key);
  return name;
}

BlockedRequests::ReplyKey BlockedRequests::PlaceOf(const BlockedRequest& request) {
  return {request.address.client, request.address.slot};
}

BlockedRequests::Outcome BlockedRequests::StaysAs(InLine in_line) {
  switch (in_line) {
    case InLine::kInTurn:
      return Outcome::kInTurn;
    case InLine::kTogether:
      return Outcome::kTogether;
    case InLine::kWhenDue:
      break;
  }
  return Outcome::kWhenDue;
}

// When a leader is gone, what waited there comes again by several ways, each in its own order.
std::list<BlockedRequests::Waiter*>::iterator BlockedRequests::LineUp(Waiter* waiter,
                                                                      std::list<Waiter*>* line) {
  const auto since_ms = [](const Waiter& one) {
    return one.request.began_ms - one.request.caller.waited_ms;
  };
  auto place = line->end();
  while (place != line->begin() && since_ms(**std::prev(place)) > since_ms(*waiter)) --place;
  return line->insert(place, waiter);
}

void BlockedRequests::Add(BlockedRequest request) {
  CHECK(!request.keys.empty());
  const ReplyKey place = PlaceOf(request);
  if (request.deadline_ms != 0) deadlines_.emplace(request.deadline_ms, place);
  const data::Author& author = request.caller.author;
  if (IsMark(author)) marked_[{author.node, author.client}] = place;
  if (request.once.has_value()) CHECK(once_.emplace(request.once->name, place).second);
  request.has_due |= request.in_line == InLine::kWhenDue;
  auto waiter = std::make_unique<Waiter>();
  waiter->request = std::move(request);
  waiter->arrival = ++arrivals_;
  for (const std::string& key : waiter->request.keys) {
    std::unique_ptr<Line>& line = lines_[Name(waiter->request.db, key)];
    if (line == nullptr) line = std::make_unique<Line>();
    waiter->stands.push_back(LineUp(waiter.get(), &line->waiters));
    ++line->CountOf(waiter->request.in_line);
    line->with_due += waiter->request.has_due ? 1 : 0;
  }
  const bool fresh = places_.emplace(place, std::move(waiter)).second;
  CHECK(fresh);
}

size_t BlockedRequests::Waiting(uint32_t db, std::string_view key) const {
  if (empty()) return 0;
  const auto it = lines_.find(Name(db, key));
  return it == lines_.end() ? 0 : it->second->waiters.size();
}

size_t BlockedRequests::WaitingInTurn(uint32_t db, std::string_view key) const {
  if (empty()) return 0;
  const auto it = lines_.find(Name(db, key));
  return it == lines_.end() ? 0 : it->second->CountOf(InLine::kInTurn);
}

const BlockedRequest* BlockedRequests::Find(const ReplyAddress& address) const {
  const auto it = places_.find({address.client, address.slot});
  return it == places_.end() ? nullptr : &it->second->request;
}

std::list<BlockedRequests::Waiter*>::iterator BlockedRequests::Behind(const ReplyAddress& address,
                                                                      std::string_view key,
                                                                      Line* line) const {
  const auto it = places_.find({address.client, address.slot});
  if (it == places_.end()) return line->waiters.end();
  const std::vector<std::string>& keys = it->second->request.keys;
  const auto place = std::find(keys.begin(), keys.end(), key);
  if (place == keys.end()) return line->waiters.end();
  return std::next(it->second->stands[static_cast<size_t>(place - keys.begin())]);
}

void BlockedRequests::Serve(uint32_t db, std::string_view key, const ReplyAddress* behind,
                            absl::FunctionRef<Outcome(const BlockedRequest& request)> attempt) {
  const std::string name = Name(db, key);
  const auto it = lines_.find(name);
  if (it == lines_.end()) return;
  Line* const line = it->second.get();
  if (behind == nullptr) SetDue(name, line, 0);
  bool turn_is_over = false;
  bool nothing_is_due = false;
  auto next = behind == nullptr ? line->waiters.begin() : Behind(*behind, key, line);
  while (next != line->waiters.end()) {
    const Waiter* waiter = *next;
    ++next;
    const InLine in_line = waiter->request.in_line;
    if (turn_is_over && in_line == InLine::kInTurn) continue;
    if (nothing_is_due && in_line == InLine::kWhenDue) continue;
    const bool last = line->waiters.size() == 1;
    const Outcome outcome = attempt(waiter->request);
    if (outcome == Outcome::kDone) {
      Take(places_.find(PlaceOf(waiter->request)));
      if (last) return;  // and the line is gone
    }
    turn_is_over |= outcome == Outcome::kInTurn;
    nothing_is_due |= turn_is_over || outcome == Outcome::kWhenDue;
    const bool others = (!turn_is_over && line->CountOf(InLine::kInTurn) > 0) ||
                        (!nothing_is_due && line->CountOf(InLine::kWhenDue) > 0) ||
                        line->CountOf(InLine::kTogether) > 0;
    if (!others) return;
  }
}

BlockedRequest BlockedRequests::Take(Places::iterator it) {
  CHECK(it != places_.end());
  const std::unique_ptr<Waiter> waiter = std::move(it->second);
  const ReplyKey place = it->first;
  places_.erase(it);
  BlockedRequest& request = waiter->request;
  for (size_t i = 0; i < request.keys.size(); ++i) {
    const auto it_line = lines_.find(Name(request.db, request.keys[i]));
    Line* const line = it_line->second.get();
    line->waiters.erase(waiter->stands[i]);
    --line->CountOf(request.in_line);
    line->with_due -= request.has_due ? 1 : 0;
    if (line->with_due == 0) SetDue(it_line->first, line, 0);
    if (line->waiters.empty()) lines_.erase(it_line);
  }
  const data::Author& author = request.caller.author;
  if (IsMark(author)) {
    // A later attempt has the same mark. It may have come while this one, which was recalled at
    // another partition, still waited here.
    const auto marked = marked_.find({author.node, author.client});
    if (marked != marked_.end() && marked->second == place) marked_.erase(marked);
  }
  if (request.once.has_value()) once_.erase(request.once->name);
  if (request.deadline_ms != 0) {
    auto [first, last] = deadlines_.equal_range(request.deadline_ms);
    while (first != last && first->second != place) ++first;
    CHECK(first != last);
    deadlines_.erase(first);
  }
  return std::move(request);
}

void BlockedRequests::SetDue(const std::string& name, Line* line, int64_t at_ms) {
  if (line->due_ms == at_ms) return;
  if (line->due_ms != 0) due_.erase({line->due_ms, name});
  if (at_ms != 0) due_.emplace(at_ms, name);
  line->due_ms = at_ms;
}

void BlockedRequests::SetDue(uint32_t db, std::string_view key, int64_t at_ms) {
  const auto it = lines_.find(Name(db, key));
  if (it != lines_.end()) SetDue(it->first, it->second.get(), at_ms);
}

int64_t BlockedRequests::DueOf(uint32_t db, std::string_view key) const {
  if (due_.empty()) return 0;
  const auto it = lines_.find(Name(db, key));
  return it == lines_.end() ? 0 : it->second->due_ms;
}

std::optional<std::pair<uint32_t, std::string>> BlockedRequests::PopDue(int64_t now_ms) {
  if (due_.empty() || due_.begin()->first > now_ms) return std::nullopt;
  const std::string name = due_.begin()->second;
  Line* const line = lines_.find(name)->second.get();
  SetDue(name, line, 0);
  return std::pair(line->waiters.front()->request.db, name.substr(sizeof(uint32_t)));
}

void BlockedRequests::ForEachKey(
    const std::function<void(uint32_t db, std::string_view key, bool needed)>& visit) const {
  for (const auto& [name, line] : lines_) {
    const bool needed = std::any_of(line->waiters.begin(), line->waiters.end(),
                                    [](const Waiter* w) { return w->request.needs_keys; });
    visit(line->waiters.front()->request.db, std::string_view(name).substr(sizeof(uint32_t)),
          needed);
  }
}

std::optional<BlockedRequest> BlockedRequests::Remove(const ReplyAddress& address) {
  const auto it = places_.find({address.client, address.slot});
  if (it == places_.end()) return std::nullopt;
  return Take(it);
}

std::optional<BlockedRequest> BlockedRequests::RemoveMarked(const data::Author& mark) {
  const auto it = marked_.find({mark.node, mark.client});
  if (it == marked_.end()) return std::nullopt;
  return Take(places_.find(it->second));
}

const BlockedRequest* BlockedRequests::FindOnce(const Once& once) const {
  const auto it = once_.find(once.name);
  return it == once_.end() ? nullptr : &places_.find(it->second)->second->request;
}

std::vector<BlockedRequest> BlockedRequests::TakeAllOf(uint64_t client) {
  std::vector<BlockedRequest> taken;
  while (true) {
    const auto it = places_.lower_bound({client, 0});
    if (it == places_.end() || it->first.first != client) return taken;
    taken.push_back(Take(it));
  }
}

std::vector<BlockedRequest> BlockedRequests::TakeIf(Test test) {
  std::vector<BlockedRequest> taken;
  for (auto it = places_.begin(); it != places_.end();) {
    const auto place = it++;
    if (test(place->second->request)) taken.push_back(Take(place));
  }
  return taken;
}

std::vector<BlockedRequest> BlockedRequests::TakeAll() {
  std::vector<const Waiter*> waiters;
  waiters.reserve(places_.size());
  for (const auto& [place, waiter] : places_) waiters.push_back(waiter.get());
  std::sort(waiters.begin(), waiters.end(),
            [](const Waiter* a, const Waiter* b) { return a->arrival < b->arrival; });
  std::vector<BlockedRequest> all;
  all.reserve(waiters.size());
  for (const Waiter* waiter : waiters) {
    all.push_back(Take(places_.find(PlaceOf(waiter->request))));
  }
  return all;
}

std::optional<BlockedRequest> BlockedRequests::PopExpired(int64_t now_ms) {
  if (deadlines_.empty() || deadlines_.begin()->first > now_ms) return std::nullopt;
  return Take(places_.find(deadlines_.begin()->second));
}

}  // namespace holdfast::engine
