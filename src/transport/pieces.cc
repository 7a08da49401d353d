#include "transport/pieces.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"

namespace holdfast::transport {
namespace {

// What one peer may have begun at the same time.
constexpr size_t kMaxLanes = 4096;

Status MalformedPiece() { return Status::Corruption("a piece of an item is malformed"); }

}  // namespace

void PieceSender::Add(uint64_t lane, ItemKind kind, std::vector<Part> parts) {
  Item item;
  item.kind = kind;
  for (Part& part : parts) {
    if (part->empty()) continue;
    item.left += part->size();
    item.parts.push_back(std::move(part));
  }
  CHECK(item.left > 0);
  bytes_ += item.left;
  lanes_[lane].push_back(std::move(item));
}

void PieceSender::Next(FrameWriter* frame) {
  auto lane = lanes_.upper_bound(last_);
  if (lane == lanes_.end()) lane = lanes_.begin();
  last_ = lane->first;
  Item& item = lane->second.front();
  std::string head;
  AppendVarint(&head, lane->first);
  head.push_back(static_cast<char>(item.begun ? 0 : static_cast<uint8_t>(item.kind)));
  if (!item.begun) AppendVarint(&head, item.left);
  item.begun = true;
  size_t size = std::min(item.left, kPieceBytes);
  item.left -= size;
  bytes_ -= size;
  std::string* const out = frame->Add(ItemKind::kPiece, head.size() + size);
  out->append(head);
  while (size > 0) {
    const std::string_view part = *item.parts.front();
    const size_t n = std::min(size, part.size() - item.offset);
    out->append(part.substr(item.offset, n));
    item.offset += n;
    size -= n;
    if (item.offset < part.size()) continue;
    item.parts.pop_front();
    item.offset = 0;
  }
  if (item.left > 0) return;
  lane->second.pop_front();
  if (lane->second.empty()) lanes_.erase(lane);
}

void PieceSender::Clear() {
  lanes_.clear();
  bytes_ = 0;
}

Status PieceReceiver::Take(std::string_view bytes, size_t max_bytes,
                           absl::FunctionRef<void(ItemKind kind, std::string item)> whole) {
  ByteReader reader(bytes);
  uint64_t lane;
  uint8_t kind;
  if (!reader.ReadVarint(&lane) || !reader.ReadByte(&kind)) return MalformedPiece();
  auto found = items_.find(lane);
  if ((kind == 0) != (found != items_.end())) return MalformedPiece();
  if (kind != 0) {
    uint64_t size;
    if (kind > kMaxItemKind || kind == static_cast<uint8_t>(ItemKind::kPiece) ||
        !reader.ReadVarint(&size) || size == 0 || items_.size() >= kMaxLanes) {
      return MalformedPiece();
    }
    if (size > max_bytes) {
      return Status::NoSpace("an item has " + std::to_string(size) + " bytes");
    }
    found = items_.try_emplace(lane).first;
    found->second.kind = static_cast<ItemKind>(kind);
    found->second.size = size;
    found->second.bytes.reserve(size);
  }
  Item& item = found->second;
  if (reader.empty() || reader.rest().size() > item.size - item.bytes.size()) {
    return MalformedPiece();
  }
  item.bytes.append(reader.rest());
  if (item.bytes.size() < item.size) return Status::Ok();
  Item complete = std::move(item);
  items_.erase(found);
  whole(complete.kind, std::move(complete.bytes));
  return Status::Ok();
}

}  // namespace holdfast::transport
