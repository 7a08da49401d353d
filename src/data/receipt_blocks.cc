#include "data/receipt_blocks.h"

#include <algorithm>
#include <bit>
#include <string_view>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/hlc.h"
#include "data/store/persist.h"

namespace holdfast::data {
namespace {

constexpr std::string_view kBlocksBegin = "o";
constexpr std::string_view kBlocksEnd = "p";
// Receipts are kept for a multiple of this, so that a year fits into a version.
constexpr int64_t kKeepStepMs = 10;

std::string BlockKey(int64_t last_ms, uint64_t revision) {
  std::string key(kBlocksBegin);
  AppendFixed64BE(&key, static_cast<uint64_t>(last_ms));
  AppendFixed64BE(&key, revision);
  return key;
}

// Calls `visit` with the meta, key and record of each receipt of a store.
template <typename Visit>
Status ForEachStored(storage::Store* store, const Visit& visit) {
  const auto take = [&visit](std::string_view key, std::string_view record) {
    Meta meta;
    std::string_view value;
    RETURN_IF_ERROR(ParseMeta(record, &meta, &value));
    return visit(meta, key, record);
  };
  Status status;
  RETURN_IF_ERROR(
      store->Scan(kBlocksBegin, kBlocksEnd, [&](std::string_view, std::string_view block) {
        status = ForEachReceipt(block, take);
        return status.ok();
      }));
  return status;
}

Status LoadReceipt(const Meta& meta, std::string_view key, std::string_view record,
                   Keyspace* keyspace) {
  uint16_t slot;
  uint32_t database;
  std::string_view name;
  if (!ParseMetaKey(key, &slot, &database, &name) || database != kReceiptsDatabase ||
      meta.type != ObjectType::kString) {
    return Status::Corruption("a block of receipts holds something else");
  }
  // It may lie in a later block than the one that has taken its place.
  const Object* other = keyspace->receipts()->table.Find(keyspace->HashReceipt(name));
  if (other != nullptr && other->revision() > meta.revision) return Status::Ok();
  const std::string whole(record);
  return keyspace->Restore(key, &whole, nullptr);
}

}  // namespace

Status ForEachReceipt(
    std::string_view block,
    absl::FunctionRef<Status(std::string_view record_key, std::string_view record)> visit) {
  ByteReader in(block);
  uint8_t format;
  if (!in.ReadByte(&format)) return Status::Corruption("an empty block of receipts");
  if (format != kRecordFormat) return Status::Unsupported("receipts of a newer format");
  while (!in.empty()) {
    std::string_view key;
    std::string_view record;
    if (!in.ReadLengthPrefixed(&key) || !in.ReadLengthPrefixed(&record)) {
      return Status::Corruption("a block of receipts is cut short");
    }
    RETURN_IF_ERROR(visit(key, record));
  }
  return Status::Ok();
}

size_t ReceiptBlocks::Add(const Effect& effect) {
  if (effect.kind != EffectKind::kPut) {
    over_ = std::max(over_, effect.meta.revision);
    return 0;
  }
  const int64_t made_ms = ReceiptMadeMs(effect.meta, /*ahead_ms=*/0);
  const auto kept_s = static_cast<uint64_t>(effect.meta.expire_at_ms - made_ms) / 1000;
  const auto digits = static_cast<size_t>(std::bit_width(kept_s));
  Block& block = open_[std::min(digits, open_.size() - 1)];
  if (block.value.empty()) {
    block.value.push_back(static_cast<char>(kRecordFormat));
    block.revision = effect.meta.revision;
  }
  const size_t before = block.value.size();
  AppendLengthPrefixed(&block.value, effect.record_key);
  AppendLengthPrefixed(&block.value, effect.record);
  const size_t added = block.value.size() - before;
  block.last_ms = std::max(block.last_ms, effect.meta.expire_at_ms);
  if (block.value.size() >= kBlockBytes) full_.push_back(std::exchange(block, {}));
  return added;
}

void ReceiptBlocks::Put(const Block& block, storage::StoreBatch* batch) {
  batch->Put(BlockKey(block.last_ms, block.revision), block.value);
}

Status ReceiptBlocks::Write(storage::Store* store, storage::StoreBatch* batch) {
  if (over_ != 0) {
    const Result<int64_t> ahead_ms = ReadAhead(store);
    RETURN_IF_ERROR(ahead_ms.status());
    const int64_t over_ms = HybridLogicalClock::WallMsOf(over_) - ahead_ms.value();
    RETURN_IF_ERROR(store->Scan(kBlocksBegin, BlockKey(over_ms + 1, 0),
                                [batch](std::string_view key, std::string_view) {
                                  batch->Delete(key);
                                  return true;
                                }));
  }
  for (const Block& block : full_) Put(block, batch);
  for (Block& block : open_) {
    if (!block.value.empty()) Put(std::exchange(block, {}), batch);
  }
  full_.clear();
  over_ = 0;
  return Status::Ok();
}

void DateReceipt(Meta* meta, int64_t now_ms, int64_t keep_ms) {
  const int64_t steps = std::clamp<int64_t>((keep_ms - 1) / kKeepStepMs + 1, 1, UINT32_MAX - 1);
  meta->version = static_cast<uint32_t>(1 + steps);
  meta->expire_at_ms = now_ms + steps * kKeepStepMs;
}

int64_t ReceiptMadeMs(const Meta& meta, int64_t ahead_ms) {
  if (meta.version > 1) return meta.expire_at_ms - (meta.version - 1) * kKeepStepMs;
  // Of release 0.2.0, and by the wall clock. Its revision tells, if that makes sense.
  const int64_t made_ms = HybridLogicalClock::WallMsOf(meta.created) - ahead_ms;
  return made_ms < meta.expire_at_ms ? made_ms : 0;
}

void LastReceipt::Note(const Meta& meta, int64_t ahead_ms) {
  const int64_t made_ms = ReceiptMadeMs(meta, ahead_ms);
  if (made_ms == 0 || meta.revision < revision_) return;
  revision_ = meta.revision;
  made_ms_ = made_ms;
}

Result<int64_t> ReadReceiptsMs(storage::Store* store) {
  const Result<int64_t> ahead_ms = ReadAhead(store);
  RETURN_IF_ERROR(ahead_ms.status());
  LastReceipt last;
  RETURN_IF_ERROR(ForEachStored(store, [&](const Meta& meta, std::string_view, std::string_view) {
    last.Note(meta, ahead_ms.value());
    return Status::Ok();
  }));
  return last.made_ms();
}

Status LoadReceipts(storage::Store* store, Keyspace* keyspace) {
  const Result<int64_t> now_ms = ReadReceiptsMs(store);
  RETURN_IF_ERROR(now_ms.status());
  RETURN_IF_ERROR(
      ForEachStored(store, [&](const Meta& meta, std::string_view key, std::string_view record) {
        // What was over when the last one was made, the leader has deleted or replaced.
        if (meta.expire_at_ms <= now_ms.value()) return Status::Ok();
        return LoadReceipt(meta, key, record, keyspace);
      }));
  keyspace->SetReceiptsMs(now_ms.value());
  return Status::Ok();
}

}  // namespace holdfast::data
