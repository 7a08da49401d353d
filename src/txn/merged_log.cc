#include "txn/merged_log.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <string>
#include <utility>

#include "base/check.h"

namespace holdfast::txn {

Status MergedLog::Add(uint32_t partition, uint64_t index, const SharedBytes& payload) {
  if (index <= lines_[partition].skipped) return Status::Ok();
  if (!data::HasParts(*payload)) {
    Push(partition, {index, {}, payload});
    return Status::Ok();
  }
  // Each part, with what is behind it, becomes a payload of its own.
  size_t begin = 1;
  std::vector<data::Place> joined;
  const auto end_at = [&](size_t end) {
    if (end == begin) return;
    auto piece = std::make_shared<std::string>(payload->substr(0, 1));
    piece->append(payload->substr(begin, end - begin));
    Push(partition,
         {index, std::move(joined), std::shared_ptr<const std::string>(std::move(piece))});
    begin = end;
  };
  RETURN_IF_ERROR(
      data::ForEachPart(*payload, [&](size_t offset, const std::vector<data::Place>& needs) {
        end_at(offset);
        joined.clear();
        std::copy_if(needs.begin(), needs.end(), std::back_inserter(joined),
                     [](const data::Place& need) { return need.joined; });
        return Status::Ok();
      }));
  end_at(payload->size());
  return Status::Ok();
}

void MergedLog::Skip(uint32_t partition, uint64_t index) {
  Line& line = lines_[partition];
  line.skipped = index;
  while (!line.waiting.empty() && line.waiting.front().index <= index) (void)Take(partition);
}

bool MergedLog::Next(Step* step) {
  step->clear();
  const Waiting* first = nullptr;
  uint32_t partition = 0;
  for (const auto& [id, line] : lines_) {
    if (line.waiting.empty()) continue;
    const Waiting& next = line.waiting.front();
    if ((first != nullptr && first->number < next.number) || !AreTogether(next.joined)) continue;
    first = &next;
    partition = id;
  }
  if (first == nullptr) return false;
  const std::vector<data::Place> joined = first->joined;
  if (joined.empty()) step->push_back(Take(partition));
  for (const data::Place& place : joined) {
    if (place.index > lines_[place.partition].skipped) step->push_back(Take(place.partition));
  }
  return true;
}

bool MergedLog::AreTogether(const std::vector<data::Place>& joined) const {
  return std::all_of(joined.begin(), joined.end(), [&](const data::Place& place) {
    const auto it = lines_.find(place.partition);
    if (it == lines_.end()) return false;
    const Line& line = it->second;
    if (place.index <= line.skipped) return true;
    return !line.waiting.empty() && line.waiting.front().joined == joined;
  });
}

void MergedLog::Push(uint32_t partition, Waiting waiting) {
  waiting.number = ++added_;
  bytes_ += waiting.payload->size();
  lines_[partition].waiting.push_back(std::move(waiting));
}

MergedLog::Piece MergedLog::Take(uint32_t partition) {
  std::deque<Waiting>& waiting = lines_[partition].waiting;
  CHECK(!waiting.empty());
  Piece piece{partition, std::move(waiting.front().payload)};
  bytes_ -= piece.payload->size();
  waiting.pop_front();
  return piece;
}

}  // namespace holdfast::txn
