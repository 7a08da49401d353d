// Partitions that follow a Redis (data/source_record.h). Clients may only read, once there is a
// whole copy. Nothing ends or is evicted by itself: what the Redis has deleted comes with the rest.
#include "base/check.h"
#include "data/source_record.h"
#include "partition/partition.h"
#include "partition/txn/local_txn.h"

namespace holdfast::engine {

std::string_view Partition::WhyRefusedByReplica(uint32_t flags) const {
  if ((flags & kWrite) != 0) return kReadOnlyReplica;
  if ((flags & kLoading) != 0) return {};
  data::SourceRecord source;
  CHECK_MSG(source.Decode(keyspace_->source()), "a damaged record of the Redis that is followed");
  return source.state == data::SourceRecord::State::kCopying ? kLoadingData : std::string_view();
}

bool Partition::KnowsSource(std::string_view record) const {
  const std::string_view known = keyspace_->source();
  if (known.empty() || record.empty()) return known.empty() == record.empty();
  data::SourceRecord mine;
  data::SourceRecord other;
  CHECK(mine.Decode(known) && other.Decode(record));
  return mine.state == other.state;
}

void ExecContext::SetSource(std::string_view record) {
  if (ends_in_vain()) return;
  for (Partition* const partition : partitions()) {
    if (partition != home_ && partition->KnowsSource(record)) continue;
    if (local_txn_ != nullptr) {
      GoTo(partition);
      local_txn_->Change();
    }
    partition->PutOwn(data::SourceName(partition->slots().first), record, now_ms_);
    gate_index_ = partition->open_index_;
  }
  emitted_ = true;
}

}  // namespace holdfast::engine
