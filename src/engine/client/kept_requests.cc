#include "engine/client/kept_requests.h"

#include <cstring>
#include <span>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "engine/client/client.h"
#include "engine/client/client_request.h"
#include "engine/core.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

constexpr size_t kLeastKeptCapacity = 256;
// A larger buffer is freed when it is empty.
constexpr size_t kMostIdleKeptCapacity = size_t{16} << 10;
constexpr size_t kMostGuessedCapacity = size_t{1} << 20;

template <typename Value>
Value TakeRaw(const char** from) {
  Value value;
  std::memcpy(&value, *from, sizeof value);
  *from += sizeof value;
  return value;
}

// Has the partition deliver the replies that have waited for a gate in the client's queue, each to
// a slot of its own. `shared`: the requests of one slot. False: they don't wait there.
bool SplitReplies(Client* client, std::span<KeptRequests::Kept> shared) {
  const auto has_point = [](const KeptRequests::Kept& one) { return one.place.point.is_set(); };
  if (!std::ranges::all_of(shared, has_point)) return false;
  const std::optional<ReplyQueue::Gated> gated =
      client->replies.Split(shared.front().place.slot, shared.size());
  if (!gated.has_value()) return false;
  size_t begin = 0;
  for (size_t i = 0; i < shared.size(); ++i) {
    KeptRequests::Place& place = shared[i].place;
    // The last reply may end with a value, which came after its request was kept.
    const size_t end = i + 1 == shared.size() ? gated->bytes.size() : place.end;
    CHECK(begin <= end && end <= gated->bytes.size());
    place.slot = SlotOfPart(place.slot, i + 1);
    if (gated->is_muted) client->muted_slots.push_back(place.slot);
    gated->partition->DeliverAt({gated->gate.index, gated->gate.round, place.point},
                                gated->is_write, {client->core->number(), client->id, place.slot},
                                gated->bytes.substr(begin, end - begin));
    begin = end;
  }
  return true;
}

}  // namespace

// ---- The buffer

void KeptRequests::Grow(size_t more) {
  const size_t used = end_ - begin_;
  capacity_ = std::max({kLeastKeptCapacity, std::exchange(last_capacity_, 0), 2 * used + more});
  auto buffer = std::make_unique_for_overwrite<char[]>(capacity_);
  if (used > 0) std::memcpy(buffer.get(), buffer_.get() + begin_, used);
  buffer_ = std::move(buffer);
  begin_ = 0;
  end_ = used;
}

void KeptRequests::Keep(const Place& place, Describer describe, size_t bytes) {
  Add(place, 0)->command = nullptr;
  described_.push_back({std::move(describe), bytes});
  described_bytes_ += bytes;
}

void KeptRequests::DropFirst() {
  const Head& head = first();
  CHECK(count_ > 0 && head.size <= end_ - begin_);
  CHECK(head.command != nullptr || !described_.empty());
  begin_ += head.size;
  --count_;
  if (head.command != nullptr) return;
  described_bytes_ -= described_.front().bytes;
  described_.pop_front();
}

void KeptRequests::DropBefore(uint64_t slot) {
  while (!empty() && first().place.slot < slot) DropFirst();
}

void KeptRequests::Reset() {
  const size_t used = end_;
  begin_ = end_ = count_ = described_bytes_ = 0;
  described_.clear();
  if (capacity_ <= kMostIdleKeptCapacity) return;
  last_capacity_ = std::min(used + used / 8, kMostGuessedCapacity);
  buffer_ = nullptr;
  capacity_ = 0;
}

// ---- Operations

Operation::Description KeptRequests::DescribeFirst(const Client& client) {
  const Head& head = first();
  if (head.command == nullptr) return described_.front().describe(client);
  const char* from = buffer_.get() + begin_ + sizeof(Head);
  std::optional<Once> once;
  if (head.has_once) once = TakeRaw<Once>(&from);
  std::vector<std::string_view> args(head.arguments);
  for (std::string_view& arg : args) {
    const auto size = TakeRaw<uint32_t>(&from);
    arg = {from, size};
    from += size;
  }
  return DescribeAgain(client, {head.command, head.db, OwnedArgs(args)}, head.setting, once);
}

std::vector<KeptRequests::Kept> KeptRequests::TakeAll(const Client& client) {
  std::vector<Kept> all;
  while (!empty()) {
    CHECK_MSG(all.empty() || all.back().place.slot <= first().place.slot,
              "kept requests aren't in the order of their replies");
    all.push_back({first().place, DescribeFirst(client)});
    DropFirst();
  }
  Clear();
  return all;
}

bool AdoptKeptRequests(Client* client) {
  ReplyQueue& replies = client->replies;
  if (replies.kept().empty()) return false;
  std::vector<KeptRequests::Kept> all = replies.kept().TakeAll(*client);
  Operation::Series series;
  for (auto first = all.begin(); first != all.end();) {
    const uint64_t slot = first->place.slot;
    const auto is_apart = [slot](const KeptRequests::Kept& one) { return one.place.slot != slot; };
    const std::span shared(first, std::find_if(first, all.end(), is_apart));
    first += std::ssize(shared);
    if (!replies.IsUnfilled(slot) && !SplitReplies(client, shared)) continue;
    if (client->closing) continue;
    for (KeptRequests::Kept& one : shared) {
      one.description.slot = one.place.slot;
      series.push_back(NewOperation(*client, std::move(one.description)));
    }
  }
  if (series.empty()) return false;
  Operation::AdoptGated(series);
  for (const std::shared_ptr<Operation>& one : series) HoldFor(client, one.get());
  return true;
}

}  // namespace holdfast::engine
