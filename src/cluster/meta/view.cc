#include "cluster/meta/view.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/numbers.h"
#include "cluster/standby/roles.h"

namespace holdfast::cluster {
namespace {

constexpr std::string_view kFormat = "1";
constexpr std::string_view kFormatWithReady = "2";
constexpr std::string_view kFormatWithTlsPort = "2";
constexpr std::string_view kFormatWithEtcd = "3";
constexpr std::string_view kFormatWithTerm = "3";
constexpr std::string_view kNone = "-";
constexpr std::string_view kNodePrefix = "node/";
constexpr std::string_view kFormerPrefix = "former/";
constexpr std::string_view kPartitionPrefix = "partition/";
constexpr std::array<std::string_view, 4> kStates = {"joining", "member", "leaving", "removed"};

// Splits into exactly N words.
template <size_t N>
bool Split(std::string_view text, std::array<std::string_view, N>* words) {
  for (size_t i = 0; i < N; ++i) {
    const size_t end = i + 1 == N ? text.size() : text.find(' ');
    if (end == std::string_view::npos || end == 0) return false;
    (*words)[i] = text.substr(0, end);
    text.remove_prefix(i + 1 == N ? end : end + 1);
  }
  return (*words)[N - 1].find(' ') == std::string_view::npos;
}

std::string_view TakeLastWord(std::string_view* text) {
  const size_t blank = text->rfind(' ');
  if (blank == std::string_view::npos) return {};
  return std::exchange(*text, text->substr(0, blank)).substr(blank + 1);
}

std::string_view FormatOf(const NodeRecord& record) {
  if (!record.etcd_url.empty()) return kFormatWithEtcd;
  return record.tls_port == 0 ? kFormat : kFormatWithTlsPort;
}

Status Damaged(std::string_view what) {
  return Status::Corruption("a " + std::string(what) + " record of the cluster is damaged");
}

std::string_view FormatOf(const PartitionRecord& record) {
  if (record.term != 0) return kFormatWithTerm;
  return record.ready.empty() ? kFormat : kFormatWithReady;
}

}  // namespace

std::string_view NameOf(NodeState state) { return kStates[static_cast<size_t>(state)]; }

bool Contains(const std::vector<raft::NodeId>& ids, raft::NodeId id) {
  return std::find(ids.begin(), ids.end(), id) != ids.end();
}

std::string FormatId(raft::NodeId id) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string text(16, '0');
  for (size_t i = 16; i-- > 0; id >>= 4) text[i] = kDigits[id & 15];
  return text;
}

std::string FormatIds(const std::vector<raft::NodeId>& ids) {
  if (ids.empty()) return std::string(kNone);
  std::string text;
  for (const raft::NodeId id : ids) {
    if (!text.empty()) text += ',';
    text += FormatId(id);
  }
  return text;
}

bool ParseId(std::string_view text, raft::NodeId* id) {
  if (text.size() != 16) return false;
  *id = 0;
  for (const char c : text) {
    const bool digit = c >= '0' && c <= '9';
    if (!digit && (c < 'a' || c > 'f')) return false;
    *id = *id << 4 | static_cast<uint64_t>(digit ? c - '0' : c - 'a' + 10);
  }
  return *id != raft::kNoNode;
}

bool ParseIds(std::string_view text, std::vector<raft::NodeId>* ids) {
  ids->clear();
  if (text == kNone) return true;
  while (true) {
    const size_t comma = text.find(',');
    raft::NodeId id;
    if (!ParseId(text.substr(0, comma), &id)) return false;
    ids->push_back(id);
    if (comma == std::string_view::npos) return true;
    text.remove_prefix(comma + 1);
  }
}

std::string NodeKey(raft::NodeId id) { return std::string(kNodePrefix) + FormatId(id); }

std::string FormerKey(uint64_t cluster_id) {
  return std::string(kFormerPrefix) + FormatId(cluster_id);
}

std::string PartitionKey(uint32_t partition) {
  return std::string(kPartitionPrefix) + std::to_string(partition);
}

bool ParseNodeKey(std::string_view key, raft::NodeId* id) {
  return key.starts_with(kNodePrefix) && ParseId(key.substr(kNodePrefix.size()), id);
}

bool IsPartitionKey(std::string_view key) { return key.starts_with(kPartitionPrefix); }

std::string EncodeNode(const NodeRecord& record) {
  std::string value(FormatOf(record));
  value += ' ';
  value += NameOf(record.state);
  value += ' ';
  value += record.cluster_address;
  value += ' ';
  value += record.client_address.empty() ? kNone : std::string_view(record.client_address);
  if (FormatOf(record) != kFormat) value += ' ' + std::to_string(record.tls_port);
  if (!record.etcd_url.empty()) value += ' ' + record.etcd_url;
  return value;
}

std::string EncodePartition(const PartitionRecord& record) {
  std::string value = std::string(FormatOf(record)) + ' ' + std::to_string(record.epoch) + ' ' +
                      FormatIds(record.voters) + ' ' + FormatIds(record.learners);
  if (record.term != 0 || !record.ready.empty()) value += ' ' + FormatIds(record.ready);
  if (record.term != 0) value += ' ' + std::to_string(record.term);
  return value;
}

std::string EncodeVersion(uint16_t version) {
  return std::string(kFormat) + ' ' + std::to_string(version);
}

Status DecodeNode(std::string_view value, NodeRecord* record) {
  std::array<std::string_view, 4> words;
  const bool has_url = value.starts_with(kFormatWithEtcd);
  record->etcd_url = has_url ? TakeLastWord(&value) : std::string_view();
  uint64_t port = 0;
  if ((has_url || value.starts_with(kFormatWithTlsPort)) &&
      (!ParseUint64(TakeLastWord(&value), &port) || (port == 0 && !has_url) || port > UINT16_MAX)) {
    return Damaged("node");
  }
  record->tls_port = static_cast<uint16_t>(port);
  if (!Split(value, &words)) return Damaged("node");
  if (words[0] != FormatOf(*record)) {
    return Status::Unsupported("a node record of a newer format");
  }
  for (size_t i = 0; i < kStates.size(); ++i) {
    if (words[1] != kStates[i]) continue;
    record->state = static_cast<NodeState>(i);
    record->cluster_address = words[2];
    record->client_address = words[3] == kNone ? std::string_view() : words[3];
    return Status::Ok();
  }
  return Damaged("node");
}

Status DecodePartition(std::string_view value, PartitionRecord* record) {
  record->term = 0;
  std::array<std::string_view, 4> words;
  record->ready.clear();
  if (value.starts_with(kFormatWithReady)) {
    const size_t last = value.rfind(' ');
    if (last == std::string_view::npos || !ParseIds(value.substr(last + 1), &record->ready) ||
        record->ready.empty()) {
      return Damaged("partition");
    }
    value = value.substr(0, last);
  }
  if (value.starts_with(kFormatWithTerm) &&
      (!ParseUint64(TakeLastWord(&value), &record->term) || record->term == 0 ||
       !ParseIds(TakeLastWord(&value), &record->ready))) {
    return Damaged("partition");
  }
  if (!Split(value, &words)) return Damaged("partition");
  if (words[0] != FormatOf(*record)) {
    return Status::Unsupported("a partition record of a newer format");
  }
  if (!ParseUint64(words[1], &record->epoch) || !ParseIds(words[2], &record->voters) ||
      !ParseIds(words[3], &record->learners)) {
    return Damaged("partition");
  }
  return Status::Ok();
}

Status DecodeVersion(std::string_view value, uint16_t* version) {
  std::array<std::string_view, 2> words;
  uint64_t number;
  if (!Split(value, &words) || words[0] != kFormat || !ParseUint64(words[1], &number) ||
      number == 0 || number > UINT16_MAX) {
    return Damaged("version");
  }
  *version = static_cast<uint16_t>(number);
  return Status::Ok();
}

const NodeRecord* View::Find(raft::NodeId id) const {
  const auto it = nodes.find(id);
  return it == nodes.end() ? nullptr : &it->second;
}

bool PartitionRecord::Has(raft::NodeId id) const {
  return Contains(voters, id) || Contains(learners, id);
}

const PartitionRecord& View::RecordOf(uint32_t partition) const {
  static const PartitionRecord nothing;
  const auto it = partitions.find(partition);
  return it == partitions.end() ? nothing : it->second;
}

size_t View::members() const {
  return static_cast<size_t>(std::count_if(nodes.begin(), nodes.end(), [](const auto& node) {
    return node.second.state == NodeState::kMember;
  }));
}

bool View::HasAllData(raft::NodeId id, const engine::SlotMap& map) const {
  for (const engine::SlotMap::Row& row : map.groups()) {
    const auto it = partitions.find(row.id);
    if (it == partitions.end()) return false;
    if (!Contains(it->second.voters, id) && !Contains(it->second.ready, id)) return false;
  }
  return true;
}

uint64_t UnappliedRevision(engine::Partition& meta, std::string_view prefix) {
  const raft::Group& group = meta.replica()->group();
  uint64_t revision = 0;
  for (uint64_t i = group.applied_index() + 1; i <= group.last_index(); ++i) {
    const raft::Entry& entry = group.EntryAt(i);
    if (entry.kind != raft::EntryKind::kData) continue;
    const Status status = ForEachMetaChange(*entry.payload, [&](const MetaChange& change) {
      if (change.key.starts_with(prefix)) revision = std::max(revision, change.revision);
      return Status::Ok();
    });
    if (!status.ok()) Fatal(status.message());
  }
  return revision;
}

Status ViewBuilder::Put(std::string_view key, std::string_view value) {
  if (key.starts_with(kNodePrefix)) {
    raft::NodeId id;
    if (!ParseNodeKey(key, &id)) return Damaged("node");
    return DecodeNode(value, &view_.nodes[id]);
  }
  if (IsPartitionKey(key)) {
    uint64_t number;
    if (!ParseUint64(key.substr(kPartitionPrefix.size()), &number)) return Damaged("partition");
    return DecodePartition(value, &view_.partitions[static_cast<uint32_t>(number)]);
  }
  if (IsPlaceKey(key)) return view_.plans.Take(key, value);
  if (uint64_t id; key.starts_with(kFormerPrefix) && ParseId(key.substr(kFormerPrefix.size()), &id))
    view_.former_clusters.push_back(id);
  if (key == kRehearsalKey) view_.is_rehearsal = value == "1";
  if (key == kVersionKey) return DecodeVersion(value, &view_.stored_version);
  TakeRole(key, value, &view_.plans.roles);
  return Status::Ok();  // of a later version
}

void ViewBuilder::Erase(std::string_view key) {
  raft::NodeId id;
  if (ParseNodeKey(key, &id)) view_.nodes.erase(id);
  if (uint64_t number;
      IsPartitionKey(key) && ParseUint64(key.substr(kPartitionPrefix.size()), &number)) {
    view_.partitions.erase(static_cast<uint32_t>(number));
  }
  if (IsPlaceKey(key)) (void)view_.plans.Take(key, {});
  TakeRole(key, {}, &view_.plans.roles);
}

Status ViewBuilder::Take(const MetaChange& change) {
  if (!change.is_deleted) return Put(change.key, change.value);
  Erase(change.key);
  return Status::Ok();
}

Status ViewBuilder::Reset(const data::Keyspace& keyspace) {
  view_ = View();
  return ForEachMetaRecord(keyspace, [this](const MetaChange& record) { return Take(record); });
}

Status ViewBuilder::Apply(std::string_view payload) {
  return ForEachMetaChange(payload, [this](const MetaChange& change) { return Take(change); });
}

}  // namespace holdfast::cluster
