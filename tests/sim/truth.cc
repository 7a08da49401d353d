#include "truth.h"

#include <algorithm>
#include <set>

#include "base/hash.h"
#include "data/effect.h"
#include "data/split/inheritance.h"
#include "engine/store/stored_groups.h"
#include "raft/membership.h"
#include "request/slot_map.h"

namespace holdfast::sim {
namespace {

std::string Text(raft::LogPosition position) {
  return std::to_string(position.index) + " of term " + std::to_string(position.term);
}

std::string_view Bytes(const raft::Entry& entry) {
  return entry.payload == nullptr ? std::string_view() : std::string_view(*entry.payload);
}

// Then its revisions may be below those of other slots.
bool AppliesIntent(std::string_view payload) {
  bool carries_out = false;
  // What is damaged is found when it is applied.
  (void)data::ForEachEffect(payload, [&carries_out](const data::Effect& effect) {
    const std::string_view word = effect.kind == data::EffectKind::kPut ? "decided" : "prepared";
    carries_out |= effect.database == data::kOwnDatabase && effect.key.substr(2).starts_with(word);
    return Status::Ok();
  });
  return carries_out;
}

// The lines of Dump, but for receipts, whose times a merge may put off.
std::multiset<std::string> KeysOf(const data::Keyspace& keyspace) {
  std::multiset<std::string> keys;
  ForEachKey(keyspace, [&keys](uint32_t db, const data::Database& database, data::Object* object) {
    if (db < data::kLogicalDatabases) keys.insert(DumpKey(db, database, object));
  });
  return keys;
}

// By record key.
std::map<std::string, uint64_t> RevisionsOf(const data::Keyspace& keyspace) {
  std::map<std::string, uint64_t> revisions;
  ForEachKey(keyspace, [&](uint32_t, const data::Database& database, data::Object* object) {
    std::string key;
    data::AppendMetaKey(&key, KeySlot(object->key()), database.physical, object->key());
    revisions[key] = data::Keyspace::MetaOf(database, object).revision;
  });
  return revisions;
}

}  // namespace

Truth::Truth(const Lineage* lineage, raft::Membership founding, Report* report)
    : lineage_(lineage),
      map_(lineage->FirstMap()),
      report_(report),
      clock_(kRevisionEpochMs),
      board_(lineage->ids()),
      groups_(lineage->groups().size()) {
  for (uint32_t p = 0; p < groups_.size(); ++p) {
    groups_[p].keyspace = EmptyKeyspace(lineage->groups()[p].slots(), &clock_);
    groups_[p].states.push_back(Hash64(Dump(*groups_[p].keyspace)));
    groups_[p].memberships[0] = lineage->IsSuccessor(p) ? engine::MembersOfUnstarted() : founding;
    groups_[p].resolver = std::make_unique<txn::Resolver>(&board_, p);
  }
}

void Truth::Violation(uint32_t partition, raft::NodeId node, const std::string& what) {
  report_->Violation("partition " + std::to_string(partition) + ", node " + std::to_string(node) +
                     ": " + what);
}

uint64_t Truth::terms() const {
  uint64_t terms = 0;
  for (const Group& group : groups_) terms += group.leaders.size();
  return terms;
}

const Past& Truth::CheckedPast() const {
  for (uint32_t p = 0; p < groups_.size(); ++p) past_.CompareKeys(p, *groups_[p].keyspace);
  return past_;
}

void Truth::Booted(const Node& node) {
  const raft::NodeId id = node.options().id;
  for (uint32_t p = 0; p < groups_.size(); ++p) {
    Group& group = groups_[p];
    Known& known = known_[{id, p}];
    const raft::LogPosition applied = node.recovered_applied(p);
    const raft::HardState& hard_state = node.recovered_hard_state(p);
    // A snapshot that took the store's place just before that may rightly drop the log.
    const bool switched =
        known.frozen && (applied.index > known.stored || node.left_at(p) > known.left_at);
    const bool lacks_position = node.group(p).is_damaged() && node.group(p).has_left();
    if (lacks_position) known.left_at = 0;
    const bool repairs = hard_state.voted_for == raft::kForgotten || lacks_position;
    // A child's first entry is durable as a copy from store to store, which damage to either
    // prevents. Every candidate has that entry.
    const auto is_damaged = [&](const data::Share& of) { return node.group(of.id).is_damaged(); };
    const bool lacks_copy =
        known.durable == data::kInheritedIndex &&
        std::ranges::any_of(lineage_->repartitions(), [&](const data::Repartition& one) {
          return std::ranges::count(one.children, p, &data::Share::id) > 0 &&
                 (node.group(p).is_damaged() || std::ranges::any_of(one.parents, is_damaged));
        });
    if (!switched && !repairs && !lacks_copy && node.recovered_index(p) < known.durable) {
      Violation(p, id,
                "was durable up to " + std::to_string(known.durable) + ", recovered up to " +
                    std::to_string(node.recovered_index(p)));
    }
    const auto vote = known.votes.find(hard_state.term);
    if (hard_state.term < known.term) {
      Violation(p, id,
                "has spoken of term " + std::to_string(known.term) + ", and recovered term " +
                    std::to_string(hard_state.term));
    } else if (vote != known.votes.end() && vote->second != hard_state.voted_for) {
      Violation(p, id, "has forgotten its vote of term " + std::to_string(hard_state.term));
    }
    known.watched = applied.index;
    if (applied.index > group.entries.size()) {
      Violation(p, id, "has applied " + Text(applied) + ", which nobody has committed");
      continue;
    }
    if (applied.index > 0 && group.entries[applied.index - 1].term != applied.term) {
      Violation(p, id,
                "has applied " + Text(applied) + ", but committed was term " +
                    std::to_string(group.entries[applied.index - 1].term));
    }
    const auto membership = std::prev(group.memberships.upper_bound(applied.index));
    if (node.left_at(p) != 0) {
      if (node.recovered_membership(p) != known.membership) {
        Violation(p, id, "has stored another membership than that with which it left");
      }
      continue;
    }
    // A node that was never reached has its founding members, whatever they are.
    if (membership->first > 0 && node.recovered_membership(p) != membership->second) {
      Violation(
          p, id,
          "has stored another membership than that of entry " + std::to_string(membership->first));
    }
  }
  Watch(node);
  CompareState(node);
}

void Truth::Watch(const Node& node) {
  const raft::NodeId id = node.options().id;
  for (uint32_t p = 0; p < groups_.size(); ++p) {
    const raft::Group& raft = node.group(p);
    Known& known = known_[{id, p}];
    if (raft.role() == raft::Role::kLeader) {
      const auto [it, fresh] = groups_[p].leaders.emplace(raft.term(), id);
      if (!fresh && it->second != id) {
        Violation(p, id,
                  "leads term " + std::to_string(raft.term()) + ", as does node " +
                      std::to_string(it->second));
      }
    }
    if (raft.last_index() > 0 && lineage_->IsSuccessor(p) && groups_[p].entries.empty()) {
      return Violation(p, id, "has started, but its parents aren't sealed");
    }
    known.durable = raft.durable_index();
    known.stored = node.stored_index(p);
    known.frozen = node.host()->replicas()[p]->frozen();
    if (known.frozen) known.membership = raft.membership();
    if (node.left_at(p) != known.left_at) WatchLeaving(p, node);
    if (raft.commit_index() < known.watched) Violation(p, id, "the commit index went back");
    while (known.watched < raft.commit_index()) WatchCommit(p, node, ++known.watched);
  }
}

// The node has left the group, or has a state again.
void Truth::WatchLeaving(uint32_t partition, const Node& node) {
  const raft::NodeId id = node.options().id;
  const Group& group = groups_[partition];
  const uint64_t left_at = node.left_at(partition);
  const uint64_t before = std::exchange(known_[{id, partition}].left_at, left_at);
  if (left_at == 0) {
    if (node.stored_index(partition) >= before) return;
    return Violation(partition, id, "is back without its removal, entry " + std::to_string(before));
  }
  ++(*report_)[Count::kGroupsLeft];
  if (left_at > group.entries.size() ||
      raft::IsMemberOf(std::prev(group.memberships.upper_bound(left_at))->second, id)) {
    Violation(partition, id, "has left, but wasn't removed as of entry " + std::to_string(left_at));
  }
}

void Truth::WatchCommit(uint32_t partition, const Node& node, uint64_t index) {
  const raft::NodeId id = node.options().id;
  Group& group = groups_[partition];
  const raft::Group& raft = node.group(partition);
  if (index < raft.first_index()) {
    // It came by a snapshot.
    if (index > group.entries.size()) {
      Violation(partition, id,
                "counts an entry as committed that nobody has: " + std::to_string(index));
    }
    return;
  }
  const raft::Entry& entry = raft.EntryAt(index);
  if (index == group.entries.size() + 1) {
    Append(partition, entry);
    return;
  }
  if (index > group.entries.size()) {
    Violation(partition, id, "commits behind a gap: " + Text({index, entry.term}));
    return;
  }
  const raft::Entry& committed = group.entries[index - 1];
  if (committed.term != entry.term || committed.kind != entry.kind ||
      Bytes(committed) != Bytes(entry)) {
    Violation(partition, id,
              "commits another entry than there was: " + Text({index, entry.term}) + ", not term " +
                  std::to_string(committed.term));
  }
}

void Truth::Append(uint32_t partition, const raft::Entry& entry) {
  Group& group = groups_[partition];
  group.entries.push_back(entry);
  if (entry.kind == raft::EntryKind::kConfiguration) {
    group.memberships[entry.index] = raft::DecodeMembership(Bytes(entry)).value();
  }
  board_.AddTerm(partition, entry.index, entry.term);
  for (bool more = true; more;) {
    more = false;
    for (uint32_t p = 0; p < groups_.size(); ++p) {
      while (Advance(p)) more = true;
    }
  }
}

bool Truth::Advance(uint32_t partition) {
  Group& group = groups_[partition];
  if (group.states.size() > group.entries.size()) return false;
  const raft::Entry& entry = group.entries[group.states.size() - 1];
  uint64_t state = group.states.back();
  if (entry.kind == raft::EntryKind::kData) {
    std::string_view payload = Bytes(entry);
    const auto verdict = group.resolver->Judge(entry.index, entry.term, payload);
    if (!verdict.ok()) Violation(partition, raft::kNoNode, "an entry is damaged");
    if (!verdict.ok() || verdict.value().open) return false;
    if (verdict.value().is_aborted) payload = payload.substr(0, verdict.value().final_bytes);
    if (!payload.empty()) {
      group.payloads[entry.index] = payload;
      if (group.is_sealed) Violation(partition, raft::kNoNode, "goes on after its seal");
      const bool is_distributed = AppliesIntent(payload);
      (*report_)[Count::kDistributed] += is_distributed ? 1 : 0;
      const uint64_t before = is_distributed ? 0 : group.revision;
      CheckRevisions(partition, entry, payload, is_distributed);
      const Status applied = group.keyspace->ApplyPayload(payload);
      if (!applied.ok()) {
        Violation(
            partition, raft::kNoNode,
            "entry " + Text({entry.index, entry.term}) + " can't be applied: " + applied.message());
      }
      if (applied.ok()) past_.Take(partition, payload, before, *group.keyspace);
      state = Hash64(Dump(*group.keyspace));
    }
  }
  group.states.push_back(state);
  if (!group.is_sealed && group.keyspace->is_sealed()) MindEnd(partition);
  return true;
}

std::string_view Truth::FinalOfOpenEntry(uint32_t partition) const {
  const Group& group = groups_[partition];
  if (group.states.size() > group.entries.size()) return {};
  const std::string_view payload = Bytes(group.entries[group.states.size() - 1]);
  size_t final_bytes = payload.size();
  const auto judge = [&](size_t offset, const std::vector<data::Place>& needs) {
    const bool is_final = board_.StatusOf(needs) == txn::CommitStatus::kKept;
    if (!is_final) final_bytes = std::min(final_bytes, offset);
    return Status::Ok();
  };
  return data::ForEachPart(payload, judge).ok() ? payload.substr(0, final_bytes) : "";
}

void Truth::MindEnd(uint32_t partition) {
  Group& group = groups_[partition];
  group.is_sealed = true;
  const std::string name = data::SealName(lineage_->groups()[partition].first);
  const data::SealRecord seal = data::DecodeSeal(group.keyspace->OwnValue(name)).value();
  const auto is_sealed = [this](const data::Repartition& repartition) {
    return std::ranges::all_of(repartition.parents,
                               [this](const auto& one) { return groups_[one.id].is_sealed; });
  };
  // A merge with others would lose the majorities that have the parents' entries.
  if (raft::DecodeMembership(seal.membership).value() !=
      std::prev(group.memberships.upper_bound(group.states.size() - 1))->second) {
    Violation(partition, raft::kNoNode, "its children have other members than it had");
  }
  if (!is_sealed(seal.repartition)) return;
  StartChildren(seal);
  map_ = lineage_->Map(is_sealed);
  const data::Repartition& done = seal.repartition;
  ++(*report_)[done.splits() ? Count::kSplits : done.merges() ? Count::kMerges : Count::kRenewals];
}

void Truth::StartChildren(const data::SealRecord& seal) {
  std::vector<std::unique_ptr<data::Keyspace>> parents;
  std::vector<std::unique_ptr<data::Keyspace>> children;
  std::multiset<std::string> keys;
  uint64_t revision = 0;
  for (const data::Share& one : seal.repartition.parents) {
    Group& group = groups_[one.id];
    keys.merge(KeysOf(*group.keyspace));
    revision = std::max(revision, group.revision);
    parents.push_back(std::exchange(group.keyspace, EmptyKeyspace(one.slots(), &clock_)));
  }
  for (const data::Share& one : seal.repartition.children) {
    children.push_back(std::move(groups_[one.id].keyspace));
  }
  data::InheritKeyspaces(seal, parents, children);
  std::multiset<std::string> inherited;
  for (size_t i = 0; i < children.size(); ++i) {
    const uint32_t id = seal.repartition.children[i].id;
    Group& group = groups_[id];
    group.keyspace = std::move(children[i]);
    inherited.merge(KeysOf(*group.keyspace));
    group.revision = revision;
    group.revisions = RevisionsOf(*group.keyspace);
    for (const data::Share& one : seal.repartition.parents) {
      const std::map<uint16_t, uint64_t>& of_slots = groups_[one.id].slot_revisions;
      group.slot_revisions.insert(of_slots.begin(), of_slots.end());
    }
    raft::Entry& first = group.entries.emplace_back();
    first.index = data::kInheritedIndex;
    first.term = data::kInheritedTerm;
    group.states.push_back(Hash64(Dump(*group.keyspace)));
    group.memberships[first.index] = raft::DecodeMembership(seal.membership).value();
    board_.AddTerm(id, first.index, first.term);
  }
  if (inherited != keys) {
    Violation(seal.repartition.id(), raft::kNoNode,
              "children have other keys than their parents had");
  }
}

void Truth::CheckRevisions(uint32_t partition, const raft::Entry& entry, std::string_view payload,
                           bool is_distributed) {
  Group& group = groups_[partition];
  const Status status = data::ForEachEffect(payload, [&](const data::Effect& effect) {
    const uint64_t revision = effect.meta.revision;
    // The end of a receipt has the receipts' time in its place (Receipts::ExpireReceipts).
    if (effect.database == data::kReceiptsDatabase && effect.kind == data::EffectKind::kDelete) {
      return Status::Ok();
    }
    // EXTEND keeps the revision that the key has.
    uint64_t& latest = group.revisions[std::string(effect.record_key)];
    if (effect.kind != data::EffectKind::kDelete && revision == latest) return Status::Ok();
    latest = revision;
    // The changes of a transaction in a history share theirs, which Past looks at.
    const bool is_clients = effect.database < data::kOwnDatabase && !effect.key.empty();
    uint64_t& in_slot = group.slot_revisions[is_clients ? effect.slot : kSlots];
    const uint64_t before = is_distributed && is_clients ? in_slot : group.revision;
    in_slot = std::max(in_slot, revision);
    // A mark of the time changes nothing, and may repeat the last one (Partition::SeparateBatch).
    const bool is_mark =
        effect.database == data::kOwnDatabase && effect.key.size() == sizeof effect.slot;
    if ((is_mark ? revision < before : revision <= before) && effect.history.id == 0) {
      Violation(partition, raft::kNoNode,
                "revision " + std::to_string(revision) + " of entry " +
                    Text({entry.index, entry.term}) + " comes behind " + std::to_string(before));
    }
    // No client sees that of an end, and children go on from the one that it names.
    const bool is_end = effect.database == data::kOwnDatabase && data::IsSealName(effect.key);
    if (!is_end) group.revision = std::max(group.revision, revision);
    return Status::Ok();
  });
  if (!status.ok()) Violation(partition, raft::kNoNode, "an entry is damaged");
}

void Truth::Sent(uint32_t partition, const raft::Message& message) {
  // A pre-vote is about a term that nobody is in.
  if (message.kind == raft::MessageKind::kPreVote ||
      message.kind == raft::MessageKind::kPreVoteReply) {
    return;
  }
  Known& known = known_[{message.from, partition}];
  known.term = std::max(known.term, message.term);
  raft::NodeId vote = raft::kNoNode;
  if (message.kind == raft::MessageKind::kVote) vote = message.from;
  if (message.kind == raft::MessageKind::kVoteReply && !message.rejected) vote = message.to;
  if (vote == raft::kNoNode) return;
  const auto [it, fresh] = known.votes.emplace(message.term, vote);
  if (!fresh && it->second != vote) {
    Violation(partition, message.from, "votes twice in term " + std::to_string(message.term));
  }
}

void Truth::CompareState(const Node& node) {
  for (uint32_t p = 0; p < groups_.size(); ++p) {
    const engine::Partition* const partition = node.partition(p);
    const uint64_t applied = partition->applied_index();
    const bool idle_leader = partition->ready() && partition->memory_end() == applied;
    if (!partition->follows() && !idle_leader) continue;
    if (partition->is_sealed()) continue;               // its children may have taken the keys
    if (applied >= groups_[p].states.size()) continue;  // a violation already
    const std::optional<std::string> state = node.DumpOf(p);
    if (!state.has_value()) continue;
    ++(*report_)[Count::kStatesCompared];
    // A node that has left, or whose store is damaged, has nothing.
    if (Hash64(*state) !=
        groups_[p].states[node.left_at(p) == 0 && !node.group(p).is_damaged() ? applied : 0]) {
      Violation(p, node.options().id,
                "its state at entry " + std::to_string(applied) + " is not what the entries make");
    }
  }
}

}  // namespace holdfast::sim
