// The requests of one client that ran at once in a cluster, until their replies have left. Such a
// request has no Operation. If its partition steps down, it gets one from here, and runs again if
// the log lacks it (partition/reply/former_term.h). It also gets one if a distributed transaction
// has to wait for it.
//
// That is rare, so keeping a command only appends it to one buffer.
//
// Loop thread of the client's core only.
#pragma once

#include <absl/functional/any_invocable.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <vector>

#include "engine/route/operation.h"
#include "partition/reply/gate.h"
#include "request/command.h"
#include "request/once.h"

namespace holdfast::engine {

class Client;

class KeptRequests {
 public:
  // Where a request's reply waits in the ReplyQueue.
  struct Place {
    uint64_t slot = 0;  // 0: it doesn't wait
    // Of a reply that waits there for a gate: its end among those of the slot, and its point.
    size_t end = 0;
    LogPoint point = {};
  };
  // What an operation needs of a command besides its arguments.
  struct Setting {
    uint32_t partition = 0;
    bool is_multi_partition = false;
    uint8_t protocol = 2;
  };
  // Makes the description of a request that is kept in some other form, without its slot.
  using Describer = absl::AnyInvocable<Operation::Description(const Client&)>;

  // `once` may be null. REQUIRES: the slots don't fall.
  void Keep(const Place& place, const Request& request, Setting setting, const Once* once);
  // `bytes`: what `describe` holds.
  void Keep(const Place& place, Describer describe, size_t bytes);
  // The requests in front of this slot can't run again, since a later one may have passed them.
  void Overtake(uint64_t slot) { overtaken_before_ = std::max(overtaken_before_, slot); }
  // The replies in front of this slot have left.
  void DropBefore(uint64_t slot);
  void Clear() {
    if (end_ != 0) Reset();
  }

  struct Kept {
    Place place;
    std::optional<Operation::Description> description;  // nullopt: it is overtaken
  };
  std::vector<Kept> TakeAll(const Client& client);

  bool empty() const { return begin_ == end_; }
  size_t bytes() const { return end_ - begin_ + described_bytes_; }

 private:
  // A record: this, a Once if it has one, and for each argument a u32 length and the bytes.
  struct Head {
    Place place;
    size_t size = 0;                   // of the record
    const Command* command = nullptr;  // null: the first of `described_` makes it
    uint32_t arguments = 0;
    uint32_t db = 0;
    Setting setting = {};
    bool has_once = false;
  };
  struct Described {
    Describer describe;
    size_t bytes = 0;
  };

  // Adds a record with this head, and returns where the rest of it goes.
  char* Add(const Head& head);
  void Grow(size_t more);
  Head FirstHead() const;
  Operation::Description DescribeFirst(const Client& client, const Head& head);
  void DropFirst(const Head& head);
  void Reset();

  std::unique_ptr<char[]> buffer_;
  size_t capacity_ = 0;
  size_t begin_ = 0;
  size_t end_ = 0;
  std::list<Described> described_;
  size_t described_bytes_ = 0;
  uint64_t overtaken_before_ = 0;
};

// Makes operations of the client's kept requests whose replies still wait; see
// RouteHost::AdoptGated. The client is held until all are answered. Returns whether there are any.
// `has_later`: a later request may be under way that has no place for its reply yet.
bool AdoptKeptRequests(Client* client, bool has_later);

}  // namespace holdfast::engine
