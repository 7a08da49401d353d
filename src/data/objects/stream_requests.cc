#include "data/objects/stream_requests.h"

#include <algorithm>

#include "base/check.h"

namespace holdfast::data {

StreamRequests::Name StreamRequests::NameOf(std::string_view name) {
  CHECK(name.size() == kStreamRequestBytes);
  Name out;
  std::copy(name.begin(), name.end(), out.begin());
  return out;
}

StreamRequests::Producer StreamRequests::ProducerOf(const Name& name) {
  Producer out;
  std::copy_n(name.begin(), out.size(), out.begin());
  return out;
}

void StreamRequests::Put(std::string_view bytes, StreamId id) {
  const Name name = NameOf(bytes);
  const Producer producer = ProducerOf(name);
  const auto [it, fresh] = ids_.try_emplace(name, id);
  if (fresh) {
    ++counts_[producer];
  } else {
    by_age_.erase({producer, it->second, name});
    it->second = id;
  }
  by_age_.emplace(producer, id, name);
}

bool StreamRequests::Delete(std::string_view bytes) {
  const Name name = NameOf(bytes);
  const auto it = ids_.find(name);
  if (it == ids_.end()) return false;
  const Producer producer = ProducerOf(name);
  by_age_.erase({producer, it->second, name});
  ids_.erase(it);
  if (--counts_[producer] == 0) counts_.erase(producer);
  return true;
}

std::optional<StreamId> StreamRequests::Find(std::string_view name) const {
  const auto it = ids_.find(NameOf(name));
  if (it == ids_.end()) return std::nullopt;
  return it->second;
}

size_t StreamRequests::CountOf(std::string_view name) const {
  const auto it = counts_.find(ProducerOf(NameOf(name)));
  return it == counts_.end() ? 0 : it->second;
}

size_t StreamRequests::MemoryBytes() const {
  // A tree keeps its nodes two thirds full or more.
  constexpr size_t kEach =
      (sizeof(std::pair<Name, StreamId>) + sizeof(std::tuple<Producer, StreamId, Name>)) * 3 / 2;
  return sizeof *this + size() * kEach + counts_.capacity() * sizeof(std::pair<Producer, size_t>);
}

void StreamRequests::ForEach(
    const std::function<void(std::string_view name, StreamId id)>& visit) const {
  for (const auto& [name, id] : ids_) visit({name.data(), name.size()}, id);
}

void StreamRequests::VisitOldest(
    std::string_view bytes, size_t most,
    const std::function<void(std::string_view name, StreamId id)>& visit) const {
  const auto visit_from = [&](auto it) {
    for (size_t i = 0; i < most && it != by_age_.end(); ++i, ++it) {
      const auto& [producer, id, name] = *it;
      if (i > 0 && producer != std::get<0>(*std::prev(it))) return;
      visit({name.data(), name.size()}, id);
    }
  };
  const Producer producer = ProducerOf(NameOf(bytes));
  Name last;
  last.fill(static_cast<char>(0xff));
  visit_from(by_age_.lower_bound({producer, StreamId(), Name()}));
  const auto next = by_age_.upper_bound({producer, StreamId::Max(), last});
  visit_from(next == by_age_.end() ? by_age_.begin() : next);
}

}  // namespace holdfast::data
