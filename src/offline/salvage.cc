#include "offline/salvage.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>

#include "data/store/persist.h"
#include "raft/loss.h"
#include "raft/quorum.h"
#include "replica/replay.h"
#include "txn/log_ends.h"
#include "txn/resolver.h"

namespace holdfast::offline {
namespace {

constexpr uint32_t kNoGroup = UINT32_MAX;

raft::LogPosition EndOf(const raft::Restored& log) {
  if (log.entries.empty()) return log.applied;
  return {log.entries.back().index, log.entries.back().term};
}

bool IsGivenUp(const raft::Restored& log) {
  return log.left_at != 0 || log.damage != raft::Damage::kNone;
}

// Until a store has the first change of members, it names the node through which its own node
// joined as the only one. A node that really is the only member knows that itself.
bool IsOnlyAssumed(const raft::Membership& members, const Copy& best, const Survivor& voter) {
  if (members != best.log->membership || members != raft::Membership{{voter.node}, {}, {}})
    return false;
  const auto copy = voter.copies.find(best.share.id);
  if (copy == voter.copies.end()) return true;
  const Result<raft::Membership> own = replica::LastMembership(*copy->second.log);
  return !own.ok() || own.value() != members;
}

Result<txn::TermHistory> StoredTerms(storage::Store* store) {
  const Result<std::string> record = data::ReadTerms(store);
  RETURN_IF_ERROR(record.status());
  txn::TermHistory terms;
  if (!record.value().empty()) RETURN_IF_ERROR(txn::TermHistory::Decode(record.value(), &terms));
  return terms;
}

// Whether `log` leads to the position, and has nothing aborted on the way.
bool LeadsTo(const raft::Restored& log, const raft::LogPosition& to,
             const txn::TermHistory& terms) {
  for (const raft::Entry& entry : log.entries) {
    // The entry in which an abort begins is aborted in part.
    if (entry.index > to.index || terms.IsAborted(entry.index + 1, entry.term)) break;
    if (entry.index == to.index) return entry.term == to.term;
  }
  return log.applied == to;
}

// Brings a copy to the state that `job` makes of the store of `best`. False, with no change, if
// entries between the two stores are missing or aborted, or the copy has stored what is cut off.
Result<bool> CatchUp(const Copy& copy, const raft::Restored& best, const txn::TermHistory& terms,
                     const data::PersistJob& job) {
  const raft::LogPosition applied = copy.log->applied;
  const Result<txn::TermHistory> own = StoredTerms(copy.store);
  RETURN_IF_ERROR(own.status());
  const bool fits = applied.index < best.applied.index
                        ? LeadsTo(*copy.log, best.applied, terms)
                        : LeadsTo(best, applied, terms) && LeadsTo(best, applied, own.value());
  if (!fits) return false;
  data::PersistJob rest;
  for (const raft::Entry& entry : copy.log->entries) {
    if (entry.index > best.applied.index || entry.kind != raft::EntryKind::kData) continue;
    rest.payloads.push_back(entry.payload);
    rest.positions.push_back({entry.index, entry.term});
  }
  for (size_t i = 0; i < job.payloads.size(); ++i) {
    if (job.positions[i].index <= applied.index) continue;
    rest.payloads.push_back(job.payloads[i]);
    rest.positions.push_back(job.positions[i]);
  }
  rest.applied_index = job.applied_index;
  rest.applied_term = job.applied_term;
  // No log refers to the entries so far any more, but an outdated record would mislead.
  if (!own.value().empty()) rest.terms = std::make_shared<const std::string>(terms.Encode());
  RETURN_IF_ERROR(data::PersistEntries(copy.store, rest, /*sync=*/true, nullptr));
  return true;
}

// REQUIRES: the group's log is ended, and the board knows all logs.
Status TakeLog(Salvaged* group, txn::CommitBoard* board) {
  const raft::Restored& best = *group->copies[0].log;
  txn::Resolver resolver(board, group->share.id);
  data::PersistJob job;
  for (const raft::Entry& entry : best.entries) {
    job.applied_index = entry.index;
    job.applied_term = entry.term;
    if (entry.kind != raft::EntryKind::kData) continue;
    const auto verdict = resolver.Judge(entry.index, entry.term, *entry.payload);
    RETURN_IF_ERROR(verdict.status());
    const size_t bytes =
        verdict.value().is_aborted ? verdict.value().final_bytes : entry.payload->size();
    if (bytes == 0) continue;
    job.payloads.push_back(entry.payload.Part(entry.payload->substr(0, bytes)));
    job.positions.push_back({entry.index, entry.term});
  }
  txn::TermHistory terms = board->TermsOf(group->share.id);
  terms.Add(job.applied_index, job.applied_term);
  for (const Copy& copy : std::exchange(group->copies, {})) {
    const Result<bool> is_equal = CatchUp(copy, best, terms, job);
    RETURN_IF_ERROR(is_equal.status());
    if (is_equal.value()) group->copies.push_back(copy);
  }
  return Status::Ok();
}

// The names of the keys of kOwnDatabase that the log writes or deletes.
Result<std::set<std::string>> OwnRecordsIn(const raft::Restored& log) {
  std::set<std::string> names;
  const auto note = [&names](const data::Effect& effect) {
    if (effect.database == data::kOwnDatabase) names.emplace(effect.key);
    return Status::Ok();
  };
  for (const raft::Entry& entry : log.entries) {
    if (entry.kind != raft::EntryKind::kData) continue;
    RETURN_IF_ERROR(data::ForEachEffect(*entry.payload, note));
  }
  return names;
}

class Salvager {
 public:
  Salvager(const std::vector<Survivor>& survivors, uint32_t meta,
           const engine::CommitStatuses& statuses)
      : survivors_(survivors), meta_(meta), statuses_(statuses) {}

  Result<Salvage> Run(bool spares_complete) {
    FindCopies();
    ChooseGroups();
    for (auto& [id, group] : out_.groups) RETURN_IF_ERROR(ChooseLog(&group, spares_complete));
    RETURN_IF_ERROR(EndLogs());
    RETURN_IF_ERROR(EndLocal());
    RETURN_IF_ERROR(EndDistributed());
    return std::move(out_);
  }

 private:
  // A parent's log ends before a part that is known to be lost.
  void FindCopies() {
    for (const Survivor& survivor : survivors_) {
      next_id_ = std::max(next_id_, survivor.next_id);
      for (const auto& [id, copy] : survivor.copies) {
        const auto is_lost_part = [told = statuses_.find(id), this](const raft::Entry& entry) {
          return told != statuses_.end() && entry.kind == raft::EntryKind::kData &&
                 data::HasParts(*entry.payload) &&
                 told->second.terms.StatusOf(entry.term, entry.index, told->second.committed) ==
                     txn::CommitStatus::kLost;
        };
        std::vector<raft::Entry>& entries = copy.log->entries;
        entries.erase(std::ranges::find_if(entries, is_lost_part), entries.end());
        out_.known[id] = copy.share;
        if (copy.last().index > 0) held_[id].push_back(copy);
      }
    }
  }

  void ChooseGroups() {
    std::vector<uint32_t> latest(kSlots, kNoGroup);
    for (const auto& [id, copies] : held_) {
      const data::Share& share = copies[0].share;
      if (id != meta_) std::fill(&latest[share.first], &latest[share.last] + 1, id);
    }
    for (uint16_t slot = 0; slot < kSlots; ++slot) {
      auto& ranges = latest[slot] == kNoGroup ? out_.missing : out_.groups[latest[slot]].slots;
      if (slot == 0 || latest[slot - 1] != latest[slot]) ranges.push_back({slot, slot});
      ranges.back().last = slot;
    }
    if (held_.contains(meta_)) out_.groups[meta_].slots = {out_.known.at(meta_).slots()};
    for (auto& [id, group] : out_.groups) group.share = out_.known.at(id);
  }

  // Whether a later group is kept that has inherited from this one.
  bool IsInherited(uint32_t id) const {
    if (!out_.known.contains(id)) return id < next_id_;
    return id != meta_ && std::ranges::any_of(out_.groups, [&](const auto& one) {
             return one.first > id && one.first != meta_ &&
                    Overlaps(one.second.slots, out_.known.at(id).slots());
           });
  }

  // Whether the survivor would vote for the group's best log, and has confirmed nothing else for
  // these slots.
  bool Votes(const Survivor& survivor, const Salvaged& group) const {
    const uint32_t id = group.share.id;
    const auto is_lost_child = [&](const auto& one) {
      return id != meta_ && one.first > id && one.first != meta_ && IsGivenUp(*one.second.log) &&
             Overlaps(group.slots, one.second.share.slots());
    };
    if (std::ranges::any_of(survivor.copies, is_lost_child)) return false;
    if (!survivor.copies.contains(id)) return id >= survivor.next_id;
    const raft::Restored& log = *survivor.copies.at(id).log;
    return (!IsGivenUp(log) || log.damage == raft::Damage::kState) &&
           !raft::HasForgotten(log.hard_state, EndOf(log)) &&
           !IsFurther(EndOf(log), group.copies[0].last());
  }

  Status ChooseLog(Salvaged* group, bool spares_complete) {
    const uint32_t id = group->share.id;
    std::vector<Copy>& copies = group->copies = held_.at(id);
    std::ranges::stable_sort(copies, IsFurther, &Copy::last);
    const raft::LogPosition last = copies[0].last();
    const Result<raft::Membership> members = replica::LastMembership(*copies[0].log);
    RETURN_IF_ERROR(members.status());
    const auto vote_of = [&](raft::NodeId voter) {
      const auto survivor = std::ranges::find(survivors_, voter, &Survivor::node);
      const bool votes = survivor != survivors_.end() && Votes(*survivor, *group) &&
                         !IsOnlyAssumed(members.value(), copies[0], *survivor);
      return votes ? raft::Vote::kGranted : raft::Vote::kRejected;
    };
    const bool has_quorum = raft::TallyOfQuorum(members.value(), vote_of) == raft::Tally::kWon;
    group->is_complete = has_quorum && spares_complete;
    // Only a log can be cut. That keeps transactions whole, but a complete group is to lose
    // nothing.
    for (Copy& copy : copies) {
      const bool has_stored_more = copy.log->applied.index > copies[0].log->applied.index;
      if (copy.last() == last && has_stored_more == group->is_complete) std::swap(copy, copies[0]);
    }
    uint64_t term = last.term;
    for (const Survivor& survivor : survivors_) {
      if (survivor.copies.contains(id))
        term = std::max(term, survivor.copies.at(id).log->hard_state.term);
    }
    group->term = term + 1;
    if (term > last.term && !has_quorum && !statuses_.contains(id))
      group->certain = copies[0].log->applied.index;
    return Status::Ok();
  }

  // The copy that tells most about a group that is held.
  const Copy& BestOf(uint32_t id) const {
    if (out_.groups.contains(id)) return out_.groups.at(id).copies[0];
    return *std::ranges::max_element(held_.at(id), {},
                                     [](const Copy& one) { return one.log->applied.index; });
  }

  // Tells the board of all stores. Of parents it so learns which entries were aborted.
  Status ReadStores(txn::CommitBoard* board) const {
    board->KnowAll();
    for (const auto& [id, copies] : held_) {
      const raft::LogPosition& applied = BestOf(id).log->applied;
      const Result<std::string> terms = data::ReadTerms(BestOf(id).store);
      RETURN_IF_ERROR(terms.status());
      board->Add(id);
      // The record may know of terms whose entries are cut off.
      RETURN_IF_ERROR(board->Restore(id, terms.value(), 0, 0));
      if (out_.groups.contains(id)) board->CutAfter(id, applied.index);
      if (applied.index > 0) board->AddTerm(id, applied.index, applied.term);
    }
    for (const auto& [id, told] : statuses_) {
      board->Add(id);
      board->Hear(id, told);
    }
    return Status::Ok();
  }

  // Sets `kept`, but for its term. A parent that is kept for some of its slots ends no other log,
  // since a child has its transactions. So it gets a run of its own, as `revived`.
  Status FindEnds(uint32_t revived) {
    txn::CommitBoard board({});
    RETURN_IF_ERROR(ReadStores(&board));
    txn::LogEnds::Indexes applied;
    for (const auto& [id, share] : out_.known) {
      if (id != revived && IsInherited(id)) continue;
      applied[id] = held_.contains(id) ? BestOf(id).log->applied.index : 0;
    }
    txn::LogEnds logs(&board, applied);
    for (const auto& [id, group] : out_.groups) {
      if (!applied.contains(id)) continue;
      if (group.certain != UINT64_MAX) logs.Doubt(id);
      if (group.is_complete) logs.NoteComplete(id);
      for (const raft::Entry& entry : group.copies[0].log->entries) {
        const bool has_effects = entry.kind == raft::EntryKind::kData;
        RETURN_IF_ERROR(logs.Add(id, entry.index, entry.term,
                                 has_effects ? *entry.payload : std::string_view()));
      }
    }
    const txn::LogEnds::Indexes& ends = logs.Find();
    for (auto& [id, group] : out_.groups) {
      if (revived == kNoGroup ? !group.has_all_slots() : id != revived) continue;
      group.kept.index = ends.at(id);
      group.is_complete = logs.StaysComplete(id);
    }
    if (revived == kNoGroup) out_.torn = logs.Torn();
    return Status::Ok();
  }

  // By the entries of the new terms, the commit status of all that is missing is known.
  Status EndLogs() {
    for (const auto& [id, group] : out_.groups) {
      if (!group.has_all_slots()) RETURN_IF_ERROR(FindEnds(id));
    }
    RETURN_IF_ERROR(FindEnds(kNoGroup));
    txn::CommitBoard board({});
    RETURN_IF_ERROR(ReadStores(&board));
    for (auto& [id, group] : out_.groups) {
      raft::Restored& log = *group.copies[0].log;
      group.is_cut = group.kept.index < EndOf(log).index;
      log.entries.resize(group.kept.index - log.applied.index);
      group.kept = EndOf(log);
      for (const raft::Entry& entry : log.entries) board.AddTerm(id, entry.index, entry.term);
      raft::Entry& end = log.entries.emplace_back();
      end.term = group.term;
      end.index = group.kept.index + 1;
      end.kind = raft::EntryKind::kNoop;
      if (group.has_all_slots()) board.AddTerm(id, end.index, end.term);
    }
    for (auto& [id, group] : out_.groups) RETURN_IF_ERROR(TakeLog(&group, &board));
    return Status::Ok();
  }

  // Whether a committed entry is lost. A log that reaches its term and its index has it.
  bool Lacks(const data::Place& entry) const {
    const auto group = out_.groups.find(entry.partition);
    if (group == out_.groups.end()) return !IsInherited(entry.partition);
    return entry.index > group->second.kept.index || entry.term > group->second.kept.term;
  }

  // Finds the local transactions of which a store has a part, and no log the other one. The store
  // may have come as a snapshot, or be that of a node without the other partition.
  Status EndLocal() {
    for (const auto& [id, copies] : held_) {
      ASSIGN_OR_RETURN(const std::vector<data::Place> joined, data::ReadJoined(BestOf(id).store));
      for (const data::Place& part : joined) {
        if (part.partition == id || !Lacks(part)) continue;
        if (out_.known.contains(part.partition)) {
          out_.torn.insert(part.partition);
        } else {
          out_.torn_pairs.push_back({out_.known.at(id), part.partition, {}, true});
        }
      }
    }
    for (const auto& [id, group] : out_.groups) {
      for (const Copy& copy : group.copies) RETURN_IF_ERROR(data::ForgetJoined(copy.store));
    }
    return Status::Ok();
  }

  // A dependency has no term, so a deposed leader may have another entry in its place.
  bool MayLack(const data::Dependency& entry) const {
    const auto group = out_.groups.find(entry.first);
    if (group == out_.groups.end()) return !IsInherited(entry.first);
    return entry.second > std::min(group->second.kept.index, group->second.certain);
  }

  // Whether a deposed leader's log is kept in the place of the entry that the trace names, also if
  // no survivor has heard of the next leader. The transaction had a record as of that entry, so its
  // own log writes or deletes that record after the store's last entry, or still has it.
  // REQUIRES: the other group has no record of it.
  bool IsReplaced(const data::Trace& trace) const {
    const auto group = out_.groups.find(trace.other.first);
    if (group == out_.groups.end() || group->second.is_complete) return false;
    if (trace.other.second <= group->second.copies[0].log->applied.index) return false;
    const std::set<std::string>& names = logged_records_.at(group->first);
    const uint16_t slot = group->second.share.first;
    return !names.contains(data::IntentName(slot, trace.id)) &&
           !names.contains(data::CommitRecordName(slot, trace.id));
  }

  TornPair FindTorn(uint32_t id, const data::StoredTxns& own, const data::Dependency& dependency,
                    const data::StoredTxns& other) const {
    TornPair pair{out_.known.at(id), dependency.first, {}};
    size_t in_ring = 0;
    // 0.5.0 has kept the last dependency, which need not be the highest.
    bool may_lack = MayLack(dependency);
    for (const data::Trace& trace : own.traces) {
      in_ring += static_cast<uint8_t>(trace.other.first) == static_cast<uint8_t>(pair.other);
      if (trace.other.first != pair.other) continue;
      may_lack |= MayLack(trace.other);
      if (other.prepared.contains(trace.id) || other.committed.contains(trace.id)) continue;
      if (MayLack(trace.other) || IsReplaced(trace)) pair.txns.push_back(trace);
    }
    // A whole transaction says nothing of those before it: they commit in another order than they
    // are prepared in.
    pair.may_have_earlier =
        (may_lack || !pair.txns.empty()) && (in_ring == 0 || in_ring == data::kTraces);
    std::ranges::sort(pair.txns, {}, &data::Trace::at_ms);
    return pair;
  }

  Status EndDistributed() {
    std::map<uint32_t, data::StoredTxns> txns;  // of parents too: children don't inherit these
    std::set<data::TxnId> committed;
    for (const auto& [id, copies] : held_) {
      Result<data::StoredTxns> read = data::ReadTxns(BestOf(id).store);
      RETURN_IF_ERROR(read.status());
      committed.insert(read.value().committed.begin(), read.value().committed.end());
      txns[id] = std::move(read).value();
    }
    for (const auto& [id, group] : out_.groups) {
      ASSIGN_OR_RETURN(logged_records_[id], OwnRecordsIn(*group.copies[0].log));
    }
    for (const auto& [id, copies] : held_) {
      for (const data::Dependency& dependency : txns[id].dependencies) {
        TornPair pair = FindTorn(id, txns[id], dependency, txns[dependency.first]);
        if (!pair.txns.empty() || pair.may_have_earlier) out_.torn_pairs.push_back(std::move(pair));
      }
    }
    for (auto& [id, group] : out_.groups) {
      for (const auto& [txn, trace] : txns[id].prepared) {
        const auto primary = out_.groups.find(trace.other.first);
        const bool is_aborted = primary != out_.groups.end() && primary->second.is_complete;
        if (!is_aborted && !committed.contains(txn)) group.in_doubt.push_back(trace);
      }
      for (const Copy& copy : group.copies)
        RETURN_IF_ERROR(data::ResolveIntents(copy.store, committed));
    }
    return Status::Ok();
  }

  const std::vector<Survivor>& survivors_;
  const uint32_t meta_;
  const engine::CommitStatuses& statuses_;
  uint32_t next_id_ = 0;
  std::map<uint32_t, std::vector<Copy>> held_;                // the copies that have anything
  std::map<uint32_t, std::set<std::string>> logged_records_;  // OwnRecordsIn each log that is kept
  Salvage out_;
};

}  // namespace

raft::LogPosition Copy::last() const { return IsGivenUp(*log) ? raft::LogPosition{} : EndOf(*log); }

bool IsFurther(const raft::LogPosition& a, const raft::LogPosition& b) {
  return std::tie(a.term, a.index) > std::tie(b.term, b.index);
}

bool Overlaps(const std::vector<SlotRange>& ranges, SlotRange slots) {
  return std::ranges::any_of(ranges, [slots](SlotRange one) {
    return one.first <= slots.last && slots.first <= one.last;
  });
}

Result<Salvage> SalvageGroups(const std::vector<Survivor>& survivors, uint32_t meta,
                              const engine::CommitStatuses& statuses, bool spares_complete) {
  return Salvager(survivors, meta, statuses).Run(spares_complete);
}

}  // namespace holdfast::offline
