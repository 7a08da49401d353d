// The requests of one client that ran at once in a cluster, until their replies have left. Such a
// request has no Operation. If its partition steps down, it gets one from here, and runs again if
// the log lacks it (partition/reply/former_term.h). It also gets one if a request that leaves the
// node has to wait for it.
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
#include <new>
#include <optional>
#include <string_view>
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
    uint64_t slot;
    // Of a reply that waits there for a gate: its end among those of the slot, and its point.
    size_t end;
    LogPoint point;
  };
  // What an operation needs of a command besides its arguments.
  struct Setting {
    uint32_t partition = 0;
    bool is_multi_partition = false;
  };
  // Makes the description of a request that is kept in some other form, without its slot.
  using Describer = absl::AnyInvocable<Operation::Description(const Client&)>;

  // `once` may be null. REQUIRES: the slots don't fall.
  [[gnu::always_inline]] void Keep(const Place& place, const Request& request, Setting setting,
                                   const Once* once) {
    size_t size = request.args.size() * sizeof(uint32_t);
    for (const std::string_view arg : request.args) size += arg.size();
    Head* const head = Add(place, size + (once == nullptr ? 0 : sizeof(Once)));
    head->command = request.command;
    head->arguments = static_cast<uint32_t>(request.args.size());
    head->db = request.db;
    head->setting = setting;
    head->has_once = once != nullptr;
    char* to = reinterpret_cast<char*>(head + 1);
    if (once != nullptr) to = Put(to, once, sizeof(Once));
    for (const std::string_view arg : request.args) {
      const auto length = static_cast<uint32_t>(arg.size());
      to = Put(Put(to, &length, sizeof length), arg.data(), length);
    }
  }
  // `bytes`: what `describe` holds.
  void Keep(const Place& place, Describer describe, size_t bytes);
  // The replies in front of this slot have left.
  void DropBefore(uint64_t slot);
  void Clear() {
    if (end_ != 0) Reset();
  }

  struct Kept {
    Place place;
    Operation::Description description;
  };
  std::vector<Kept> TakeAll(const Client& client);

  bool empty() const { return begin_ == end_; }
  // Whether the client's next request has to wait. As operations they would take several times
  // this.
  bool full() const { return count_ >= kMostRequests || bytes() >= kMostBytes; }
  size_t bytes() const { return end_ - begin_ + described_bytes_; }

 private:
  static constexpr size_t kMostRequests = 8192;
  static constexpr size_t kMostBytes = size_t{8} << 20;

  // A record: this, a Once if it has one, and for each argument a u32 length and the bytes.
  struct Head {
    Place place;
    size_t size;             // of the record, with what aligns the next one
    const Command* command;  // null: the first of `described_` makes it, and the rest isn't set
    uint32_t arguments;
    uint32_t db;
    Setting setting;
    bool has_once;
  };
  struct Described {
    Describer describe;
    size_t bytes = 0;
  };

  static char* Put(char* to, const void* from, size_t size) {
    return std::copy_n(static_cast<const char*>(from), size, to);
  }
  // Adds a record with room for so many bytes behind its head.
  Head* Add(const Place& place, size_t more) {
    const size_t size = (sizeof(Head) + more + alignof(Head) - 1) & ~(alignof(Head) - 1);
    if (capacity_ - end_ < size) Grow(size);
    Head* const head = new (buffer_.get() + end_) Head;
    head->place = place;
    head->size = size;
    end_ += size;
    ++count_;
    return head;
  }
  void Grow(size_t more);
  const Head& first() const { return *std::launder(reinterpret_cast<Head*>(&buffer_[begin_])); }
  Operation::Description DescribeFirst(const Client& client);
  void DropFirst();
  void Reset();

  std::unique_ptr<char[]> buffer_;
  size_t capacity_ = 0;
  size_t last_capacity_ = 0;  // of a buffer that was freed; the next pipeline is likely as long
  size_t begin_ = 0;
  size_t end_ = 0;
  size_t count_ = 0;
  std::list<Described> described_;
  size_t described_bytes_ = 0;
};

// Makes operations of the client's kept requests whose replies still wait; see
// RouteHost::AdoptGated. The client is held until all are answered. Returns whether there are any.
bool AdoptKeptRequests(Client* client);

}  // namespace holdfast::engine
