#include "partition/txn/local_txn.h"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <iterator>
#include <memory>
#include <utility>

#include "base/check.h"
#include "base/hash.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

void AddPlace(const data::Place& place, std::vector<data::Place>* places) {
  for (data::Place& known : *places) {
    if (known.partition != place.partition || known.term != place.term) continue;
    // A log that has the later entry of a term has the earlier one, too.
    known.index = std::max(known.index, place.index);
    known.joined |= place.joined;
    return;
  }
  places->push_back(place);
}

}  // namespace

LocalTxn::LocalTxn(std::vector<Partition*> partitions, Partition* home)
    : partitions_(std::move(partitions)), home_(home) {
  CHECK(!partitions_.empty());
  std::sort(partitions_.begin(), partitions_.end(), [](const Partition* a, const Partition* b) {
    return a->slots().first < b->slots().first;
  });
  for (Partition* partition : partitions_) {
    members_.emplace_back().partition = partition;
  }
  BeginAnew();
}

void LocalTxn::BeginAnew() {
  for (Member& member : members_) {
    member.partition->NoteBegin();
    member.begin = member.partition->BeginHere();
  }
}

void LocalTxn::Separate() {
  for (Member& member : members_) member.begin = {};
}

Partition* LocalTxn::Of(uint16_t slot) const {
  const auto behind = std::upper_bound(
      partitions_.begin(), partitions_.end(), slot,
      [](uint16_t wanted, const Partition* p) { return wanted < p->slots().first; });
  return behind == partitions_.begin() ? partitions_.front() : *std::prev(behind);
}

Partition* LocalTxn::WithId(uint32_t id) const {
  const auto found = std::ranges::find(partitions_, id, &Partition::id);
  CHECK_MSG(found != partitions_.end(), "a partition outside the transaction");
  return *found;
}

bool LocalTxn::HasAll() const {
  uint32_t next = 0;
  for (const Partition* partition : partitions_) {
    if (partition->slots().first != next) return false;
    next = partition->slots().last + 1u;
  }
  return next == kSlots;
}

const LocalTxn::Member* LocalTxn::Find(const Partition* partition) const {
  for (const Member& member : members_) {
    if (member.partition == partition) return &member;
  }
  CHECK_MSG(false, "a partition outside the transaction");
  return nullptr;
}

void LocalTxn::NoteSeen(const Partition* partition, uint64_t index) {
  Member* const member = Find(partition);
  member->seen = std::max(member->seen, index);
}

size_t LocalTxn::used_count() const {
  return static_cast<size_t>(std::count_if(members_.begin(), members_.end(),
                                           [](const Member& member) { return member.used; }));
}

// Queues the events: of one partition there, of several to be told together.
void LocalTxn::PassOnEvents() {
  std::vector<Partition*> owners;
  for (const KeyEvent& event : events_) {
    Partition* const owner = Of(KeySlot(event.key));
    if (std::find(owners.begin(), owners.end(), owner) == owners.end()) owners.push_back(owner);
  }
  // A reply that waits at the home partition alone has to wait there for the others' events, too.
  if (waits_at_home_ && !owners.empty() && std::ranges::count(owners, home_) == 0) {
    owners.push_back(home_);
  }
  if (owners.size() < 2) {
    for (KeyEvent& event : events_) owners[0]->AddKeyEvent(std::move(event));
    events_.clear();
    return;
  }
  auto joint = std::make_shared<JointKeyEvents>();
  joint->events.swap(events_);
  joint->missing = owners.size();
  for (const Partition* const owner : owners) joint->partitions.push_back(owner->id());
  for (Partition* const owner : owners) owner->AddKeyEvent({.joint = joint});
}

// Keys in memory may tell what it has seen in another partition. While that isn't committed, or
// another node may lead there by now, they wait for an entry that needs it.
bool LocalTxn::NeedsEntries() const {
  const auto may_be_wrong = [](const Member& member) {
    if (!member.used) return false;
    const raft::Membership& nodes = member.partition->replica()->group().membership();
    return member.seen > member.partition->commit_index() || nodes.voters.size() > 1 ||
           !nodes.outgoing.empty();
  };
  return logs_ || (changes_ && used_count() > 1 && std::ranges::any_of(members_, may_be_wrong));
}

// The needs of the last transaction, if it had parts in just the same entries; otherwise null.
std::shared_ptr<const data::Needs> LocalTxn::SameNeedsAsLast() const {
  const ApplyQueue& first = std::ranges::find_if(members_, &Member::used)->partition->apply_queue();
  const data::Needs* const last = first.OpenNeeds();
  if (last == nullptr) return nullptr;
  auto joined = std::ranges::count_if(last->places, &data::Place::joined);
  for (const Member& member : members_) {
    if (!member.used) continue;
    const ApplyQueue& queue = member.partition->apply_queue();
    if (queue.OpenNeeds() != last || std::ranges::count(last->places, queue.NextPlace()) == 0)
      return nullptr;
    --joined;
  }
  return joined == 0 ? first.shared_needs() : nullptr;
}

std::shared_ptr<const data::Needs> LocalTxn::FindNeeds() const {
  if (auto same = SameNeedsAsLast()) return same;
  std::vector<data::Place> places;
  places.reserve(members_.size());
  // Many partitions had their last transaction in common.
  absl::InlinedVector<const data::Needs*, 8> known;
  for (const Member& member : members_) {
    if (!member.used) continue;
    AddPlace(member.partition->apply_queue().NextPlace(), &places);
    const data::Needs* const open = member.partition->apply_queue().OpenNeeds();
    if (open == nullptr || std::find(known.begin(), known.end(), open) != known.end()) continue;
    known.push_back(open);
    for (data::Place place : open->places) {
      place.joined = false;
      AddPlace(place, &places);
    }
  }
  return std::make_shared<const data::Needs>(std::move(places));
}

// The request has changed something.
void LocalTxn::NameNeeds() {
  if (used_count() < 2) return;
  const std::shared_ptr<const data::Needs> needs = FindNeeds();
  for (const Member& member : members_) {
    if (member.used) member.partition->apply_queue().NameNeeds(member.begin.effects, needs);
  }
}

}  // namespace holdfast::engine
