#include "backup/format.h"

#include <absl/strings/escaping.h>
#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <span>

#include "base/bytes.h"
#include "base/check.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/numbers.h"

namespace holdfast::backup {
namespace {

constexpr std::string_view kTitle = "holdfast-backup ";
constexpr std::string_view kChecksum = "checksum ";
constexpr uint64_t kMostPartitions = 16384;

// Reads the manifest's lines, each a name with values behind it.
class Lines {
 public:
  explicit Lines(std::string_view text) : rest_(text) {}

  // False unless the next line begins with this word.
  [[nodiscard]] bool Begin(std::string_view name) {
    const size_t end = rest_.find('\n');
    if (end == std::string_view::npos || !rest_.starts_with(name)) return false;
    line_ = rest_.substr(0, end);
    if (Word() != name) return false;
    rest_.remove_prefix(end + 1);
    return true;
  }
  // Empty behind the line's last word.
  std::string_view Word() {
    const size_t end = std::min(line_.find(' '), line_.size());
    const std::string_view word = line_.substr(0, end);
    line_.remove_prefix(std::min(end + 1, line_.size()));
    return word;
  }
  std::string_view Rest() const { return line_; }
  [[nodiscard]] bool Number(uint64_t* number) { return ParseUint64(Word(), number); }
  [[nodiscard]] bool Hex(uint64_t* number) {
    const std::string_view word = Word();
    const char* const end = word.data() + word.size();
    const auto parsed = std::from_chars(word.data(), end, *number, 16);
    return !word.empty() && parsed.ptr == end;
  }
  // Two digits for each byte. Debian 12 and 13 have no current function of Abseil for it in common.
  [[nodiscard]] bool HexBytes(std::string* bytes) {
    std::string_view word = Word();
    for (; word.size() >= 2; word.remove_prefix(2)) {
      const char* const end = word.data() + 2;
      uint8_t byte = 0;
      if (std::from_chars(word.data(), end, byte, 16).ptr != end) return false;
      bytes->push_back(static_cast<char>(byte));
    }
    return word.empty();
  }
  // A word and a number behind it.
  [[nodiscard]] bool Named(std::string_view name, uint64_t* number) {
    return Word() == name && Number(number);
  }

 private:
  std::string_view rest_;
  std::string_view line_;
};

std::string ChecksumLine(std::string_view text) {
  return fmt::format("{}{:016x}\n", kChecksum, Hash64(text));
}

// In front of data::DatabaseMap::in_memory, unless that is 0.
constexpr std::string_view kInMemory = ";memory=";

std::string DatabasesText(const data::DatabaseMap& databases) {
  std::string text = fmt::format("{};{}", fmt::join(databases.physical, ","), databases.next);
  if (databases.in_memory != 0) text += fmt::format("{}{}", kInMemory, databases.in_memory);
  return text;
}

bool ReadDatabases(std::string_view text, data::DatabaseMap* databases) {
  if (const size_t at = text.find(kInMemory); at != std::string_view::npos) {
    uint64_t bits;
    if (!ParseUint64(text.substr(at + kInMemory.size()), &bits) ||
        bits >> data::kLogicalDatabases != 0) {
      return false;
    }
    databases->in_memory = static_cast<uint32_t>(bits);
    text = text.substr(0, at);
  }
  const auto count = static_cast<size_t>(std::ranges::count(text, ',')) + 1;
  // Releases up to 0.5.0 may list only the first databases.
  if (count != data::kDefaultDatabases && count != data::kLogicalDatabases) return false;
  databases->physical = data::DatabaseMap::Initial().physical;
  for (size_t i = 0; i <= count; ++i) {
    const bool is_last = i == count;
    const size_t end = is_last ? text.size() : text.find(i + 1 < count ? ',' : ';');
    uint64_t number;
    if (end > text.size() || !ParseUint64(text.substr(0, end), &number) || number > UINT32_MAX) {
      return false;
    }
    (is_last ? databases->next : databases->physical[i]) = static_cast<uint32_t>(number);
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return true;
}

bool ReadGroup(Lines* lines, std::string_view name, Group* group) {
  return lines->Begin(name) && lines->Named("entry", &group->applied.index) &&
         lines->Named("term", &group->applied.term) && lines->Named("revision", &group->revision) &&
         lines->Named("blocks", &group->blocks) && lines->Named("records", &group->records) &&
         lines->Named("keys", &group->keys) && lines->Word() == "databases" &&
         ReadDatabases(lines->Word(), &group->databases);
}

}  // namespace

uint64_t Manifest::keys() const {
  uint64_t sum = 0;
  for (uint32_t i = 0; i < partitions(); ++i) sum += groups[i].keys;
  return sum;
}

std::map<uint32_t, Group> Manifest::ById() const {
  const engine::Shape all = Shape();
  std::map<uint32_t, Group> by_id = {{all.founded, groups.back()}};
  for (uint32_t i = 0; i < partitions(); ++i) by_id[all.partitions[i].id] = groups[i];
  return by_id;
}

uint64_t Manifest::id() const { return Hash64(EncodeManifest(*this)); }

std::string FileOf(uint32_t group, uint32_t partitions) {
  return group == partitions ? "meta" : fmt::format("partition-{:04}", group);
}

std::string EncodeManifest(const Manifest& manifest) {
  std::string text = fmt::format(
      "{}{}\nwritten-by {}\nmoment {} {}\nnode {:016x}\ncluster {:016x}\npartitions {}\n", kTitle,
      manifest.shape.empty() ? 1 : kFormatVersion, manifest.writer, manifest.moment_ms,
      UtcTime(manifest.moment_ms), manifest.node_id, manifest.cluster_id, manifest.partitions());
  text += "nodes";
  for (const uint64_t node : manifest.nodes) text += fmt::format(" {:016x}", node);
  text += '\n';
  if (manifest.base.has_value()) {
    text += fmt::format("since {:016x} {}\n", manifest.base->id, manifest.base->path);
  }
  if (!manifest.shape.empty()) text += "shape " + absl::BytesToHexString(manifest.shape) + '\n';
  for (uint32_t i = 0; i < manifest.groups.size(); ++i) {
    const Group& group = manifest.groups[i];
    text += fmt::format(
        "{} entry {} term {} revision {} blocks {} records {} keys {} databases {}\n",
        FileOf(i, manifest.partitions()), group.applied.index, group.applied.term, group.revision,
        group.blocks, group.records, group.keys, DatabasesText(group.databases));
  }
  return text + ChecksumLine(text);
}

Result<Manifest> DecodeManifest(std::string_view text) {
  if (!text.starts_with(kTitle)) return Status::Corruption("it isn't the manifest of a backup");
  uint64_t version = 0;
  const std::string_view title = text.substr(0, text.find('\n'));
  if (ParseUint64(title.substr(kTitle.size()), &version) && version > kFormatVersion) {
    return Status::Unsupported("a newer Holdfast has written it (format " +
                               std::to_string(version) + ", this one reads up to " +
                               std::to_string(kFormatVersion) + ")");
  }
  const size_t end = text.rfind(kChecksum);
  const Status damaged = Status::Corruption("its bytes aren't those that were written");
  if (end == std::string_view::npos) return damaged;
  if (text.substr(end) != ChecksumLine(text.substr(0, end))) return damaged;
  Manifest manifest;
  Lines lines(text);
  uint64_t moment = 0;
  uint64_t partitions = 0;
  if (!lines.Begin("holdfast-backup") || !lines.Begin("written-by")) return damaged;
  manifest.writer = lines.Word();
  const bool complete = lines.Begin("moment") && lines.Number(&moment) && lines.Begin("node") &&
                        lines.Hex(&manifest.node_id) && lines.Begin("cluster") &&
                        lines.Hex(&manifest.cluster_id) && lines.Begin("partitions") &&
                        lines.Number(&partitions) && partitions > 0 &&
                        partitions <= kMostPartitions;
  if (!complete) return damaged;
  manifest.moment_ms = static_cast<int64_t>(moment);
  if (!lines.Begin("nodes")) return damaged;
  for (uint64_t node; lines.Hex(&node);) manifest.nodes.push_back(node);
  if (Manifest::Base base; lines.Begin("since")) {
    if (!lines.Hex(&base.id)) return damaged;
    base.path = lines.Rest();
    manifest.base = std::move(base);
  }
  if (lines.Begin("shape")) {
    if (!lines.HexBytes(&manifest.shape)) return damaged;
    const Result<engine::Shape> shape = engine::Shape::Decode(manifest.shape, 1);
    if (!shape.ok() || shape.value().partitions.size() != partitions) return damaged;
  }
  manifest.groups.resize(partitions + 1);
  for (uint32_t i = 0; i <= partitions; ++i) {
    const std::string name = FileOf(i, static_cast<uint32_t>(partitions));
    if (!ReadGroup(&lines, name, &manifest.groups[i])) return damaged;
  }
  return manifest;
}

Status ForEachRecord(
    std::string_view records,
    absl::FunctionRef<Status(std::string_view key, std::string_view value)> visit) {
  ByteReader in(records);
  while (!in.empty()) {
    std::string_view key;
    std::string_view value;
    if (!in.ReadLengthPrefixed(&key) || !in.ReadLengthPrefixed(&value) || key.empty()) {
      return Status::Corruption("a record is cut short");
    }
    RETURN_IF_ERROR(visit(key, value));
  }
  return Status::Ok();
}

void SealBlock(uint32_t group, uint32_t number, std::string* bytes) {
  CHECK(bytes->size() >= kBlockHead);
  std::string head;
  AppendFixed32(&head, group);
  AppendFixed32(&head, number);
  AppendFixed64(&head, bytes->size() - kBlockHead);
  bytes->replace(0, kBlockHead, head);
  AppendFixed64(bytes, Hash64(*bytes));
}

Result<uint64_t> BlockBytes(std::string_view head) {
  const uint64_t length = head.size() < kBlockHead ? UINT64_MAX : LoadFixed64(head.data() + 8);
  if (length > kMaxRecordBytes) return Status::Corruption("no block begins there");
  return kBlockHead + length + kBlockTail;
}

Status OpenBlock(std::string_view bytes, Block* block) {
  const Result<uint64_t> size = BlockBytes(bytes);
  RETURN_IF_ERROR(size.status());
  if (size.value() != bytes.size()) return Status::Corruption("a block is cut short");
  const std::string_view sealed = bytes.substr(0, bytes.size() - kBlockTail);
  if (Hash64(sealed) != LoadFixed64(sealed.data() + sealed.size())) {
    return Status::Corruption("the bytes of a block aren't those that were written");
  }
  block->group = LoadFixed32(bytes.data());
  block->number = LoadFixed32(bytes.data() + 4);
  block->records = sealed.substr(kBlockHead);
  return Status::Ok();
}

Status CountKeys(std::string_view records, uint64_t* keys) {
  return ForEachRecord(records, [keys](std::string_view key, std::string_view) {
    if (IsKey(key)) ++*keys;
    return Status::Ok();
  });
}

}  // namespace holdfast::backup
