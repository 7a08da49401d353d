#include "cluster/repair/scrubber.h"

#include <algorithm>
#include <random>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/rng.h"

namespace holdfast::cluster {

bool ScrubSchedule::IsDue(const engine::Core& core) const {
  constexpr int64_t kEarlyS = 600;
  const int64_t interval_s = core.config().scrub_interval_s;
  if (interval_s == 0) return false;
  const int64_t wait_s = is_early_ ? std::min(interval_s, kEarlyS) : interval_s;
  return core.clock().MonotonicMs() - since_ms_ >= 1000 * wait_s;
}

void Scrubber::Tick() {
  const engine::Config& config = core_->config();
  const int64_t now_ms = core_->clock().MonotonicMs();
  if (is_reading_ || config.scrub_interval_s == 0 || core_->draining()) return;
  CHECK_MSG(in_pass_ || (files_.empty() && partitions_.empty()), "a pass has left work undone");
  // The next file waits for as long as the last one may take at scrub-rate.
  const auto allowed_ms = static_cast<int64_t>(read_bytes_ * 1000 / config.scrub_rate);
  if (now_ms < read_at_ms_ + allowed_ms) return;
  read_at_ms_ = now_ms;
  read_bytes_ = 0;
  if (!files_.empty()) {
    const std::string file = std::move(files_.back());
    files_.pop_back();
    WithStore(partition_, [this, file](storage::Store& store) { return Scrub(store, file); });
  } else if (!partitions_.empty()) {
    partition_ = partitions_.back();
    partitions_.pop_back();
    WithStore(partition_, [this](storage::Store& store) {
      files_ = store.Files();
      std::ranges::shuffle(files_, std::minstd_rand(RandomSeed()));
      return uint64_t{0};
    });
  } else if (in_pass_) {
    in_pass_ = false;
    last_pass_s_ = core_->clock().WallMs() / 1000;
  } else if (schedule_.IsDue(*core_)) {
    schedule_.NoteDone(now_ms, /*is_whole=*/true);
    in_pass_ = true;
    partitions_ = core_->engine().map().group_ids();
    std::ranges::shuffle(partitions_, std::minstd_rand(RandomSeed()));
  }
}

void Scrubber::WithStore(uint32_t partition, std::function<uint64_t(storage::Store&)> work) {
  CHECK(in_pass_ && !is_reading_);
  is_reading_ = true;
  core_->AtPartition(partition, [this, partition, work = std::move(work)](engine::Core& there) {
    auto store = there.persister().HoldStore(there.FindPartition(partition));
    const bool posted = thread_.TryPost([this, work, store = std::move(store)] {
      const uint64_t bytes = store == nullptr ? 0 : work(*store);
      core_->PostFromAnyThread([this, bytes] { EndReading(bytes); });
    });
    CHECK_MSG(posted, "the scrubber has one task at a time");
  });
}

void Scrubber::EndReading(uint64_t bytes) {
  CHECK(is_reading_);
  is_reading_ = false;
  read_bytes_ = bytes;
  bytes_ += bytes;
  Tick();
}

uint64_t Scrubber::Scrub(storage::Store& store, const std::string& file) {
  const storage::Store::Scrubbed scrubbed = store.Scrub(file);
  if (scrubbed.is_rewritten) {
    LogWarning("{}; the file was written again from memory", scrubbed.status.message());
    core_->engine().damage().Count();
  } else if (!scrubbed.status.ok() && scrubbed.status.code() != Code::kCorruption) {
    LogWarning("a file can't be scrubbed: {}", scrubbed.status.message());
  }
  return scrubbed.bytes;
}

}  // namespace holdfast::cluster
