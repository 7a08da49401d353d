// The requests that a stream remembers, so that XADD … IDMP adds the entry of each once.
#pragma once

#include <absl/container/btree_map.h>
#include <absl/container/btree_set.h>
#include <absl/container/flat_hash_map.h>

#include <array>
#include <functional>
#include <optional>
#include <string_view>
#include <tuple>

#include "data/store/stream_record.h"

namespace holdfast::data {

class StreamRequests {
 public:
  StreamSettings settings;

  // `name`: StreamRequestName, also below.
  void Put(std::string_view name, StreamId id);
  bool Delete(std::string_view name);
  // The entry that the request has added.
  std::optional<StreamId> Find(std::string_view name) const;

  size_t size() const { return ids_.size(); }
  size_t producers() const { return counts_.size(); }
  // Of the request's producer.
  size_t CountOf(std::string_view name) const;
  size_t MemoryBytes() const;

  // Visits them in the order of their names.
  void ForEach(const std::function<void(std::string_view name, StreamId id)>& visit) const;
  // Visits the oldest ones of the request's producer, and then of the producer behind it, `most` of
  // each. The first one is behind the last one.
  void VisitOldest(std::string_view name, size_t most,
                   const std::function<void(std::string_view name, StreamId id)>& visit) const;

 private:
  using Producer = std::array<char, kStreamProducerBytes>;
  using Name = std::array<char, kStreamRequestBytes>;
  static Name NameOf(std::string_view name);
  static Producer ProducerOf(const Name& name);

  absl::btree_map<Name, StreamId> ids_;
  absl::btree_set<std::tuple<Producer, StreamId, Name>> by_age_;
  absl::flat_hash_map<Producer, size_t> counts_;
};

}  // namespace holdfast::data
