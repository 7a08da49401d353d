#include "data/history/past_reads.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "data/history/past_record.h"

namespace holdfast::data {
namespace {

// Of one source, for one page of changes.
constexpr size_t kMostChunks = 1024;
// What a change takes in a reply besides name and values, roughly.
constexpr size_t kReplyOverhead = 64;

bool IsGone(std::span<const PastSource> sources, uint64_t revision) {
  return std::ranges::any_of(sources, [revision](const PastSource& source) {
    return source.recent->BeginOf(source.id) > revision;
  });
}

// The changes of one source, in their order: from memory, or up to where that begins from the
// store. NotFound: a record isn't there any more, or the store is needed.
class ChangeWalk {
 public:
  explicit ChangeWalk(const PastSource& source) : source_(source) {}

  Status Begin(uint64_t after) {
    found_ = source_.recent->After(source_.id, after, kMostChunks);
    if (after < found_.stored) {
      if (source_.store == nullptr) return Status::NotFound("the store is needed");
      blocks_ = source_.store->NewIterator();
      blocks_->Seek(TimeKey(source_.id, after + 1));
      RETURN_IF_ERROR(ReadBlock());
    } else if (!found_.chunks.empty()) {
      const std::vector<Change>& first = found_.chunks[0]->changes;
      at_ = static_cast<size_t>(std::ranges::upper_bound(first, after, {}, &Change::revision) -
                                first.begin());
    }
    while (revision() <= after) RETURN_IF_ERROR(Next());
    return Status::Ok();
  }

  bool reads_store() const { return blocks_ != nullptr; }
  // It has all changes up to this revision.
  uint64_t until() const {
    if (blocks_ != nullptr) return found_.stored;
    return found_.is_all ? UINT64_MAX : found_.chunks.back()->changes.back().revision;
  }
  // Of the next change; UINT64_MAX at the end.
  uint64_t revision() const {
    if (blocks_ != nullptr) return listed_.empty() ? UINT64_MAX : listed_[at_].stamp.revision;
    return chunk_ == found_.chunks.size() ? UINT64_MAX : InMemory().revision;
  }
  std::string_view name() const { return blocks_ != nullptr ? listed_[at_].name : InMemory().name; }

  Status Read(Change* change) {
    if (blocks_ == nullptr) {
      *change = InMemory();
      return Status::Ok();
    }
    change->previous = listed_[at_].previous;
    change->ms = listed_[at_].stamp.ms;
    return ReadStored(name(), revision(), &record_, change);
  }

  Status ReadPrevious(const Change& change, Change* previous) {
    const RecentChanges::Found found = source_.recent->After(source_.id, change.previous - 1, 1);
    if (change.previous <= found.stored) {
      return ReadStored(change.name, change.previous, &previous_record_, previous);
    }
    if (found.chunks.empty()) return Status::NotFound("the history is gone");
    // A transaction may have a million changes.
    const auto [it, is_new] = by_name_.try_emplace(found.chunks[0]);
    if (is_new) {
      for (const Change& one : it->first->changes) it->second[{one.revision, one.name}] = &one;
    }
    const auto one = it->second.find({change.previous, change.name});
    if (one == it->second.end()) return Status::NotFound("a change isn't there");
    *previous = *one->second;
    return Status::Ok();
  }

  Status Next() {
    ++at_;
    if (blocks_ != nullptr) {
      if (at_ < listed_.size()) return Status::Ok();
      blocks_->Next();
      return ReadBlock();
    }
    if (at_ == found_.chunks[chunk_]->changes.size()) {
      ++chunk_;
      at_ = 0;
    }
    return Status::Ok();
  }

 private:
  using ByName = absl::flat_hash_map<std::pair<uint64_t, std::string_view>, const Change*>;

  const Change& InMemory() const { return found_.chunks[chunk_]->changes[at_]; }

  Status ReadBlock() {
    at_ = 0;
    listed_.clear();
    if (!blocks_->Valid()) return blocks_->status();
    if (!blocks_->key().starts_with(HistoryPrefix(kTimeKind, source_.id))) return Status::Ok();
    return ParseTimeBlock(blocks_->value(), &listed_);
  }

  Status ReadStored(std::string_view name, uint64_t revision, std::string* record,
                    Change* change) const {
    if (source_.store == nullptr) return Status::NotFound("the store is needed");
    RETURN_IF_ERROR(source_.store->Get(PastKey(source_.id, name, revision), record));
    change->name = name;
    change->revision = revision;
    return ParsePast(*record, change);
  }

  PastSource source_;
  RecentChanges::Found found_;
  size_t chunk_ = 0;
  size_t at_ = 0;                                   // in that chunk, or in listed_
  std::unique_ptr<storage::StoreIterator> blocks_;  // null: from memory
  std::vector<Listed> listed_;
  std::string record_;
  std::string previous_record_;
  absl::flat_hash_map<std::shared_ptr<const RecentChanges::Chunk>, ByName> by_name_;
};

struct PageSize {
  uint64_t changes = 0;
  uint64_t bytes = 0;
};

// Does what is to be done with the walk's next change, and counts that.
using TakeChange = absl::FunctionRef<Status(ChangeWalk* walk, PageSize* size)>;

Status WalkChanges(std::span<ChangeWalk> walks, const ChangesWanted& wanted, TakeChange take,
                   ChangesPage* page) {
  page->cursor = wanted.until;
  for (ChangeWalk& walk : walks) {
    RETURN_IF_ERROR(walk.Begin(wanted.after));
    page->cursor = std::min(page->cursor, walk.until());
  }
  PageSize size;
  while (true) {
    const uint64_t revision =
        std::ranges::min_element(walks, {}, &ChangeWalk::revision)->revision();
    if (revision > page->cursor) return Status::Ok();
    for (ChangeWalk& walk : walks) {
      for (; walk.revision() == revision; ++page->seen) {
        RETURN_IF_ERROR(take(&walk, &size));
        RETURN_IF_ERROR(walk.Next());
      }
    }
    if (size.changes >= wanted.most_changes || size.bytes >= wanted.most_bytes ||
        page->seen >= wanted.most_seen) {
      page->cursor = revision;
    }
  }
}

Result<ChangesPage> ReadChangesPage(std::span<const PastSource> sources,
                                    const ChangesWanted& wanted, TakeChange take) {
  ChangesPage page;
  std::vector<ChangeWalk> walks(sources.begin(), sources.end());
  const Status status = WalkChanges(walks, wanted, take, &page);
  if (!status.ok() && status.code() != Code::kNotFound) return status;
  page.cursor = std::max(page.cursor, wanted.after);
  // What is removed leaves a gap in the store's blocks that nothing shows. Memory has no gaps, but
  // of a history that is dropped it has nothing.
  const bool is_whole =
      wanted.passes_begin && status.ok() && std::ranges::none_of(walks, &ChangeWalk::reads_store);
  const bool is_gone = IsGone(sources, is_whole ? UINT64_MAX - 1 : wanted.after);
  if (!status.ok() && sources[0].store == nullptr && (wanted.passes_begin || !is_gone)) {
    page.outcome = PastOutcome::kNeedsStores;  // perhaps only for a previous value
  } else if (is_gone) {
    page.outcome = PastOutcome::kGone;
  } else if (!status.ok()) {
    return Status::Corruption("a history lacks a past record");
  }
  return page;
}

// The revision of a source's first change after this one; UINT64_MAX without one.
Result<uint64_t> FirstChangeAfter(const PastSource& source, uint64_t after) {
  while (true) {
    ChangeWalk walk(source);
    RETURN_IF_ERROR(walk.Begin(after));
    if (walk.revision() != UINT64_MAX || walk.until() == UINT64_MAX) return walk.revision();
    after = walk.until();
  }
}

// What the names of one source were as of a revision, deleted ones included, in their order.
class NameWalk {
 public:
  NameWalk(const PastSource& source, const NameRange& names, uint64_t revision, bool reverse)
      : id_(source.id),
        names_(names),
        revision_(revision),
        reverse_(reverse),
        chunks_(source.recent->Unstored(source.id)),
        records_(source.store->NewIterator()) {
    for (const auto& chunk : chunks_) {
      for (const Change& change : chunk->changes) {
        if (change.revision <= revision && names.Has(change.name)) recent_[change.name] = &change;
      }
    }
  }

  Status Begin() {
    if (!reverse_) return FindStored(BeforeName(id_, names_.from));
    return FindStored(names_.to ? BeforeName(id_, *names_.to) : HistoryPrefix(kPastKind, id_ + 1));
  }

  // Null at the end. Memory has all that came behind what the store had before this walk began.
  const Change* Peek() const {
    if (recent_.empty()) return has_stored_ ? &stored_ : nullptr;
    const Change* const recent = (reverse_ ? *recent_.rbegin() : *recent_.begin()).second;
    return has_stored_ && IsBefore(stored_, *recent) ? &stored_ : recent;
  }
  bool IsBefore(const Change& a, const Change& b) const {
    return reverse_ ? b.name < a.name : a.name < b.name;
  }

  Status Next() {
    const std::string_view name = Peek()->name;
    recent_.erase(name);
    if (!has_stored_ || stored_.name != name) return Status::Ok();
    return FindStored(reverse_ ? BeforeName(id_, name) : BehindName(id_, name));
  }

 private:
  // Reads the key at the iterator. False: it is none of these names.
  Result<bool> ReadKey() {
    if (!records_->Valid()) {
      RETURN_IF_ERROR(records_->status());
      return false;
    }
    if (!records_->key().starts_with(HistoryPrefix(kPastKind, id_))) return false;
    if (!ParsePastKey(records_->key(), &name_, &stored_.revision)) {
      return Status::Corruption("store holds a past record with a damaged key");
    }
    return names_.Has(name_);
  }

  // Goes to the next name from this place on that has a record as of the revision. It seeks, and
  // doesn't walk: a name may have a million records.
  Status FindStored(std::string place) {
    has_stored_ = false;
    while (true) {
      reverse_ ? records_->SeekBefore(place) : records_->Seek(place);
      const Result<bool> found = ReadKey();
      if (!found.ok() || !found.value()) return found.status();
      if (reverse_) {
        // This is the name's oldest record.
        place = BeforeName(id_, name_);
        if (stored_.revision > revision_) continue;
        records_->Seek(PastKey(id_, name_, revision_));
        const Result<bool> newest = ReadKey();
        if (!newest.ok() || !newest.value()) return newest.status();
      } else if (stored_.revision > revision_) {
        place = PastKey(id_, name_, revision_);
        continue;
      }
      has_stored_ = true;
      stored_.name = name_;
      return ParsePast(records_->value(), &stored_);
    }
  }

  const uint32_t id_;
  const NameRange& names_;
  const uint64_t revision_;
  const bool reverse_;
  const RecentChanges::Chunks chunks_;  // before records_ is made
  const std::unique_ptr<storage::StoreIterator> records_;
  std::map<std::string_view, const Change*> recent_;
  bool has_stored_ = false;
  std::string name_;
  Change stored_;
};

}  // namespace

Result<ChangesPage> ReadChanges(std::span<const PastSource> sources, const NameRange& names,
                                const ChangesWanted& wanted, VisitChange visit) {
  return ReadChangesPage(sources, wanted, [&](ChangeWalk* walk, PageSize* size) {
    if (!names.Has(walk->name())) return Status::Ok();
    Change change;
    Change previous;
    RETURN_IF_ERROR(walk->Read(&change));
    const bool has_previous = wanted.with_previous && change.previous != 0;
    if (has_previous) RETURN_IF_ERROR(walk->ReadPrevious(change, &previous));
    visit(change, has_previous ? &previous : nullptr);
    ++size->changes;
    size->bytes += kReplyOverhead + change.name.size();
    if (wanted.with_values) size->bytes += change.value.size() + previous.value.size();
    return Status::Ok();
  });
}

Result<ChangesPage> ReadChangedNames(std::span<const PastSource> sources,
                                     const ChangesWanted& wanted, VisitName visit) {
  return ReadChangesPage(sources, wanted, [visit](ChangeWalk* walk, PageSize*) {
    visit(walk->revision(), walk->name());
    return Status::Ok();
  });
}

Result<PastOutcome> ReadKeys(std::span<const PastSource> sources, const NameRange& names,
                             uint64_t revision, bool reverse,
                             absl::FunctionRef<bool(const Change& change)> visit) {
  std::deque<NameWalk> walks;
  std::vector<NameWalk*> heap;
  for (const PastSource& source : sources) {
    NameWalk& walk = walks.emplace_back(source, names, revision, reverse);
    RETURN_IF_ERROR(walk.Begin());
    if (walk.Peek() != nullptr) heap.push_back(&walk);
  }
  // The walks see the stores as they are now.
  if (IsGone(sources, revision)) return PastOutcome::kGone;
  const auto is_later = [](const NameWalk* a, const NameWalk* b) {
    return a->IsBefore(*b->Peek(), *a->Peek());
  };
  std::ranges::make_heap(heap, is_later);
  while (!heap.empty()) {
    std::ranges::pop_heap(heap, is_later);
    NameWalk* const walk = heap.back();
    if (walk->Peek()->is_set() && !visit(*walk->Peek())) break;
    RETURN_IF_ERROR(walk->Next());
    if (walk->Peek() == nullptr) {
      heap.pop_back();
    } else {
      std::ranges::push_heap(heap, is_later);
    }
  }
  return PastOutcome::kRead;
}

Result<std::optional<uint64_t>> NumberAt(const PastSource& source, const History& history,
                                         int64_t ms) {
  std::optional<uint64_t> number;
  for (const auto& chunk : source.recent->Unstored(source.id)) {
    const auto late = std::ranges::upper_bound(chunk->changes, ms, {}, &Change::ms);
    if (late == chunk->changes.begin()) break;
    number = std::prev(late)->revision;
  }
  if (!number.has_value()) {
    const Result<std::optional<Stamp>> stored =
        FindLastEarly(source.store->NewIterator().get(), source.id,
                      [ms](const Stamp& stamp) { return stamp.ms <= ms; });
    RETURN_IF_ERROR(stored.status());
    if (stored.value().has_value()) number = stored.value()->revision;
  }
  if (history.begin_ms <= ms) number = std::max(number.value_or(0), history.begin);
  return number;
}

Result<std::optional<uint64_t>> CursorAt(std::span<const PastSource> sources,
                                         const History& history, int64_t ms, uint64_t until) {
  using Cursor = std::optional<uint64_t>;
  if (ms <= history.begin_ms) return ms == history.begin_ms ? Cursor(history.begin) : Cursor();
  uint64_t cursor = until;
  for (const PastSource& source : sources) {
    // A partition's changes are in the order of their times in any history.
    const Result<Cursor> early = NumberAt(source, history, ms - 1);
    RETURN_IF_ERROR(early.status());
    const Result<uint64_t> late = FirstChangeAfter(source, *early.value());
    RETURN_IF_ERROR(late.status());
    // Read last: it rises with each removal.
    const Result<Stamp> removed = ReadHead(source.store->NewIterator().get(), source.id);
    RETURN_IF_ERROR(removed.status());
    if (removed.value().revision > *early.value()) return Cursor();
    cursor = std::min(cursor, late.value() - 1);
  }
  return Cursor(cursor);
}

}  // namespace holdfast::data
