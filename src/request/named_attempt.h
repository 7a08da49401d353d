// The name under which a log knows one attempt of a forwarded request, and what nodes tell each
// other of such attempts (docs/design.md#a-forwarded-write-leaves-a-note).
#pragma once

#include <cstdint>
#include <string>
#include <tuple>
#include <vector>

#include "base/shared_bytes.h"
#include "data/effect.h"

namespace holdfast::engine {

// An *origin* is the core of a request's client, in one process. A node's id and its count of
// starts wouldn't do as the name of that process, since they repeat when its directory is put back.
inline constexpr int kOriginCoreBits = 12;

// `random`: drawn once in each process. The result isn't 0.
inline uint64_t ProcessNameOf(uint64_t random) { return random >> kOriginCoreBits | 1; }
inline uint64_t OriginOf(uint64_t process_name, uint32_t core) {
  return process_name << kOriginCoreBits | core;
}
inline uint64_t ProcessOfOrigin(uint64_t origin) { return origin >> kOriginCoreBits; }
inline uint32_t CoreOfOrigin(uint64_t origin) { return origin % (1u << kOriginCoreBits); }

struct NamedAttempt {
  uint64_t origin = 0;  // 0: the attempt has no name, and the log says nothing of it
  uint64_t number = 0;  // rises with each attempt of the origin
  // The attempt runs only in this term of this partition, its *home*, whose log gets its note.
  uint64_t term = 0;
  uint32_t home = 0;
  // Its node has no copy of the home, and can only ask the leader (partition/reply/kept_notes.h).
  bool asks = false;
  // How many earlier attempts of its connection at the home had no reply when it left, and the
  // number of the last one (partition/reply/idle_replies.h).
  uint16_t unanswered = 0;
  uint64_t earlier = 0;

  bool is_set() const { return origin != 0; }
  static auto Fields(auto& self) {
    return std::tie(self.origin, self.number, self.term, self.home, self.asks, self.unanswered,
                    self.earlier);
  }
};

// What a partition tells its node's origins of the entries that have just become final.
struct LogNews {
  uint32_t partition = 0;
  std::vector<data::Note> notes;      // of this process, in the order of the log
  std::vector<SharedBytes> payloads;  // which they point into
  // No attempt of this node that names an earlier term has any further note. 0: as before.
  uint64_t open_term = 0;
  uint64_t final_term = 0;  // that of the last final entry. 0: as before
  bool has_gap = false;     // a snapshot has taken the place of entries, whose notes are lost

  bool concerns_all_cores() const { return open_term != 0 || final_term != 0 || has_gap; }
};

// From an origin to the leader of a home: none of its attempts up to `last` may run any more.
struct Recall {
  uint64_t origin = 0;
  uint32_t home = 0;
  uint64_t term = 0;       // that the last one names
  uint64_t last = 0;       // 0: it recalls nothing, and asks only for the commit index
  uint64_t asks_from = 0;  // not 0: it asks for the notes from this number on, once they are closed

  static auto Fields(auto& self) {
    return std::tie(self.origin, self.home, self.term, self.last, self.asks_from);
  }
};

// The answer to a Recall that asks.
struct NotesAnswer {
  uint64_t origin = 0;
  uint32_t home = 0;
  uint64_t commit_index = 0;
  // These attempts are closed, by their recall or else by the end of their term or group.
  uint64_t first = 0;
  uint64_t last = 0;
  bool is_recalled = false;
  std::string notes = {};  // a payload with their notes
  // It lacks those in entries up to this one, and may lack those of attempts up to `dropped`.
  uint64_t complete_after_index = 0;
  uint64_t complete_after_term = 0;
  uint64_t dropped = 0;

  static auto Fields(auto& self) {
    return std::tie(self.origin, self.home, self.commit_index, self.first, self.last,
                    self.is_recalled, self.notes, self.complete_after_index,
                    self.complete_after_term, self.dropped);
  }
};

}  // namespace holdfast::engine
