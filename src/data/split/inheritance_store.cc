// How a child's store is made of its parents'; see data/split/inheritance.h.
#include <algorithm>
#include <deque>
#include <utility>

#include "base/bytes.h"
#include "base/hlc.h"
#include "data/history/past_record.h"
#include "data/receipt_blocks.h"
#include "data/split/inheritance.h"
#include "data/store/persist.h"

namespace holdfast::data {
namespace {

// The value of a key of kOwnDatabase; empty without it.
Result<std::string> ReadOwnKey(storage::Store* store, uint16_t slot, std::string_view name) {
  std::string key;
  AppendMetaKey(&key, slot, kOwnDatabase, name);
  std::string record;
  const Status status = store->Get(key, &record);
  if (status.code() == Code::kNotFound) return std::string();
  RETURN_IF_ERROR(status);
  Meta meta;
  std::string_view value;
  RETURN_IF_ERROR(ParseMeta(record, &meta, &value));
  return std::string(value);
}

// The changes that one parent's time blocks list of a history.
class ListedWalk {
 public:
  ListedWalk(storage::Store* store, uint32_t id) : id_(id), blocks_(store->NewIterator()) {}

  Status Begin() {
    const Result<Stamp> head = ReadHead(blocks_.get(), id_);
    RETURN_IF_ERROR(head.status());
    head_ = head.value();
    bytes_before_ = head_.bytes;
    blocks_->Seek(TimeKey(id_, 1));
    return ReadBlock();
  }
  const Stamp& head() const { return head_; }
  // Of the next change; UINT64_MAX at the end.
  uint64_t revision() const { return listed_.empty() ? UINT64_MAX : change().stamp.revision; }
  const Listed& change() const { return listed_[at_]; }
  uint64_t bytes() const { return change().stamp.bytes - bytes_before_; }

  Status Next() {
    bytes_before_ = change().stamp.bytes;
    if (++at_ < listed_.size()) return Status::Ok();
    blocks_->Next();
    return ReadBlock();
  }

 private:
  Status ReadBlock() {
    at_ = 0;
    return ReadTimeBlockAt(blocks_.get(), id_, &listed_);
  }

  const uint32_t id_;
  const std::unique_ptr<storage::StoreIterator> blocks_;
  Stamp head_;
  uint64_t bytes_before_ = 0;
  std::vector<Listed> listed_;
  size_t at_ = 0;
};

class ChildWriter {
 public:
  ChildWriter(const Inheritance& inheritance, std::span<storage::Store* const> parents,
              const Share& child, storage::Store* store, absl::FunctionRef<bool()> goes_on)
      : inheritance_(inheritance),
        parents_(parents),
        child_(child),
        store_(store),
        goes_on_(goes_on) {}

  Status CopyAll() {
    for (const char kind : kKindsOfDatabases) {
      for (size_t i = 0; i < parents_.size(); ++i) RETURN_IF_ERROR(CopyKeys(i, kind));
    }
    for (size_t i = 0; i < parents_.size(); ++i) RETURN_IF_ERROR(CopyReceipts(i));
    const std::vector<History>& histories = inheritance_.map().histories.all;
    for (size_t position = 0; position < histories.size(); ++position) {
      const History& history = histories[position];
      if (history.is_numbered && !Owns(history.prefix)) continue;
      RETURN_IF_ERROR(CopyPast(history, position));
    }
    return Write();
  }

 private:
  static constexpr size_t kBatchBytes = size_t{1} << 20;

  bool Owns(std::string_view key) const { return child_.slots().Has(KeySlot(key)); }

  Status Write() {
    if (!goes_on_()) return Status::IoError("the node ends");
    RETURN_IF_ERROR(receipts_.Write(store_, &batch_));
    // A sync of all at once would hold up those of the log.
    RETURN_IF_ERROR(store_->Write(batch_, /*sync=*/true));
    batch_.Clear();
    receipt_bytes_ = 0;
    return Status::Ok();
  }
  Status WriteIfFull() {
    return batch_.bytes() + receipt_bytes_ < kBatchBytes ? Status::Ok() : Write();
  }

  Status ForEach(size_t parent, std::string_view begin, std::string_view end,
                 absl::FunctionRef<Status(std::string_view, std::string_view)> take) {
    Status status;
    RETURN_IF_ERROR(
        parents_[parent]->Scan(begin, end, [&](std::string_view key, std::string_view value) {
          status = take(key, value);
          if (status.ok()) status = WriteIfFull();
          return status.ok();
        }));
    return status;
  }

  // Records that begin with kind, slot and database.
  Status CopyKeys(size_t parent, char kind) {
    std::string begin(1, kind);
    std::string end(1, kind);
    AppendFixed16BE(&begin, child_.first);
    AppendFixed16BE(&end, static_cast<uint16_t>(child_.last + 1));
    std::string moved;
    return ForEach(parent, begin, end, [&](std::string_view key, std::string_view value) {
      if (key.size() < kMetaKeyPrefix) return Status::Corruption("a record's key is damaged");
      const auto database = inheritance_.DatabaseOf(parent, LoadFixed32BE(key.data() + 3));
      if (!database.has_value()) return Status::Ok();
      moved.assign(key.substr(0, 3));
      AppendFixed32BE(&moved, *database);
      batch_.Put(moved.append(key.substr(kMetaKeyPrefix)), value);
      return Status::Ok();
    });
  }

  Status CopyReceipts(size_t parent) {
    const int64_t own_ms = inheritance_.seal().receipts_ms[parent];
    if (own_ms == 0) return Status::Ok();
    const int64_t later_ms = inheritance_.ReceiptsPutOffMs(parent);
    const auto take = [&](std::string_view record_key, std::string_view stored) {
      Effect effect;
      if (!ParseMetaKey(record_key, &effect.slot, &effect.database, &effect.key)) {
        return Status::Corruption("a receipt's key is damaged");
      }
      if (!child_.slots().Has(effect.slot)) return Status::Ok();
      RETURN_IF_ERROR(ParseMeta(stored, &effect.meta, &effect.value));
      // The time may have gone back since. It would end the other parent's receipts early.
      if (ReceiptMadeMs(effect.meta, /*ahead_ms=*/0) > own_ms) {
        DateReceipt(&effect.meta, own_ms, effect.meta.expire_at_ms - own_ms);
      }
      effect.meta.expire_at_ms += later_ms;
      std::string record;
      AppendMeta(&record, effect.meta);
      effect.record_key = record_key;
      effect.record = record.append(effect.value);
      // Only names its block. Receipts of two parents may share a revision.
      effect.meta.revision = ++copied_receipts_;
      receipt_bytes_ += receipts_.Add(effect);
      return Status::Ok();
    };
    return ForEach(parent, "o", "p", [&take](std::string_view, std::string_view block) {
      return ForEachReceipt(block, take);
    });
  }

  Status CopyPast(const History& history, size_t position) {
    std::deque<ListedWalk> walks;
    const std::string prefix = HistoryPrefix(kPastKind, history.id);
    for (size_t i = 0; i < parents_.size(); ++i) {
      const uint32_t id = inheritance_.HistoryIn(i, position);
      if (id == 0) continue;
      RETURN_IF_ERROR(walks.emplace_back(parents_[i], id).Begin());
      std::string name;
      uint64_t revision;
      RETURN_IF_ERROR(ForEach(i, HistoryPrefix(kPastKind, id), HistoryPrefix(kPastKind, id + 1),
                              [&](std::string_view key, std::string_view record) {
                                if (!ParsePastKey(key, &name, &revision)) {
                                  return Status::Corruption("a past record's key is damaged");
                                }
                                if (Owns(name)) {
                                  batch_.Put(prefix + std::string(key.substr(prefix.size())),
                                             record);
                                }
                                return Status::Ok();
                              }));
    }
    return CopyTimeBlocks(history, &walks);
  }

  Status CopyTimeBlocks(const History& history, std::deque<ListedWalk>* walks) {
    // The head is in front of all changes; without a past it is the last one.
    const auto head_of = [](const ListedWalk& walk) { return walk.head().revision; };
    Stamp last = (history.has_past() ? std::ranges::min_element(*walks, {}, head_of)
                                     : std::ranges::max_element(*walks, {}, head_of))
                     ->head();
    last.bytes = 0;
    if (last.revision != 0) PutHead(&batch_, history.id, last);
    TimeBlockWriter blocks(history.id, &batch_);
    while (true) {
      ListedWalk& walk = *std::ranges::min_element(*walks, {}, &ListedWalk::revision);
      if (walk.revision() == UINT64_MAX) break;
      if (Listed change = walk.change(); Owns(change.name)) {
        last = {change.stamp.revision, std::max(last.ms, change.stamp.ms),
                last.bytes + walk.bytes()};
        change.stamp = last;
        blocks.Add(change);
        RETURN_IF_ERROR(WriteIfFull());
      }
      RETURN_IF_ERROR(walk.Next());
    }
    blocks.EndBlock();
    return Status::Ok();
  }

  const Inheritance& inheritance_;
  const std::span<storage::Store* const> parents_;
  const Share& child_;
  storage::Store* const store_;
  const absl::FunctionRef<bool()> goes_on_;
  storage::StoreBatch batch_;
  ReceiptBlocks receipts_;
  size_t receipt_bytes_ = 0;
  uint64_t copied_receipts_ = 0;
};

}  // namespace

Result<std::optional<SealRecord>> ReadSeal(storage::Store* store, uint16_t first_slot) {
  const Result<std::string> value = ReadOwnKey(store, first_slot, SealName(first_slot));
  RETURN_IF_ERROR(value.status());
  std::optional<SealRecord> seal = DecodeSeal(value.value());
  if (seal.has_value() || value.value().empty()) return seal;
  return Status::Corruption("the record of a group's end is damaged");
}

Status InheritStore(const SealRecord& seal, std::span<storage::Store* const> parents,
                    const Share& child, storage::Store* store, absl::FunctionRef<bool()> goes_on) {
  std::vector<Inheritance::Parent> told;
  int64_t ahead_ms = 0;
  for (size_t i = 0; i < parents.size(); ++i) {
    const uint16_t first = seal.repartition.parents[i].first;
    const Result<DatabaseMap> map = ReadDatabases(parents[i]);
    RETURN_IF_ERROR(map.status());
    const Result<std::string> marks = ReadOwnKey(parents[i], first, MarksName(first));
    RETURN_IF_ERROR(marks.status());
    told.push_back({map.value(), {}});
    if (!marks.value().empty() && !told.back().marks.Decode(marks.value())) {
      return Status::Corruption("the marks of histories are damaged");
    }
    const Result<int64_t> ahead = ReadAhead(parents[i]);
    RETURN_IF_ERROR(ahead.status());
    ahead_ms = std::max(ahead_ms, ahead.value());
  }
  const Inheritance inheritance(seal, std::move(told));
  RETURN_IF_ERROR(ChildWriter(inheritance, parents, child, store, goes_on).CopyAll());
  if (ahead_ms != 0) RETURN_IF_ERROR(WriteAhead(store, ahead_ms));
  PersistJob job;
  job.payloads = {std::make_shared<const std::string>(inheritance.FirstPayload(child))};
  job.applied_index = kInheritedIndex;
  job.applied_term = kInheritedTerm;
  job.membership = std::make_shared<const std::string>(seal.membership);
  return PersistEntries(store, job, /*sync=*/true, nullptr);
}

}  // namespace holdfast::data
