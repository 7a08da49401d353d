// The elements of a stream, which are of six kinds. This header owns their format.
//
//   kind         element                              value
//   0, entry     id(ms u64 BE, seq u64 BE)            {length field length value} …
//
//   1, group     name                                 last delivered id(16) reads(varint)
//
//   2, consumer  length group, name                   seen(varint) [active(varint)]
//
//   3, pending   length group, id(16)                 delivered(varint) deliveries(varint) consumer
//
//   4, settings                                       duration(varint) most(varint) added(varint)
//                                                     repeated(varint)
//
//   5, request   hashes of producer(16) and name(16)  id(16)
//
// An element begins with the byte of its kind, so that a group is loaded before its consumers, and
// they before what they own. `reads` is how many entries the group has read, plus one; 0 when that
// isn't known. `seen` and `delivered` are milliseconds since 1970 UTC, and so is `active`, plus
// one: when the consumer was last given an entry, 0 for never. 0.1.0 can't read it. A pending entry
// was delivered to a consumer that hasn't acknowledged it; the entry itself may be gone. One that
// XNACK has given back belongs to nobody: it has no consumer's name, and 0 as `delivered`. Then
// there is a record of the consumer with the empty name, whose `seen` is 0 if nobody is called
// that. A request is what XADD … IDMP names, with the entry that it has added; 0.2.0 can't read it,
// nor the settings that go with it.
//
//   head: entries(varint) last id(varint varint) largest deleted id(varint varint)
//         entries ever added(varint) groups(varint) consumers(varint) pending(varint)
//
// Adding an entry writes one element and the head; acknowledging one deletes one element. Any
// thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "data/objects/stream_id.h"

namespace holdfast::data {

// What the meta record says of a stream.
struct StreamHead {
  uint64_t entries = 0;
  StreamId last_id;            // the largest that an entry ever had, or that XSETID has set
  StreamId max_deleted;        // the largest of the entries that XDEL has deleted; 0-0 = none
  uint64_t entries_added = 0;  // at least `entries`, and no more than an int64_t holds
  // Over all groups.
  uint64_t groups = 0;
  uint64_t consumers = 0;
  uint64_t pending = 0;

  bool operator==(const StreamHead&) const = default;
};
std::string EncodeStreamHead(const StreamHead& head);
[[nodiscard]] bool DecodeStreamHead(std::string_view bytes, StreamHead* head);

enum class StreamKind : uint8_t {
  kEntry = 0,
  kGroup = 1,
  kConsumer = 2,
  kPending = 3,
  kSettings = 4,
  kRequest = 5
};

// An element's name, taken apart. The views point into it.
struct StreamElement {
  StreamKind kind = StreamKind::kEntry;
  StreamId id = {};                // entry, pending
  std::string_view group = {};     // group, consumer, pending
  std::string_view consumer = {};  // consumer
  std::string_view request = {};   // request: StreamRequestName
};
std::string EncodeStreamElement(const StreamElement& element);
[[nodiscard]] bool DecodeStreamElement(std::string_view bytes, StreamElement* element);

// The longest value of an entry, in bytes.
inline constexpr uint64_t kMaxStreamEntry = uint64_t{1} << 30;

// The value of an entry: fields and values in turn. False when the bytes are something else, or
// there is no field. The views point into the bytes.
void AppendStreamField(std::string* out, std::string_view field, std::string_view value);
[[nodiscard]] bool DecodeStreamFields(std::string_view bytes,
                                      std::vector<std::string_view>* fields);

struct StreamGroupValue {
  static constexpr int64_t kUnknown = -1;
  StreamId last_id;
  int64_t entries_read = kUnknown;
};
std::string EncodeStreamGroup(const StreamGroupValue& group);
[[nodiscard]] bool DecodeStreamGroup(std::string_view bytes, StreamGroupValue* group);

struct StreamConsumerValue {
  static constexpr int64_t kNever = -1;
  int64_t seen_ms = 0;
  std::optional<int64_t> active_ms = {};  // nothing: the record doesn't say
};
std::string EncodeStreamConsumer(const StreamConsumerValue& consumer);
[[nodiscard]] bool DecodeStreamConsumer(std::string_view bytes, StreamConsumerValue* consumer);

struct StreamPendingValue {
  int64_t delivered_ms = 0;
  int64_t deliveries = 0;
  std::string_view consumer;

  bool belongs_to_nobody() const { return consumer.empty() && delivered_ms == 0; }
};
std::string EncodeStreamPending(const StreamPendingValue& pending);
[[nodiscard]] bool DecodeStreamPending(std::string_view bytes, StreamPendingValue* pending);

// How requests are remembered, and how many there were.
struct StreamSettings {
  uint64_t duration_s = 100;  // for how long
  uint64_t most = 100;        // of a producer
  uint64_t added = 0;
  uint64_t repeated = 0;
};
std::string EncodeStreamSettings(const StreamSettings& settings);
[[nodiscard]] bool DecodeStreamSettings(std::string_view bytes, StreamSettings* settings);

inline constexpr size_t kStreamProducerBytes = 16;
inline constexpr size_t kStreamRequestBytes = 32;
// The hashes that stand for a producer's request.
std::string StreamRequestName(std::string_view producer, std::string_view name);

// Whether a record may be an element of a stream. Corruption when not. Doesn't check that its group
// and consumer are there: StreamObject::Head does.
Status CheckStreamElement(std::string_view element, std::string_view value);

}  // namespace holdfast::data
