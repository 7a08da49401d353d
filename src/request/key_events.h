// Keyspace notifications: the classes of events that clients may subscribe to
// (notify-keyspace-events), and an event on its way to them.
//
//   handler ──Notify──▶ the partition's queue ──committed──▶ PubSub, as PUBLISH would
//
// An event can say which elements of the key were changed, for those who want to know it on a
// channel of the elements (S, T, I and V).
//
// The partition's leader publishes an event to subscribers of all nodes when the entry that made it
// is committed, before the request that caused it is answered. A leader that loses its
// leadership doesn't publish what it still has, and the subscribers are closed then
// (partition/reply/logged_messages.h).
//
// What a transaction does in several partitions is told in one go, so that RENAME tells of the old
// name first. Each of them waits for that in its queue (engine/notify/pubsub.h).
//
// Plain data and pure functions: any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast::engine {

// What clients subscribe to, by the letters of notify-keyspace-events; or-ed together.
enum KeyEventClass : uint32_t {
  kEventsOfKeys = 1 << 0,     // K: messages on __keyspace@<db>__:<key>
  kEventsByName = 1 << 1,     // E: messages on __keyevent@<db>__:<event>
  kGenericEvents = 1 << 2,    // g
  kStringEvents = 1 << 3,     // $
  kListEvents = 1 << 4,       // l
  kSetEvents = 1 << 5,        // s
  kHashEvents = 1 << 6,       // h
  kSortedSetEvents = 1 << 7,  // z
  kExpiredEvents = 1 << 8,    // x
  kEvictedEvents = 1 << 9,    // e
  kStreamEvents = 1 << 10,    // t
  kKeyMissEvents = 1 << 11,   // m: a read of a missing key; not in A
  kModuleEvents = 1 << 12,    // d: of modules, such as json.set
  // Not in A:
  kNewKeyEvents = 1 << 13,       // n
  kOverwrittenEvents = 1 << 18,  // o: a key got another value as a whole
  kTypeChangedEvents = 1 << 19,  // c: and that is of another type
  // Messages that name the elements, each as <length>:<element>:
  kElementsOfKeys = 1 << 14,       // S: on __subkeyspace@<db>__:<key>
  kElementsByName = 1 << 15,       // T: on __subkeyevent@<db>__:<event>
  kEventsOfElements = 1 << 16,     // I: on __subkeyspaceitem@<db>__:<key>\n<element>
  kElementsOfKeyEvents = 1 << 17,  // V: on __subkeyspaceevent@<db>__:<event>|<key>
  kElementChannels = kElementsOfKeys | kElementsByName | kEventsOfElements | kElementsOfKeyEvents,
  // A
  kAllEvents = kGenericEvents | kStringEvents | kListEvents | kSetEvents | kHashEvents |
               kSortedSetEvents | kExpiredEvents | kEvictedEvents | kStreamEvents | kModuleEvents,
};

// Reads letters in any order. False, with nothing changed, when a letter stands for no class.
[[nodiscard]] bool ParseKeyEvents(std::string_view letters, uint32_t* classes);
// The letters in Redis's order. Unlike Redis it shows n behind A, too.
std::string FormatKeyEvents(uint32_t classes);

// Whether a configuration wants events of this class on any channel.
inline bool WantsKeyEvents(uint32_t wanted, uint32_t event_class) {
  return (wanted & event_class) != 0 &&
         (wanted & (kEventsOfKeys | kEventsByName | kElementChannels)) != 0;
}
// The same for the elements that they are about.
inline bool WantsElements(uint32_t wanted, uint32_t event_class) {
  return (wanted & event_class) != 0 && (wanted & kElementChannels) != 0;
}
// Adds <length>:<element> to a list of them.
void AppendElement(std::string* elements, std::string_view element);
// Takes the first one out of a list that isn't empty.
std::string_view TakeElement(std::string_view* elements);

struct JointKeyEvents;

struct KeyEvent {
  uint64_t entry = 0;          // it is published when this entry is committed
  uint32_t db = 0;             // as SELECT numbers them
  std::string_view name = {};  // static
  std::string key = {};
  std::string elements = {};  // see AppendElement
  // Not null: there is no key, and these are told when the partition has come here.
  std::shared_ptr<JointKeyEvents> joint = nullptr;
};

// The events of a transaction over several partitions.
struct JointKeyEvents {
  std::vector<KeyEvent> events;      // in their order
  std::vector<uint32_t> partitions;  // that wait for them; the first one's core publishes them
  // Only that core knows:
  size_t missing = 0;     // partitions that haven't published what comes before
  bool is_final = false;  // one of them says so
};

}  // namespace holdfast::engine
