#include "rdb/stream_dump.h"

#include <absl/container/flat_hash_set.h>

#include <map>
#include <utility>
#include <vector>

#include "base/numbers.h"
#include "data/store/stream_record.h"
#include "rdb/listpack.h"
#include "rdb/rdb.h"

namespace holdfast::data {
namespace {

constexpr int64_t kDeletedFlag = 1;
constexpr int64_t kSameFieldsFlag = 2;
constexpr uint64_t kUnknownReads = UINT64_MAX;

// ---- Writing

std::string RawId(StreamId id) {
  std::string raw;
  id.AppendTo(&raw);
  return raw;
}

void AppendId(std::string* out, StreamId id) {
  AppendRdbLength(out, id.ms);
  AppendRdbLength(out, id.seq);
}

// Distances wrap, as Redis's do: the sequence number may be below that of the node's first.
int64_t Distance(uint64_t from, uint64_t to) { return static_cast<int64_t>(to - from); }

// Makes nodes of entries as they come.
class NodeDumper {
 public:
  void Add(const StreamEntry& entry) {
    // Nodes get about the size that Redis gives its own.
    constexpr size_t kEntries = 100;
    constexpr size_t kBytes = 4096;
    size_t bytes = 0;
    for (const std::string_view part : entry.fields) bytes += part.size();
    if (node_.size() == kEntries || (!node_.empty() && bytes_ + bytes > kBytes)) EndNode();
    node_.push_back({entry.id, {}});
    for (const std::string_view part : entry.fields) node_.back().fields.emplace_back(part);
    bytes_ += bytes;
  }
  void Finish(std::string* out) {
    if (!node_.empty()) EndNode();
    AppendRdbLength(out, nodes_);
    out->append(dumped_);
  }

 private:
  struct Entry {
    StreamId id;
    std::vector<std::string> fields;
  };

  static bool SameNames(const Entry& a, const Entry& b) {
    if (a.fields.size() != b.fields.size()) return false;
    for (size_t i = 0; i < a.fields.size(); i += 2) {
      if (a.fields[i] != b.fields[i]) return false;
    }
    return true;
  }
  static void AddEntry(const Entry& first, const Entry& entry, ListpackWriter* pack) {
    const bool same = SameNames(first, entry);
    const auto fields = static_cast<int64_t>(entry.fields.size() / 2);
    pack->Add(same ? kSameFieldsFlag : int64_t{0});
    pack->Add(Distance(first.id.ms, entry.id.ms));
    pack->Add(Distance(first.id.seq, entry.id.seq));
    if (!same) pack->Add(fields);
    for (size_t i = 0; i < entry.fields.size(); i += 2) {
      if (!same) pack->Add(std::string_view(entry.fields[i]));
      pack->Add(std::string_view(entry.fields[i + 1]));
    }
    pack->Add(3 + (same ? fields : 1 + 2 * fields));
  }
  void EndNode() {
    const Entry& first = node_.front();
    ListpackWriter pack;
    pack.Add(static_cast<int64_t>(node_.size()));
    pack.Add(int64_t{0});
    pack.Add(static_cast<int64_t>(first.fields.size() / 2));
    for (size_t i = 0; i < first.fields.size(); i += 2) {
      pack.Add(std::string_view(first.fields[i]));
    }
    pack.Add(int64_t{0});
    for (const Entry& entry : node_) AddEntry(first, entry, &pack);
    AppendRdbString(&dumped_, RawId(first.id));
    AppendRdbString(&dumped_, pack.Finish());
    ++nodes_;
    node_.clear();
    bytes_ = 0;
  }

  std::vector<Entry> node_;
  size_t bytes_ = 0;
  uint64_t nodes_ = 0;
  std::string dumped_;
};

void AppendGroup(const std::string& name, const StreamGroup& group, std::string* out) {
  AppendRdbString(out, name);
  AppendId(out, group.last_id);
  AppendRdbLength(out, group.entries_read == StreamGroupValue::kUnknown
                           ? kUnknownReads
                           : static_cast<uint64_t>(group.entries_read));
  AppendRdbLength(out, group.pending.size());
  for (const auto& [id, pending] : group.pending) {
    id.AppendTo(out);
    AppendFixed64(out, static_cast<uint64_t>(pending.delivered_ms));
    AppendRdbLength(out, static_cast<uint64_t>(pending.deliveries));
  }
  AppendRdbLength(out, group.consumers.size());
  for (const auto& [consumer_name, consumer] : group.consumers) {
    AppendRdbString(out, consumer_name);
    AppendFixed64(out, static_cast<uint64_t>(consumer->times.seen_ms));
    // What belongs to nobody is told by its time.
    const absl::btree_set<StreamId> none;
    const auto& released = consumer_name.empty() ? group.nobody.pending : none;
    AppendRdbLength(out, consumer->pending.size() + released.size());
    for (const StreamId id : consumer->pending) id.AppendTo(out);
    for (const StreamId id : released) id.AppendTo(out);
  }
}

// ---- Reading

bool ReadId(ByteReader* in, StreamId* id) {
  return ReadRdbNumber(in, &id->ms) && ReadRdbNumber(in, &id->seq);
}

bool ReadTime(ByteReader* in, int64_t* ms) {
  uint64_t raw;
  // A consumer's record has a time plus one.
  if (!in->ReadFixed64(&raw) || raw >= INT64_MAX) return false;
  *ms = static_cast<int64_t>(raw);
  return true;
}

// The elements of a node's listpack, from the front. Copies go on from the same place.
class NodeElements {
 public:
  explicit NodeElements(std::string_view pack) : reader_(pack) {}

  uint64_t taken() const { return taken_; }
  // Whether nothing follows. Last call.
  bool AtEnd() {
    std::string_view other;
    return !reader_.Next(&other) && reader_.is_whole();
  }
  // The element stays until the next one is taken.
  bool Take(std::string_view* element) {
    ++taken_;
    return reader_.Next(element);
  }
  bool TakeInteger(int64_t* integer) {
    std::string_view element;
    return Take(&element) && ParseInt64(element, integer);
  }
  bool TakeCount(uint64_t* count) {
    int64_t integer;
    if (!TakeInteger(&integer) || integer < 0) return false;
    *count = static_cast<uint64_t>(integer);
    return true;
  }

 private:
  ListpackReader reader_;
  uint64_t taken_ = 0;
};

// Adds an element. False when there are too many.
bool PutDumpedElement(std::string_view element, std::string_view value, DumpedValue* dumped) {
  dumped->step();
  dumped->elements.Put(element, value);
  return dumped->elements.bytes().size() <= dumped->most_bytes;
}

// Also false when a stream can't have it.
bool PutCheckedElement(const StreamElement& element, std::string_view value, DumpedValue* dumped) {
  const std::string bytes = EncodeStreamElement(element);
  return CheckStreamElement(bytes, value).ok() && PutDumpedElement(bytes, value, dumped);
}

class StreamReader {
 public:
  StreamReader(ByteReader* in, DumpType type, DumpedValue* dumped)
      : in_(in), type_(type), dumped_(dumped) {}

  bool Read() {
    uint64_t nodes;
    if (!ReadRdbNumber(in_, &nodes)) return false;
    for (; nodes > 0; --nodes) {
      if (!ReadNode()) return false;
    }
    if (!ReadHead()) return false;
    uint64_t groups;
    if (!ReadRdbNumber(in_, &groups)) return false;
    for (; groups > 0; --groups) {
      if (!ReadGroup()) return false;
    }
    if (type_ >= kDumpStream86 && !ReadRequests()) return false;
    dumped_->type = ObjectType::kStream;
    dumped_->value = EncodeStreamHead(head_);
    return true;
  }

 private:
  struct ReadPending {
    int64_t delivered_ms = 0;
    int64_t deliveries = 0;
    bool has_consumer = false;
  };

  [[nodiscard]] bool Put(std::string_view element, std::string_view value) {
    return PutDumpedElement(element, value, dumped_);
  }
  bool ReadNode();
  // `names`: of the fields that most entries of the node have, `name_count` of them.
  bool ReadEntry(StreamId base, NodeElements names, uint64_t name_count, NodeElements* elements,
                 uint64_t* deleted);
  bool ReadHead();
  bool ReadGroup();
  bool ReadConsumer(std::string_view group, std::map<StreamId, ReadPending>* pending);
  bool ReadIdsOf(std::string_view group, std::string_view consumer,
                 std::map<StreamId, ReadPending>* pending);
  bool ReadUnowned(std::string_view group, std::map<StreamId, ReadPending>* pending);
  bool ReadRequests();

  ByteReader* const in_;
  const DumpType type_;
  DumpedValue* const dumped_;
  StreamHead head_;
  StreamId first_id_;
  StreamId last_entry_;
  absl::flat_hash_set<std::string> group_names_;
  absl::flat_hash_set<std::string> consumers_;  // their elements
};

bool StreamReader::ReadNode() {
  std::string raw_id;
  std::string bytes;
  if (!ReadRdbString(in_, &raw_id) || raw_id.size() != StreamId::kBytes) return false;
  if (!ReadRdbString(in_, &bytes)) return false;
  const StreamId base = StreamId::Load(raw_id.data());
  NodeElements elements(bytes);
  uint64_t entries;
  uint64_t deleted;
  uint64_t fields;
  if (!elements.TakeCount(&entries) || !elements.TakeCount(&deleted) ||
      !elements.TakeCount(&fields)) {
    return false;
  }
  const NodeElements names = elements;
  std::string_view name;
  for (uint64_t i = 0; i < fields; ++i) {
    if (!elements.Take(&name)) return false;
  }
  int64_t terminator;
  if (!elements.TakeInteger(&terminator) || terminator != 0) return false;
  uint64_t seen_deleted = 0;
  for (uint64_t i = 0; i < entries + deleted; ++i) {
    if (!ReadEntry(base, names, fields, &elements, &seen_deleted)) return false;
  }
  return elements.AtEnd() && seen_deleted == deleted;
}

bool StreamReader::ReadEntry(StreamId base, NodeElements names, uint64_t name_count,
                             NodeElements* elements, uint64_t* deleted) {
  dumped_->step();
  const uint64_t begin = elements->taken();
  int64_t flags;
  int64_t ms;
  int64_t seq;
  if (!elements->TakeInteger(&flags) || !elements->TakeInteger(&ms) ||
      !elements->TakeInteger(&seq)) {
    return false;
  }
  const bool same = (flags & kSameFieldsFlag) != 0;
  const bool is_deleted = (flags & kDeletedFlag) != 0;
  uint64_t fields = name_count;
  if (!same && !elements->TakeCount(&fields)) return false;
  std::string value;
  for (uint64_t i = 0; i < fields; ++i) {
    std::string_view text;
    if (is_deleted) {
      // Thousands of these may have the same long names, and nothing bounds them.
      if ((!same && !elements->Take(&text)) || !elements->Take(&text)) return false;
      continue;
    }
    if (!(same ? &names : elements)->Take(&text)) return false;
    const std::string name(text);
    if (!elements->Take(&text)) return false;
    AppendStreamField(&value, name, text);
  }
  const auto size = static_cast<int64_t>(elements->taken() - begin);
  int64_t told;
  if (!elements->TakeInteger(&told) || told != size) return false;
  if (is_deleted) {
    ++*deleted;
    return true;
  }
  const StreamId id{base.ms + static_cast<uint64_t>(ms), base.seq + static_cast<uint64_t>(seq)};
  // Also refuses 0-0.
  if (id <= last_entry_) return false;
  const std::string element = EncodeStreamElement({StreamKind::kEntry, id, {}, {}});
  if (!CheckStreamElement(element, value).ok()) return false;
  if (head_.entries++ == 0) first_id_ = id;
  last_entry_ = id;
  return Put(element, value);
}

bool StreamReader::ReadHead() {
  uint64_t entries;
  StreamId first;
  if (!ReadRdbNumber(in_, &entries) || entries != head_.entries || !ReadId(in_, &head_.last_id)) {
    return false;
  }
  head_.entries_added = entries;
  if (type_ != kDumpStream5 && (!ReadId(in_, &first) || !ReadId(in_, &head_.max_deleted) ||
                                !ReadRdbNumber(in_, &head_.entries_added))) {
    return false;
  }
  StreamHead checked;
  return last_entry_ <= head_.last_id && DecodeStreamHead(EncodeStreamHead(head_), &checked);
}

bool StreamReader::ReadGroup() {
  std::string name;
  StreamGroupValue group;
  if (!ReadRdbString(in_, &name) || !group_names_.insert(name).second ||
      !ReadId(in_, &group.last_id)) {
    return false;
  }
  if (type_ == kDumpStream5) {
    group.entries_read = EntriesUpTo(head_, first_id_, group.last_id);
  } else {
    uint64_t reads;
    if (!ReadRdbNumber(in_, &reads) || (reads > INT64_MAX && reads != kUnknownReads)) return false;
    group.entries_read = static_cast<int64_t>(reads);
  }
  if (!Put(EncodeStreamElement({StreamKind::kGroup, {}, name, {}}), EncodeStreamGroup(group))) {
    return false;
  }
  ++head_.groups;
  std::map<StreamId, ReadPending> pending;
  uint64_t count;
  if (!ReadRdbNumber(in_, &count)) return false;
  for (; count > 0; --count) {
    dumped_->step();
    StreamId id;
    ReadPending read;
    uint64_t deliveries;
    if (!ReadStreamId(in_, &id) || !ReadTime(in_, &read.delivered_ms) ||
        !ReadRdbNumber(in_, &deliveries) || deliveries > INT64_MAX) {
      return false;
    }
    read.deliveries = static_cast<int64_t>(deliveries);
    if (!pending.emplace(id, read).second) return false;
  }
  if (!ReadRdbNumber(in_, &count)) return false;
  for (; count > 0; --count) {
    if (!ReadConsumer(name, &pending)) return false;
  }
  if (type_ >= kDumpStream88 && !ReadUnowned(name, &pending)) return false;
  for (const auto& [id, read] : pending) {
    if (!read.has_consumer) return false;
  }
  head_.pending += pending.size();
  return true;
}

bool StreamReader::ReadConsumer(std::string_view group, std::map<StreamId, ReadPending>* pending) {
  std::string name;
  int64_t seen_ms;
  uint64_t active_ms;
  if (!ReadRdbString(in_, &name) || !ReadTime(in_, &seen_ms)) return false;
  if (type_ >= kDumpStream72 && !in_->ReadFixed64(&active_ms)) return false;
  const std::string element = EncodeStreamElement({StreamKind::kConsumer, {}, group, name});
  if (!consumers_.insert(element).second || !Put(element, EncodeStreamConsumer({seen_ms}))) {
    return false;
  }
  ++head_.consumers;
  return ReadIdsOf(group, name, pending);
}

// Those of the group's pending entries that the consumer has.
bool StreamReader::ReadIdsOf(std::string_view group, std::string_view consumer,
                             std::map<StreamId, ReadPending>* pending) {
  uint64_t count;
  if (!ReadRdbNumber(in_, &count)) return false;
  for (; count > 0; --count) {
    StreamId id;
    if (!ReadStreamId(in_, &id)) return false;
    const auto it = pending->find(id);
    if (it == pending->end() || it->second.has_consumer) return false;
    it->second.has_consumer = true;
    // Each has the group's name, and the consumer's.
    if (!Put(EncodeStreamElement({StreamKind::kPending, id, group, {}}),
             EncodeStreamPending({it->second.delivered_ms, it->second.deliveries, consumer}))) {
      return false;
    }
  }
  return true;
}

bool StreamReader::ReadUnowned(std::string_view group, std::map<StreamId, ReadPending>* pending) {
  const bool none = !in_->empty() && in_->rest()[0] == '\0';
  const std::string element = EncodeStreamElement({StreamKind::kConsumer, {}, group, {}});
  if (!none && consumers_.insert(element).second) {
    if (!Put(element, EncodeStreamConsumer({}))) return false;
    ++head_.consumers;
  }
  for (auto& [id, read] : *pending) {
    if (!read.has_consumer) read.delivered_ms = 0;
  }
  return ReadIdsOf(group, {}, pending);
}

bool StreamReader::ReadRequests() {
  const StreamSettings untouched;
  StreamSettings settings;
  uint64_t producers;
  if (!ReadRdbNumber(in_, &settings.duration_s) || !ReadRdbNumber(in_, &settings.most) ||
      !ReadRdbNumber(in_, &producers)) {
    return false;
  }
  const bool is_used = producers > 0 || settings.duration_s != untouched.duration_s ||
                       settings.most != untouched.most;
  for (; producers > 0; --producers) {
    std::string producer;
    std::string name;
    uint64_t requests;
    if (!ReadRdbString(in_, &producer) || !ReadRdbNumber(in_, &requests)) return false;
    for (; requests > 0; --requests) {
      StreamId id;
      if (!ReadRdbString(in_, &name) || !ReadId(in_, &id)) return false;
      const std::string request = StreamRequestName(producer, name);
      if (!PutCheckedElement({.kind = StreamKind::kRequest, .request = request}, RawId(id),
                             dumped_))
        return false;
    }
  }
  if (!ReadRdbNumber(in_, &settings.added) || !ReadRdbNumber(in_, &settings.repeated)) return false;
  return !is_used || PutCheckedElement({.kind = StreamKind::kSettings},
                                       EncodeStreamSettings(settings), dumped_);
}

}  // namespace

void AppendStream(const StreamObject& stream, absl::FunctionRef<void()> step, std::string* out) {
  NodeDumper nodes;
  stream.entries().Walk({}, StreamId::Max(), false, [&](const StreamEntry& entry) {
    step();
    nodes.Add(entry);
    return true;
  });
  nodes.Finish(out);
  const StreamHead& head = stream.head();
  AppendRdbLength(out, head.entries);
  AppendId(out, head.last_id);
  AppendId(out, stream.first_id());
  AppendId(out, head.max_deleted);
  AppendRdbLength(out, head.entries_added);
  AppendRdbLength(out, head.groups);
  for (const auto& [name, group] : stream.groups()) AppendGroup(name, *group, out);
}

bool ReadStream(ByteReader* in, DumpType type, DumpedValue* dumped) {
  return StreamReader(in, type, dumped).Read();
}

std::string DumpStreamRequests(const StreamRequests& requests, absl::FunctionRef<void()> step) {
  std::string out;
  AppendRdbString(&out, EncodeStreamSettings(requests.settings));
  requests.ForEach([&](std::string_view name, StreamId id) {
    step();
    out.append(name);
    id.AppendTo(&out);
  });
  return out;
}

bool ReadStreamRequests(std::string_view field, DumpedValue* dumped) {
  constexpr size_t kEach = kStreamRequestBytes + StreamId::kBytes;
  ByteReader in(field);
  std::string settings;
  if (!ReadRdbString(&in, &settings) || in.rest().size() % kEach != 0) return false;
  for (std::string_view rest = in.rest(); !rest.empty(); rest.remove_prefix(kEach)) {
    const StreamElement request{.kind = StreamKind::kRequest,
                                .request = rest.substr(0, kStreamRequestBytes)};
    if (!PutCheckedElement(request, rest.substr(kStreamRequestBytes, StreamId::kBytes), dumped))
      return false;
  }
  return PutCheckedElement({.kind = StreamKind::kSettings}, settings, dumped);
}

}  // namespace holdfast::data
