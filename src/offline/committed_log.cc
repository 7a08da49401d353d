#include "offline/committed_log.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

#include "backup/log_files.h"
#include "data/effect.h"
#include "offline/recovery.h"
#include "raft/membership.h"

namespace holdfast::offline {
namespace {

// The one that tells when an entry was made; 0: none does. Receipts end by a time of their own.
uint64_t DatingRevisionOf(std::string_view payload) {
  uint64_t revision = 0;
  // What can't be read is for Walk to report.
  (void)data::ForEachEffect(payload, [&revision](const data::Effect& effect) {
    if (effect.database != data::kReceiptsDatabase)
      revision = std::max(revision, effect.meta.revision);
    return Status::Ok();
  });
  return revision;
}

bool IsOfCluster(storage::FileSystem* fs, const std::string& segment, uint64_t cluster_id) {
  if (cluster_id == 0) return false;
  const Result<std::string> told =
      storage::ReadFile(fs, storage::DirectoryOf(segment) + backup::kClusterFile);
  return told.ok() && told.value() == fmt::format("{:016x}", cluster_id);
}

auto NameOf(const storage::SegmentFile& segment) {
  return std::tie(segment.node_id, segment.boot, segment.core, segment.seq);
}

}  // namespace

// The terms of one group's entries in one node's log.
class CommittedLog::TermsOfLog {
 public:
  // The log ends with this entry now. Returns the term of the one before it, if that is known.
  std::optional<uint64_t> EndWith(uint64_t index, uint64_t term) {
    if (index > last_ + 1) from_.clear();
    from_.erase(from_.lower_bound(index), from_.end());
    last_ = index;
    std::optional<uint64_t> before;
    if (!from_.empty()) before = from_.rbegin()->second;
    if (before != term) from_[index] = term;
    return before;
  }

 private:
  std::map<uint64_t, uint64_t> from_;  // by the index from which on entries have it
  uint64_t last_ = 0;
};

struct CommittedLog::Reading {
  std::map<uint32_t, TermsOfLog> groups;
  storage::SegmentFile segment;  // the last one
  uint64_t records = 0;          // of it: there may be several copies, some of them shorter
  bool is_behind_gap = false;    // no entry has told the time since a missing segment
};

Result<CommittedLog> CommittedLog::Open(storage::FileSystem* fs,
                                        const std::vector<std::string>& directories,
                                        const backup::Manifest& manifest) {
  CommittedLog log;
  log.fs_ = fs;
  if (manifest.cluster_id != 0) log.recovery_mark_ = RecoveryMark(manifest.cluster_id);
  for (const auto& [id, group] : manifest.ById()) log.backup_at_[id] = group.applied;
  std::vector<storage::SegmentFile> all;
  for (const std::string& directory : directories) {
    const Result<std::vector<storage::SegmentFile>> found = storage::FindSegments(fs, directory);
    if (found.status().code() == Code::kNotFound) {
      return Status::NotFound("there is no log " + directory);
    }
    RETURN_IF_ERROR(found.status());
    all.insert(all.end(), found.value().begin(), found.value().end());
  }
  // The archive tells who is of the same cluster, and the logs of members tell who has joined.
  std::set<uint64_t> nodes(manifest.nodes.begin(), manifest.nodes.end());
  for (const storage::SegmentFile& segment : all) {
    if (IsOfCluster(fs, segment.path, manifest.cluster_id)) nodes.insert(segment.node_id);
  }
  std::ranges::stable_sort(all, {}, NameOf);
  Reading reading;
  std::set<uint64_t> read;
  while (read != nodes) {
    const std::set<uint64_t> present = nodes;
    for (const storage::SegmentFile& segment : all) {
      const bool is_new = present.contains(segment.node_id) && !read.contains(segment.node_id);
      if (is_new) RETURN_IF_ERROR(log.NoteSegment(segment, &reading, &nodes));
    }
    read = present;
  }
  for (const storage::SegmentFile& segment : all) {
    if (nodes.contains(segment.node_id) && !log.HasLeft(segment)) log.segments_.push_back(segment);
  }
  log.DropOverruledTerms();
  return log;
}

Status CommittedLog::NoteSegment(const storage::SegmentFile& segment, Reading* reading,
                                 std::set<uint64_t>* nodes) {
  if (HasLeft(segment)) return Status::Ok();
  const storage::SegmentFile& last = reading->segment;
  if (NameOf(segment) != NameOf(last)) reading->records = 0;
  // A segment that is missing may have replaced entries.
  const bool is_same_node = segment.node_id == last.node_id;
  const bool is_same_stream =
      is_same_node && segment.boot == last.boot && segment.core == last.core;
  const bool lacks_one = segment.seq > (is_same_stream ? last.seq + 1 : 0);
  if (!is_same_node || lacks_one) reading->groups.clear();
  reading->is_behind_gap = lacks_one || (is_same_node && reading->is_behind_gap);
  reading->segment = segment;
  uint64_t records = 0;
  const auto note = [&](const storage::WalRecord& record) {
    if (record.kind == storage::WalKind::kNoop && !record.payload.empty() &&
        (recovery_mark_.empty() || record.payload == recovery_mark_)) {
      left_at_.emplace(segment.node_id, segment.boot);
    }
    if (HasLeft(segment) || ++records <= reading->records) return Status::Ok();
    reading->records = records;
    return Note(record, reading, nodes);
  };
  bool is_whole = true;
  const Result<uint64_t> end = storage::ReadSegment(fs_, segment, note, &is_whole);
  if (!end.ok()) return Status(end.status().code(), segment.path + ": " + end.status().message());
  if (!is_whole) torn_.push_back({segment.path, end.value()});
  return Status::Ok();
}

bool CommittedLog::HasLeft(const storage::SegmentFile& segment) const {
  const auto left = left_at_.find(segment.node_id);
  return left != left_at_.end() && segment.boot >= left->second;
}

Result<bool> CommittedLog::Contradicts(const backup::Manifest& earlier) const {
  bool contradicts = false;
  std::map<uint32_t, backup::Group> groups = earlier.ById();
  const auto compare = [&](const storage::WalRecord& record) {
    const backup::Group& group = groups[record.partition];
    // Older backups of the log alone tell no revision.
    if (record.kind != storage::WalKind::kData || record.index > group.applied.index ||
        record.term < group.applied.term || group.revision == 0 || IsAborted(record)) {
      return Status::Ok();
    }
    const Result<uint64_t> revision = data::RevisionOf(record.payload);
    contradicts |= revision.ok() && revision.value() > group.revision;
    return revision.status();
  };
  for (const storage::SegmentFile& segment : segments_) {
    bool is_whole;
    RETURN_IF_ERROR(storage::ReadSegment(fs_, segment, compare, &is_whole).status());
  }
  return contradicts;
}

std::string CommittedLog::damage() const {
  if (torn_.empty()) return {};
  return fmt::format("{} can't be read from byte {} on", torn_[0].path, torn_[0].end);
}

Status CommittedLog::Note(const storage::WalRecord& record, Reading* reading,
                          std::set<uint64_t>* nodes) {
  if (record.index == 0) return Status::Ok();
  TermsOfLog& log = reading->groups[record.partition];
  if (record.kind == storage::WalKind::kReset) log = {};
  const std::optional<uint64_t> before = log.EndWith(record.index, record.term);
  // A snapshot's term has begun there at the latest. What the node had before may never have been
  // committed, and mustn't hide that the log lacks what the snapshot brought.
  const Begin here{record.index, before < record.term ? before : std::nullopt};
  Begin& begin = terms_[record.partition].try_emplace(record.term, here).first->second;
  if (here.index < begin.index || (here.index == begin.index && !begin.term_before)) begin = here;
  if (record.kind == storage::WalKind::kData) {
    NoteEnd(record);
    const uint64_t revision = DatingRevisionOf(record.payload);
    if (revision == 0) return Status::Ok();
    Revisions& known = reach_[{reading->segment.node_id, record.partition}];
    known.first = std::min(known.first, revision);
    known.last = std::max(known.last, revision);
    if (std::exchange(reading->is_behind_gap, false)) known.behind_gap = revision;
  }
  if (record.kind != storage::WalKind::kConfiguration) return Status::Ok();
  // Earlier members may have gone on without this cluster, which was recovered from one of them.
  const data::AppliedState& backup_at = backup_at_[record.partition];
  if (record.index <= backup_at.index || record.term < backup_at.term) return Status::Ok();
  const Result<raft::Membership> members = raft::DecodeMembership(std::string(record.payload));
  RETURN_IF_ERROR(members.status());
  for (const auto* ids : {&members.value().voters, &members.value().learners}) {
    nodes->insert(ids->begin(), ids->end());
  }
  return Status::Ok();
}

void CommittedLog::NoteEnd(const storage::WalRecord& record) {
  const auto seal = record.payload.empty() ? std::nullopt : data::SealIn(record.payload);
  if (!seal.has_value()) return;
  sealed_.insert(record.partition);
  const auto is_sealed = [this](const data::Share& one) { return sealed_.contains(one.id); };
  if (!std::ranges::all_of(seal->repartition.parents, is_sealed)) return;
  for (const data::Share& child : seal->repartition.children) started_.insert(child.id);
}

void CommittedLog::DropOverruledTerms() {
  for (auto& [id, terms] : terms_) {
    for (auto term = terms.end(); term != terms.begin();) {
      const std::optional<uint64_t> before = (--term)->second.term_before;
      if (before.has_value()) terms.erase(terms.upper_bound(*before), term);
    }
  }
}

// Terms never go down within a log. So an entry of a later term, at an index or before it, shows
// that what an earlier term had there is void.
bool CommittedLog::IsAborted(const storage::WalRecord& record) const {
  if (!terms_.contains(record.partition)) return true;
  const std::map<uint64_t, Begin>& terms = terms_.at(record.partition);
  const auto own = terms.find(record.term);
  return own == terms.end() ||
         std::any_of(std::next(own), terms.end(),
                     [&record](const auto& term) { return term.second.index <= record.index; });
}

std::optional<data::SealRecord> CommittedLog::FollowSeal(const storage::WalRecord& entry,
                                                         std::string_view payload, Places* places) {
  std::optional<data::SealRecord> seal;
  if (entry.kind == storage::WalKind::kData && !payload.empty()) seal = data::SealIn(payload);
  if (!seal.has_value()) return seal;
  const data::Repartition& repartition = seal->repartition;
  places->at(entry.partition).repartition = repartition.id();
  places->at(entry.partition).sealed_at = entry.index;
  const auto is_sealed = [&](const data::Share& one) {
    return places->contains(one.id) && places->at(one.id).repartition == repartition.id();
  };
  if (!std::ranges::all_of(repartition.parents, is_sealed)) return std::nullopt;
  for (const data::Share& child : repartition.children) {
    places->try_emplace(child.id, Progress{{data::kInheritedIndex, data::kInheritedTerm}});
  }
  return seal;
}

Status CommittedLog::Walk(
    Places* places,
    absl::FunctionRef<Status(const storage::WalRecord& entry, Progress* place)> take,
    std::vector<std::string>* idle) const {
  std::vector<char> used(segments_.size());
  size_t segment = 0;
  bool skipped = false;
  bool moved = false;
  const auto next = [&](const storage::WalRecord& record) {
    // A child whose parents are yet to be sealed, or a group that was sealed before the backup.
    if (!places->contains(record.partition)) return Status::Ok();
    Progress& place = places->at(record.partition);
    if (place.arrived || record.index <= place.at.index || record.term < place.at.term ||
        IsAborted(record)) {
      return Status::Ok();
    }
    // A snapshot stands for entries that this log never had.
    place.has_gap = record.index > place.at.index + 1 || record.kind == storage::WalKind::kReset;
    skipped |= place.has_gap;
    if (place.has_gap) return Status::Ok();
    const Status taken = take(record, &place);
    if (taken.ok() && !place.arrived) {
      place.at = {record.index, record.term};
      used[segment] = 1;
      moved = true;
    }
    return taken;
  };
  // What one log lacks may be in another one that is read after it.
  size_t groups;
  do {
    groups = places->size();
    skipped = moved = false;
    for (auto& [id, place] : *places) place.has_gap = false;
    for (segment = 0; segment < segments_.size(); ++segment) {
      bool is_whole;
      RETURN_IF_ERROR(storage::ReadSegment(fs_, segments_[segment], next, &is_whole).status());
    }
  } while ((skipped && moved) || places->size() > groups);
  for (size_t i = 0; i < used.size() && idle != nullptr; ++i) {
    if (used[i] == 0) idle->push_back(segments_[i].path);
  }
  return Status::Ok();
}

}  // namespace holdfast::offline
