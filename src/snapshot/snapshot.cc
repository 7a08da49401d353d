#include "snapshot/snapshot.h"

#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "data/store/record.h"
#include "data/store/value_pieces.h"

namespace holdfast::data {

SnapshotReader::SnapshotReader(std::shared_ptr<storage::Store> store, size_t piece_bytes)
    : store_(std::move(store)), piece_bytes_(piece_bytes), iterator_(store_->NewIterator()) {}

Result<std::unique_ptr<SnapshotReader>> SnapshotReader::Open(std::shared_ptr<storage::Store> store,
                                                             size_t piece_bytes) {
  std::unique_ptr<SnapshotReader> reader(new SnapshotReader(std::move(store), piece_bytes));
  std::string applied;
  RETURN_IF_ERROR(reader->System(kAppliedRecord, &applied));
  if (applied.empty()) return Status::Corruption("the store lacks its applied record");
  RETURN_IF_ERROR(DecodeApplied(applied, &reader->applied_));
  RETURN_IF_ERROR(reader->System(kMembershipRecord, &reader->membership_));
  std::string revision;
  RETURN_IF_ERROR(reader->System(kRevisionRecord, &revision));
  if (!revision.empty()) RETURN_IF_ERROR(DecodeRevision(revision, &reader->revision_));
  std::string databases;
  RETURN_IF_ERROR(reader->System(kDatabasesRecord, &databases));
  if (!databases.empty()) RETURN_IF_ERROR(ParseDatabaseMap(databases, &reader->databases_));
  reader->iterator_->Seek("");
  return reader;
}

// Through the iterator, which sees one state throughout. Leaves `value` empty without the record.
Status SnapshotReader::System(std::string_view key, std::string* value) {
  iterator_->Seek(key);
  RETURN_IF_ERROR(iterator_->status());
  if (iterator_->Valid() && iterator_->key() == key) value->assign(iterator_->value());
  return Status::Ok();
}

bool SnapshotReader::IsLeftOut(std::string_view key) const {
  if (key == kIdentityRecord) return true;
  return kKindsOfDatabases.contains(key.front()) && key.size() >= kMetaKeyPrefix &&
         !databases_.IsLive(LoadFixed32BE(key.data() + 3));
}

void SnapshotReader::Append(std::string_view key, std::string_view value, std::string* chunk) {
  AppendLengthPrefixed(chunk, key);
  AppendLengthPrefixed(chunk, value);
  ++records_;
}

// Whether the iterator has come to a large string that is one record; then split_ has it.
Result<bool> SnapshotReader::IsToBeSplit() {
  if (split_.has_value()) return true;
  const std::string_view record = iterator_->value();
  if (piece_bytes_ == 0 || record.size() <= kMaxWholePieces * piece_bytes_) return false;
  Split split;
  std::string_view name;
  if (!ParseMetaKey(iterator_->key(), &split.slot, &split.database, &name)) return false;
  if (split.database == kOwnDatabase) return false;  // these are read as single records
  std::optional<ValuePieces> pieces;
  RETURN_IF_ERROR(ParseStoredMeta(record, &split.meta, &split.value, &pieces));
  if (split.meta.type != ObjectType::kString || pieces.has_value() || split.meta.in_history) {
    return false;
  }
  if (split.value.empty()) return false;  // a value in pieces has at least one
  split_ = split;
  return true;
}

// Appends the next piece; false when there was none left, and the value's other records followed.
bool SnapshotReader::AppendPiece(std::string* chunk) {
  std::string key;
  const size_t offset = split_->next * piece_bytes_;
  if (offset < split_->value.size()) {
    AppendPieceKey(&key, split_->slot, split_->database, split_->meta.revision, split_->next++);
    Append(key, split_->value.substr(offset, piece_bytes_), chunk);
    return true;
  }
  AppendLargeKey(&key, iterator_->key());
  Append(key, EncodeLarge(split_->meta.revision), chunk);
  std::string record;
  AppendMetaInPieces(&record, split_->meta, {split_->value.size(), split_->meta.revision});
  Append(iterator_->key(), record, chunk);
  split_.reset();
  return false;
}

Result<bool> SnapshotReader::Next(size_t max_bytes, std::string* chunk) {
  const size_t begin = chunk->size();
  for (; iterator_->Valid() && chunk->size() - begin < max_bytes; iterator_->Next()) {
    const std::string_view key = iterator_->key();
    if (IsLeftOut(key)) continue;
    const Result<bool> splits = IsToBeSplit();
    RETURN_IF_ERROR(splits.status());
    if (splits.value()) {
      while (AppendPiece(chunk)) {
        if (chunk->size() - begin >= max_bytes) return true;
      }
      continue;
    }
    const std::string_view value = iterator_->value();
    // Not much larger than asked for, unless one record is.
    if (chunk->size() > begin && chunk->size() - begin + key.size() + value.size() > max_bytes) {
      break;
    }
    Append(key, value, chunk);
  }
  RETURN_IF_ERROR(iterator_->status());
  return chunk->size() > begin;
}

SnapshotWriter::SnapshotWriter(storage::StoreFactory* factory, std::string path, uint64_t node_id,
                               uint32_t partition)
    : factory_(factory), path_(std::move(path)), node_id_(node_id), partition_(partition) {}

Status SnapshotWriter::Open() {
  CHECK(store_ == nullptr);
  RETURN_IF_ERROR(factory_->Destroy(path_));
  Result<std::unique_ptr<storage::Store>> store = factory_->Open(path_);
  if (!store.ok()) return store.status();
  store_ = std::move(store).value();
  return CheckOrWriteIdentity(store_.get(), node_id_, partition_);
}

Status SnapshotWriter::Add(std::string_view chunk) {
  CHECK(store_ != nullptr);
  storage::StoreBatch batch;
  ByteReader reader(chunk);
  while (!reader.empty()) {
    std::string_view key;
    std::string_view value;
    if (!reader.ReadLengthPrefixed(&key) || !reader.ReadLengthPrefixed(&value)) {
      return Status::Corruption("a record of a snapshot ends early");
    }
    if (key.empty() || key == kIdentityRecord) {
      return Status::Corruption("a snapshot has a record that is not for it to have");
    }
    batch.Put(key, value);
    ++records_;
  }
  return store_->Write(batch, /*sync=*/false);
}

Status SnapshotWriter::Finish(const AppliedState& applied, std::string_view membership,
                              uint64_t records) {
  CHECK(store_ != nullptr);
  if (records_ != records) return Status::Corruption("a snapshot lacks records");
  Result<AppliedState> stored = ReadApplied(store_.get());
  if (!stored.ok()) return stored.status();
  Result<std::string> members = ReadMembership(store_.get());
  if (!members.ok()) return members.status();
  if (stored.value() != applied || members.value() != membership) {
    return Status::Corruption("a snapshot is another one than was announced");
  }
  return store_->Sync();
}

Status SnapshotWriter::Discard() {
  Close();
  return factory_->Destroy(path_);
}

}  // namespace holdfast::data
