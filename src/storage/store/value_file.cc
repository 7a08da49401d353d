#include "storage/store/value_file.h"

#include <fmt/format.h>
#include <snappy.h>

#include <algorithm>
#include <span>

#include "base/bytes.h"
#include "base/check.h"
#include "base/fields.h"
#include "base/hash.h"
#include "base/numbers.h"
#include "base/rng.h"

namespace holdfast::storage {
namespace {

constexpr char kValueFormat = 6;
constexpr size_t kValueMarkBytes = 1 + sizeof(uint64_t);
constexpr size_t kValueHeaderBytes = sizeof(uint64_t) + 2 * sizeof(uint32_t);

uint32_t ValueChecksum(std::string_view bytes, uint64_t seed = 0) {
  return static_cast<uint32_t>(Hash64(bytes, seed));
}

Status DamagedAt(uint64_t offset) {
  return Status::Corruption(fmt::format("it is damaged at offset {}", offset));
}

Status AppendFromFile(const RandomAccessFile& file, uint64_t offset, size_t bytes,
                      std::string* out) {
  const size_t begin = out->size();
  Status status;
  out->resize_and_overwrite(begin + bytes, [&](char* place, size_t) {
    const Result<size_t> got = file.Read(offset, bytes, place + begin);
    status = got.status();
    return begin + (got.ok() ? got.value() : 0);
  });
  RETURN_IF_ERROR(status);
  return out->size() == begin + bytes ? Status::Ok() : Status::Corruption("it has lost its end");
}

}  // namespace

// ---- Names

std::string NewValueMark() {
  std::string mark(1, kValueFormat);
  AppendFixed64(&mark, RandomSeed());
  return mark;
}

bool IsValueMark(std::string_view bytes) {
  return bytes.size() == kValueMarkBytes && bytes.front() == kValueFormat;
}

std::string EncodeStub(std::string_view mark, const ValueStub& stub) {
  constexpr size_t kUsualPlaceBytes = 20;
  std::string bytes;
  bytes.reserve(mark.size() + kUsualPlaceBytes + stub.head.size());
  bytes.append(mark);
  AppendFields(&bytes, stub.place);
  bytes.append(stub.head);
  return bytes;
}

Result<ValueStub> DecodeStub(std::string_view value) {
  ByteReader in(value.substr(kValueMarkBytes));
  ValueStub stub;
  if (!ReadFields(&in, &stub.place)) return Status::Corruption("the place of a value is damaged");
  stub.head = in.rest();
  return stub;
}

std::string ValueFileKey(uint64_t number) {
  std::string key(kValueRecords);
  AppendFixed64BE(&key, number);
  return key;
}

std::string ValueFileName(uint64_t number) {
  return fmt::format("{:06}{}", number, kValueFileSuffix);
}

std::optional<uint64_t> NumberOfValueFile(std::string_view name) {
  if (!name.ends_with(kValueFileSuffix)) return std::nullopt;
  name.remove_suffix(kValueFileSuffix.size());
  while (name.starts_with('0')) name.remove_prefix(1);
  uint64_t number = 0;
  return ParseUint64(name, &number) ? std::optional(number) : std::nullopt;
}

// ---- Reading

Status ReadStoredBody(const RandomAccessFile& file, const ValuePlace& place, std::string* out) {
  const size_t begin = out->size();
  RETURN_IF_ERROR(AppendFromFile(file, place.offset, place.bytes, out));
  const bool is_sound = ValueChecksum(std::string_view(*out).substr(begin)) == place.checksum;
  return is_sound ? Status::Ok() : DamagedAt(place.offset);
}

Status ReadBody(const RandomAccessFile& file, const ValuePlace& place, std::string* out) {
  if (!place.is_compressed) return ReadStoredBody(file, place, out);
  std::string stored;
  RETURN_IF_ERROR(ReadStoredBody(file, place, &stored));
  size_t bytes = 0;
  bool is_sound = snappy::GetUncompressedLength(stored.data(), stored.size(), &bytes);
  const size_t begin = out->size();
  out->resize_and_overwrite(begin + bytes, [&](char* all, size_t) {
    is_sound = is_sound && snappy::RawUncompress(stored.data(), stored.size(), all + begin);
    return is_sound ? begin + bytes : begin;
  });
  return is_sound ? Status::Ok() : DamagedAt(place.offset);
}

Status ForEachBody(const RandomAccessFile& file, uint64_t bytes,
                   absl::FunctionRef<Status(std::string_view, const ValuePlace&)> visit) {
  for (uint64_t begin = 0; begin < bytes;) {
    std::string header;
    RETURN_IF_ERROR(AppendFromFile(file, begin, kValueHeaderBytes, &header));
    const uint64_t body_bytes = LoadFixed64(header.data());
    const uint32_t index_bytes = LoadFixed32(header.data() + sizeof(uint64_t));
    const uint32_t checksum = LoadFixed32(header.data() + sizeof(uint64_t) + sizeof(uint32_t));
    ValuePlace place{.offset = begin + kValueHeaderBytes};
    const uint64_t index_at = place.offset + body_bytes;
    if (body_bytes > bytes || index_at + index_bytes > bytes) return DamagedAt(begin);
    std::string index;
    RETURN_IF_ERROR(AppendFromFile(file, index_at, index_bytes, &index));
    if (ValueChecksum(index, body_bytes) != checksum) return DamagedAt(index_at);
    for (ByteReader in(index); !in.empty(); place.offset += place.bytes) {
      std::string_view key;
      const bool is_whole = in.ReadLengthPrefixed(&key) && ReadFields(&in, &place.bytes) &&
                            ReadFields(&in, &place.checksum);
      if (!is_whole) return DamagedAt(index_at);
      RETURN_IF_ERROR(visit(key, place));
    }
    begin = index_at + index_bytes;
  }
  return Status::Ok();
}

// ---- Writing

ValueSegment::ValueSegment(uint64_t file, uint64_t offset, bool compresses)
    : file_(file),
      begin_(offset),
      end_(offset + kValueHeaderBytes),
      untried_bytes_(compresses ? 0 : UINT64_MAX) {}

ValuePlace ValueSegment::Add(std::string_view key, std::string_view body) {
  constexpr size_t kWorthFactor = 3;
  constexpr size_t kUntriedBodies = 64;
  if (untried_bytes_ >= body.size()) {
    untried_bytes_ -= body.size();
  } else {
    std::string small;
    snappy::Compress(body.data(), body.size(), &small);
    if (small.size() * kWorthFactor <= body.size()) {
      const std::string& kept = compressed_.emplace_back(std::string_view(small));
      return AddStored(key, kept, {.checksum = ValueChecksum(kept), .is_compressed = true});
    }
    untried_bytes_ = kUntriedBodies * body.size();
  }
  return AddStored(key, body, {.checksum = ValueChecksum(body)});
}

ValuePlace ValueSegment::AddStored(std::string_view key, std::string_view stored, ValuePlace from) {
  from.file = file_;
  from.offset = std::exchange(end_, end_ + stored.size());
  from.bytes = stored.size();
  bodies_.push_back(stored);
  AppendLengthPrefixed(&index_, key);
  AppendFields(&index_, from.bytes);
  AppendFields(&index_, from.checksum);
  return from;
}

Result<uint64_t> ValueSegment::Write(WritableFile* file) {
  // The syncs of the write-ahead log wait behind each step.
  constexpr size_t kStepBytes = size_t{2} << 20;
  CHECK(index_.size() <= UINT32_MAX);
  const uint64_t body_bytes = end_ - begin_ - kValueHeaderBytes;
  std::string header;
  AppendFixed64(&header, body_bytes);
  AppendFixed32(&header, static_cast<uint32_t>(index_.size()));
  AppendFixed32(&header, ValueChecksum(index_, body_bytes));
  uint64_t offset = begin_;
  std::vector<std::string_view> step = {header};
  size_t step_bytes = header.size();
  const auto write_step = [&] {
    RETURN_IF_ERROR(file->WriteAt(offset, step));
    offset += std::exchange(step_bytes, 0);
    step.clear();
    return file->Sync();
  };
  bodies_.push_back(index_);
  for (std::string_view rest : bodies_) {
    while (!rest.empty()) {
      if (step_bytes == kStepBytes) RETURN_IF_ERROR(write_step());
      step.push_back(rest.substr(0, kStepBytes - step_bytes));
      step_bytes += step.back().size();
      rest.remove_prefix(step.back().size());
    }
  }
  RETURN_IF_ERROR(write_step());
  return offset;
}

}  // namespace holdfast::storage
