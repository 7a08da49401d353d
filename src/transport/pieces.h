// Large items travel in pieces, so that small ones overtake them on a slow link.
//
//   kPiece: varint lane | u8 kind of the item, 0 when it has begun before | varint length of the
//   item,
//           unless it has begun | bytes
//
// The items of one lane arrive in their order, one after the other. Lanes take turns. What an item
// is made of may be shared with whoever else has it: bytes are copied when their piece leaves.
//
// Loop thread of the owning core only.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/shared_bytes.h"
#include "base/status.h"
#include "transport/frame.h"

namespace holdfast::transport {

// Some of an item's bytes.
using Part = SharedBytes;

class PieceSender {
 public:
  // A larger item is sent in pieces of this size.
  static constexpr size_t kPieceBytes = size_t{64} << 10;

  bool empty() const { return lanes_.empty(); }
  // Bytes that have not left.
  size_t bytes() const { return bytes_; }
  // Whether something of this lane has not left.
  bool Waits(uint64_t lane) const { return lanes_.contains(lane); }

  // REQUIRES: the item isn't empty.
  void Add(uint64_t lane, ItemKind kind, std::vector<Part> parts);
  // Adds the next piece to the frame. REQUIRES: !empty()
  void Next(FrameWriter* frame);
  void Clear();

 private:
  struct Item {
    ItemKind kind{};
    std::deque<Part> parts;
    size_t offset = 0;  // in the first of them
    size_t left = 0;
    bool begun = false;
  };

  std::map<uint64_t, std::deque<Item>> lanes_;
  uint64_t last_ = 0;  // the lane whose turn it was
  size_t bytes_ = 0;
};

class PieceReceiver {
 public:
  // Takes the bytes of an item kPiece. `whole` gets the item that they complete, if any, and may
  // destroy the receiver. Corruption for anything that PieceSender doesn't write, NoSpace for an
  // item of more than `max_bytes`.
  Status Take(std::string_view bytes, size_t max_bytes,
              absl::FunctionRef<void(ItemKind kind, std::string item)> whole);

 private:
  struct Item {
    ItemKind kind{};
    size_t size = 0;
    std::string bytes;
  };

  std::map<uint64_t, Item> items_;  // by lane
};

}  // namespace holdfast::transport
