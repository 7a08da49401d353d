#include "tools/copy/key_copier.h"

#include <algorithm>
#include <cstdlib>

#include "base/clock.h"
#include "rdb/dump_read.h"
#include "rdb/dump_types.h"
#include "rdb/value_digest.h"

namespace holdfast::server {
namespace {

// What times to live may differ by when they are all that a source tells: both sides are asked at
// slightly different moments.
constexpr int64_t kSameTimeMs = 2000;
// With room for clocks that differ.
constexpr int64_t kSoonMs = 10'000;
// What a server takes of a client in one piece (proto-max-bulk-len).
constexpr size_t kLongestPayload = size_t{512} << 20;
// What a key counts as whose size isn't known: so much at first, and then several times as much as
// those before took.
constexpr uint64_t kBytesOfUnknown = kBytesOfBatch / 50;
constexpr uint64_t kUnknownMayBeLarger = 4;

// Errors of a cluster that loses a leader. What is copied may be read and written again.
bool MayRepeat(std::string_view error) {
  return error.starts_with("TRYAGAIN") || error.starts_with("INDOUBT") ||
         error.starts_with("CLUSTERDOWN");
}

bool IsStream(const std::string& payload) {
  constexpr data::DumpType kStreams[] = {data::kDumpStream5, data::kDumpStream, data::kDumpStream72,
                                         data::kDumpStream86, data::kDumpStream88};
  return std::ranges::count(kStreams, static_cast<uint8_t>(payload[0])) > 0;
}

}  // namespace

Status KeyCopier::AskForAbilities(redis::ServerClient* source) {
  const Result<resp::Reply> reply = source->Ask({"PEXPIRETIME", kCopyMark});
  RETURN_IF_ERROR(reply.status());
  const std::string& error = reply.value().string;
  // In a Redis Cluster the key may belong to another node.
  knows_expiry_ =
      !reply.value().is_error() || error.starts_with("MOVED") || error.starts_with("CLUSTERDOWN");
  return Status::Ok();
}

Status KeyCopier::Begin(redis::ServerClient* source, uint64_t database, bool compares) {
  RETURN_IF_ERROR(Finish());
  compares_ = compares;
  if (source == source_ && database == database_) return Status::Ok();
  for (redis::ServerClient* client : {source, &target_, &target_reads_}) {
    RETURN_IF_ERROR(CheckAnswer(*client, client->Ask({"SELECT", std::to_string(database)})));
  }
  source_ = source;
  database_ = database;
  return Status::Ok();
}

Status KeyCopier::Add(std::vector<ListedKey> keys) {
  const uint64_t unknown = read_ == 0 ? kBytesOfUnknown : kUnknownMayBeLarger * read_bytes_ / read_;
  for (ListedKey& key : keys) {
    const uint64_t bytes = key.bytes == 0 ? unknown : key.bytes;
    if (added_.size() == kKeysOfBatch || added_bytes_ + bytes > kBytesOfBatch) {
      RETURN_IF_ERROR(AskForBatch());
    }
    added_bytes_ += bytes;
    added_.push_back(std::move(key.name));
  }
  return Status::Ok();
}

Status KeyCopier::AskForBatch() {
  if (added_.empty()) return Status::Ok();
  AskFor(added_, source_);
  if (compares_) AskFor(added_, &target_reads_);
  reading_.push_back(std::exchange(added_, {}));
  added_bytes_ = 0;
  return reading_.size() > 1 ? TakeBatch() : Status::Ok();
}

Status KeyCopier::Finish() {
  RETURN_IF_ERROR(AskForBatch());
  while (!reading_.empty()) RETURN_IF_ERROR(TakeBatch());
  return Confirm(writing_.size());
}

void KeyCopier::AskFor(const Batch& keys, redis::ServerClient* client) const {
  for (const std::string& key : keys) {
    client->Send({"DUMP", key});
    client->Send({knows_expiry_ ? "PEXPIRETIME" : "PTTL", key});
  }
  client->Flush();
}

Result<KeyCopier::Reading> KeyCopier::Read(redis::ServerClient* client) const {
  Result<resp::Reply> payload = client->Receive();
  RETURN_IF_ERROR(payload.status());
  const Result<resp::Reply> expiry = client->Receive();
  RETURN_IF_ERROR(expiry.status());
  Reading reading;
  if (expiry.value().is_error()) {
    if (!MayRepeat(expiry.value().string)) return CheckAnswer(*client, expiry);
    reading.error = expiry.value().string;
    return reading;
  }
  reading.expiry = expiry.value().integer;
  if (payload.value().is_error()) {
    reading.error = payload.value().string;
    const bool is_lock = reading.error.starts_with("WRONGTYPE");
    if (!is_lock && !MayRepeat(reading.error)) return CheckAnswer(*client, payload);
    if (is_lock) reading.error = "locks, which can't be copied";
  } else if (!payload.value().is_null() && reading.expiry != -2) {  // -2: gone meanwhile
    reading.payload = std::move(payload.value().string);
  }
  return reading;
}

Status KeyCopier::TakeBatch() {
  const Batch batch = std::move(reading_.front());
  reading_.pop_front();
  const size_t earlier = writing_.size();
  for (const std::string& key : batch) {
    const Result<Reading> source = Read(source_);
    RETURN_IF_ERROR(source.status());
    ++read_;
    if (source.value().payload.has_value()) read_bytes_ += source.value().payload->size();
    std::optional<Reading> target;
    if (compares_) {
      Result<Reading> found = Read(&target_reads_);
      RETURN_IF_ERROR(found.status());
      target = std::move(found).value();
    }
    Write(key, source.value(), target);
  }
  target_.Flush();
  return Confirm(earlier);
}

void KeyCopier::NoteChange(KeyPlace place) {
  untold_.erase(place);
  changed_.insert(std::move(place));
}

void KeyCopier::Write(const std::string& key, const Reading& source,
                      const std::optional<Reading>& target) {
  const KeyPlace place(database_, key);
  if (key == kCopyMark) {
    left_out_.erase(place);
    if (source.payload.has_value()) left_out_[place] = "marks of unfinished copies to the source";
    return;
  }
  if (MayRepeat(source.error) || (target.has_value() && MayRepeat(target->error))) {
    changed_.insert(place);
    return;
  }
  if (!left_out_.empty()) left_out_.erase(place);
  const bool is_stream = source.payload.has_value() && IsStream(*source.payload);
  if (is_stream) streams_.insert(place);
  if (!without_times_.empty()) without_times_.erase(place);
  if (source.payload.has_value() &&
      data::LosesElementTimes(static_cast<uint8_t>((*source.payload)[0]), *source.payload)) {
    without_times_.insert(place);
  }
  const bool is_foreign = !foreign_.empty() && foreign_.contains(place);
  if (!source.payload.has_value()) {
    if (!source.error.empty()) left_out_[place] = source.error;
    if (is_foreign || (target.has_value() && !target->payload.has_value())) return;
    target_.Send({"UNLINK", key});
  } else if (target.has_value() && AreSame(source, *target)) {
    foreign_.erase(place);  // as good as a copy
    return;
  } else if (source.payload->size() > kLongestPayload) {
    left_out_[place] = "values of more than 512 MB: a new node can import them from a file";
    return;
  } else if (is_foreign && !replaces_) {
    left_out_[place] = "keys that are there already; --replace overwrites them";
    return;
  } else {
    foreign_.erase(place);
    // RESTORE never lowers a fence, but the source's key may have been deleted and made anew.
    if (target.has_value() && target->payload.has_value() &&
        target->payload->contains(data::kFenceField)) {
      target_.Send({"UNLINK", key});
      writing_.push_back(place);
    }
    WriteValue(key, source);
  }
  if (target.has_value() && changed_.insert(place).second && source.payload.has_value() &&
      !is_stream && !EndsSoon(source)) {
    untold_.insert(place);
  }
  writing_.push_back(place);
}

void KeyCopier::WriteValue(const std::string& key, const Reading& source) {
  // 0 says that it doesn't expire.
  const std::string time =
      source.expiry < 0 ? "0" : std::to_string(std::max<int64_t>(source.expiry, 1));
  if (knows_expiry_) {
    target_.Send({"RESTORE", key, time, *source.payload, "REPLACE", "ABSTTL"});
  } else {
    target_.Send({"RESTORE", key, time, *source.payload, "REPLACE"});
  }
}

bool KeyCopier::EndsSoon(const Reading& source) const {
  const int64_t left_ms = knows_expiry_ ? source.expiry - SystemClock()->WallMs() : source.expiry;
  return source.expiry >= 0 && left_ms < kSoonMs;
}

bool KeyCopier::AreSame(const Reading& source, const Reading& target) const {
  if (!target.payload.has_value()) return false;
  const bool is_same_time = knows_expiry_ || source.expiry < 0 || target.expiry < 0
                                ? source.expiry == target.expiry
                                : std::abs(source.expiry - target.expiry) <= kSameTimeMs;
  if (!is_same_time || source.payload == target.payload) return is_same_time;
  data::DumpedValue there;
  data::DumpedValue here;
  return data::DecodeDump(*source.payload, &there).ok() &&
         data::DecodeDump(*target.payload, &here).ok() &&
         data::DigestOf(there) == data::DigestOf(here);
}

Status KeyCopier::Confirm(size_t count) {
  for (; count > 0; --count) {
    const Result<resp::Reply> reply = target_.Receive();
    RETURN_IF_ERROR(reply.status());
    const KeyPlace place = std::move(writing_.front());
    writing_.pop_front();
    const std::string& error = reply.value().string;
    if (!reply.value().is_error()) {
      ++written_;
    } else if (MayRepeat(error)) {
      changed_.insert(place);
    } else if (error.starts_with("ERR ")) {
      left_out_[place] = error.substr(4);
      changed_.erase(place);
    } else {
      return CheckAnswer(target_, reply);
    }
  }
  return Status::Ok();
}

}  // namespace holdfast::server
