// Effects: the physical changes of an entry. The leader's commands emit them, and one function,
// Keyspace::Apply, applies them to memory wherever they come from
// (docs/design.md#only-effects-change-state).
//
// Payload format: format(1), then effects back to back:
//   put        'P' length record-key length record-value
//   delete     'D' length record-key revision(varint)
//   patch      'W' length record-key length meta offset(varint) new-size(varint) length bytes
//   meta       'M' length record-key length meta
//   databases  'B' length map revision(varint)
//   elements   'C' length record-key length meta length head length changes (objects/collection.h)
//   remove     'R' length record-key revision(varint) generation(varint)
//              'r' the same: of a collection with elements that expire (not known to 0.1.0)
//   copy       'X' length record-key length meta length head length record-key of the source
//              generation of the source(varint) moves(byte)
//   author     'A' node(varint) client(varint)
//   change     'h' history(varint) flags(byte) ms(varint) previous(varint), then a put or a delete
//              of a key in a history (not known to 0.2.0); flags: 1 = has_past, 2 = has_expired
//   part       'T' count(varint), then as often: partition(varint) * 2 + joined(0 or 1),
//              term(varint) index(varint)
//   note       'N' origin(u64 LE) number(varint) kind(byte) length replies, each with a length
//              'n' the same: its origin will ask for it (neither is known to 0.4.0)
// A patch rewrites a part of a value (the rest is kept, zero bytes where it grows) and a meta
// effect keeps the whole value: APPEND or EXPIRE on a large value log a few bytes. An elements
// effect creates the collection when there is none, and changes some of its elements; a remove
// effect deletes a collection, whose elements are records of its generation (its created revision).
// A copy effect makes a collection of all that another one has, however much that is: the store
// copies the elements, and memory has them only when they are wanted, or takes them from the source
// (`moves`), which a remove effect behind it deletes. An author isn't an effect: it names the
// client that made the effects behind it, up to the next author.
//
// A part isn't an effect, either: it begins what a transaction over several partitions does here,
// and names the entries that have to be kept for that to be final, and for all that follows it
// (txn/resolver.h). A payload with parts has format 2, which 0.1.0 can't read.
//
// Nor is a note: it tells another node what became of a request that it has forwarded, and changes
// no state. Each names its origin in full, so that a payload can be cut between any two records.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/shared_bytes.h"
#include "base/status.h"
#include "data/store/record.h"

namespace holdfast::data {

enum class EffectKind : char {
  kPut = 'P',
  kDelete = 'D',
  kPatch = 'W',
  kMeta = 'M',
  kDatabases = 'B',
  kElements = 'C',
  kRemove = 'R',
  kCopy = 'X',
};

// The client that made an effect, named only if it doesn't want to hear of its own changes
// (engine/notify/tracking.h): a number of the node's process, and the client's id in it. Both 0:
// any other client.
struct Author {
  uint64_t node = 0;
  uint64_t client = 0;
  bool operator==(const Author&) const = default;
};

// What a put or a delete is to the history of its key (data/history/history.h).
struct OfHistory {
  uint32_t id = 0;  // 0: the key is in none
  bool has_past = false;
  bool has_expired = false;  // a delete: no client has asked for it
  int64_t ms = 0;            // the leader's time, since 1970
  uint64_t previous = 0;     // the key's revision until then; 0: the history hadn't got it
};

class Collection;

// A value of at least this size isn't copied out of the payload that brings it.
inline constexpr size_t kSharedFrom = size_t{1} << 20;

struct Effect {
  EffectKind kind = EffectKind::kPut;
  uint16_t slot = 0;
  uint32_t database = 0;  // physical
  std::string_view key;
  Meta meta;  // for delete and databases only `revision`, for remove also `created` is used
  // put: the whole value; patch: the bytes written; databases: the map; elements, copy: the head
  std::string_view value;
  std::string_view changes;   // elements: see ElementChanges
  uint64_t offset = 0;        // patch
  uint64_t new_size = 0;      // patch
  std::string_view source;    // copy: the source's record key
  uint64_t generation = 0;    // copy: the source's
  bool moves = false;         // copy: the source gives its elements away
  bool has_expiries = false;  // remove: some of its elements expire
  OfHistory history;
  // Not part of the payload:
  uint64_t hash = 0;           // the key's, for the table
  bool keep_revision = false;  // the leader gives it no revision of its own (EXTEND)
  // elements of a missing key: if set and not empty, the collection as `changes` make it, which is
  // taken.
  std::unique_ptr<Collection>* made = nullptr;
  // put: the payload in which `value` lies, if somebody may hold that.
  const SharedBytes* holder = nullptr;
  // Set by ForEachEffect only: the bytes of the record's key, and of a put's whole record value.
  std::string_view record_key;
  std::string_view record;
  Author author;
};

// What a note says of an attempt (request/named_attempt.h). The values are stored; never change
// them.
enum class NoteKind : char {
  kReplies = 'R',  // it has run, and these are the replies to its commands
  kDigest = 'D',   // it has only read, and its replies aren't in the log. Only 0.5.0 writes it
  kApplied = 'A',  // it was applied, and its replies aren't in the log
  // These two concern all attempts of the origin up to that one, unless they have an earlier note.
  kInMemory = 'M',  // they may have changed keys in memory, which outlast this term
  kRecalled = 'C',  // they will never run
  // Of no attempt: its replies are what a request publishes, and its number is the leader's time of
  // day in ms (partition/reply/logged_messages.h). Not known to 0.5.0.
  kMessages = 'P',
};

struct Note {
  uint64_t origin = 0;
  uint64_t number = 0;
  NoteKind kind = NoteKind::kReplies;
  bool is_asked_for = false;  // its origin has no copy of the log
  // Set only in a note that was read: its replies (see RepliesOf), and all its bytes.
  std::string_view replies = {};
  std::string_view record = {};
};

// Starts a payload; AppendEffect adds to it.
void AppendPayloadHeader(std::string* payload);
void AppendEffect(std::string* payload, const Effect& effect);
// All of a put but its value, which ends it.
void AppendPutHead(std::string* payload, const Effect& effect);
// Names the author of the effects that follow, of which there must be at least one.
void AppendAuthor(std::string* payload, const Author& author);
// Appends the effect, after the header and its author if these are needed. `last`: the author of
// the payload's last effect.
void AppendWithAuthor(std::string* payload, const Effect& effect, Author* last);
void AppendNote(std::string* payload, const Note& note, std::span<const std::string> replies);
// REQUIRES: `record` is what AppendNote has written.
Note NoteIn(std::string_view record);
// REQUIRES: these are the Note::replies of a note that was read from a payload.
std::vector<std::string> RepliesOf(std::string_view replies);

// Calls `visit` for each effect, in order, until it fails. The views point into `payload`.
Status ForEachEffect(std::string_view payload, const std::function<Status(const Effect&)>& visit);
// The same, and `see_note` hears of each note in its turn.
using SeeNote = absl::FunctionRef<void(const Note&)>;
Status ForEachEffect(std::string_view payload, const std::function<Status(const Effect&)>& visit,
                     SeeNote see_note);
// The largest revision of any effect in a payload.
Result<uint64_t> RevisionOf(std::string_view payload);

// An entry of a partition's log. No two entries share partition, term and index.
struct Place {
  uint32_t partition = 0;
  uint64_t term = 0;
  uint64_t index = 0;
  // Among the needs of a transaction: it has a part in this entry, and doesn't just stand on it.
  bool joined = false;
  bool operator==(const Place&) const = default;
};

// What a transaction needs to be final: the same for all its parts.
struct Needs {
  explicit Needs(std::vector<Place> all);
  const std::vector<Place> places;
  const std::string bytes;  // as payloads have it
};
// Puts a part into a payload, whose header is at `begin`, at `place`: between two effects, or at
// the end.
void InsertPart(std::string* payload, size_t begin, size_t place, const Needs& needs);
// Whether the payload of an entry has parts. One comparison.
inline bool HasParts(std::string_view payload) { return !payload.empty() && payload[0] == 2; }
// Calls `visit` for each part, in order, until it fails. The payload's first `offset` bytes are
// what is in front of the part, and a payload themselves.
Status ForEachPart(
    std::string_view payload,
    const std::function<Status(size_t offset, const std::vector<Place>& needs)>& visit);

}  // namespace holdfast::data
