#include "engine/engine.h"

#include <algorithm>
#include <chrono>
#include <latch>
#include <utility>

#include "base/log.h"
#include "base/memory.h"
#include "engine/split/repartitions.h"

namespace holdfast::engine {

Engine::Engine(const Config& config, const CommandTable* table, EngineHost* host)
    : config_(config),
      table_(table),
      host_(host),
      start_monotonic_ms_(SystemClock()->MonotonicMs()) {
  ShareOptions(config);
}

void Engine::ShareOptions(const Config& config) {
  resident_memory_bytes_ = config.resident_memory_bytes;
  ReturnMemorySoon(config.maxmemory_bytes != 0);
  encoding_limits_.hash_entries = static_cast<uint64_t>(config.hash_max_listpack_entries);
  encoding_limits_.hash_bytes = static_cast<uint64_t>(config.hash_max_listpack_value);
  encoding_limits_.set_integers = static_cast<uint64_t>(config.set_max_intset_entries);
  encoding_limits_.set_entries = static_cast<uint64_t>(config.set_max_listpack_entries);
  encoding_limits_.set_bytes = static_cast<uint64_t>(config.set_max_listpack_value);
  encoding_limits_.sorted_set_entries = static_cast<uint64_t>(config.zset_max_listpack_entries);
  encoding_limits_.sorted_set_bytes = static_cast<uint64_t>(config.zset_max_listpack_value);
  encoding_limits_.stream_bytes = config.stream_node_max_bytes;
  encoding_limits_.stream_entries = static_cast<uint64_t>(config.stream_node_max_entries);
}

Engine::~Engine() {
  if (started_ && !stopped_) StopCores();
  // Threads that wait for room on the disk have to end, too: that of a core may be one.
  if (disk_room_ == nullptr) return;
  disk_room_->GiveUp();
  for (std::thread& thread : threads_) thread.join();
  AbandonRuns();
  if (log_ != nullptr) log_->Stop();
  client_moves_.DropGathers();  // they may hold stores
  repartitions_.reset();
  cores_.clear();
  factories_.clear();
  if (started_) disk_room_->Close();
}

std::shared_ptr<const SlotMap> Engine::SetMap(SlotMap map) {
  auto before = std::exchange(shared_map_, std::make_shared<const SlotMap>(std::move(map)));
  map_.store(shared_map_.get(), std::memory_order_release);
  return before;
}

void Engine::StopCores() {
  for (auto& core : cores_) core->loop().Stop();
  for (auto& core : cores_) core->loop().AwaitStop();
  stopped_ = true;
}

// Before any core goes, since a script may have partitions of several, and while there still is
// what runs scripts.
void Engine::AbandonRuns() {
  for (auto& core : cores_) core->AbandonRuns();
}

// ---- Running

void Engine::Start() {
  started_ = true;
  disk_room_->Started();
  const auto prepared = std::make_shared<std::latch>(std::ssize(cores_));
  for (auto& core : cores_) {
    threads_.emplace_back([&core, prepared] {
      core->PrepareRun();
      prepared->arrive_and_wait();
      core->Run();
    });
  }
  std::unique_lock lock(state_mutex_);
  state_changed_.wait(lock, [this] { return ready_cores_ == cores_.size(); });
}

void Engine::CoreReady() {
  const std::lock_guard lock(state_mutex_);
  ++ready_cores_;
  state_changed_.notify_all();
}

void Engine::NoteBusy(uint32_t partition, std::string_view why) {
  if (partition == map().meta().id || map().Find(partition) == nullptr) return;
  const bool was_busy = map().Get(partition).standing->NoteBusy(why);
  if (was_busy != why.empty()) return;
  if (!was_busy) {
    busy_partitions_.fetch_add(1);
  } else {
    busy_partitions_.fetch_sub(1);
  }
}

Engine::Ended Engine::Shutdown(int64_t timeout_ms) {
  for (auto& core : cores_) {
    core->PostFromAnyThread([this, &core] {
      core->Drain([this] {
        const std::lock_guard lock(state_mutex_);
        ++drained_cores_;
        state_changed_.notify_all();
      });
    });
  }
  Ended ended;
  {
    std::unique_lock lock(state_mutex_);
    ended.flushed = state_changed_.wait_for(lock, std::chrono::milliseconds(timeout_ms),
                                            [this] { return drained_cores_ == cores_.size(); });
  }
  StopCores();
  AbandonRuns();
  for (auto& core : cores_) ended.unanswered += core->CountUnanswered();
  return ended;
}

uint32_t Engine::DatabasesInMemory() const {
  const std::span<const SlotMap::Row> all = map().partitions();
  const auto own = std::ranges::find_if(all, [](auto& row) { return row.standing->has_copy(); });
  const SlotMap::Row& row = own == all.end() ? all.front() : *own;
  return cores_[row.core]->FindPartition(row.id)->databases_in_memory();
}

bool Engine::AdmitClient(int64_t limit) {
  if (clients_.fetch_add(1) < limit) return true;
  clients_.fetch_sub(1);
  return false;
}

uint64_t Engine::ClientBytes() const {
  uint64_t bytes = 0;
  for (const auto& core : cores_) bytes += core->client_bytes.load(std::memory_order_relaxed);
  return bytes;
}

uint64_t Engine::DiskClaims() const {
  uint64_t bytes = repartitions_ == nullptr ? 0 : repartitions_->disk_claim();
  for (const auto& core : cores_) bytes += core->disk_claim();
  return bytes;
}

uint64_t Engine::DiskForClients() const {
  const uint64_t reserve = config_.disk_reserve_bytes;
  return reserve + reserve / 4 + DiskClaims();
}

void Engine::FlushStores(Core& home, absl::AnyInvocable<void()> done) {
  struct State {
    uint32_t missing;
    absl::AnyInvocable<void()> done;
  };
  auto state = std::make_shared<State>(State{cores(), std::move(done)});
  for (uint32_t i = 0; i < cores(); ++i) {
    home.Post(i, [this, i, number = home.number(), state] {
      core(i).persister().Flush([this, i, number, state] {
        // `state` is touched on the home core only.
        core(i).Post(number, [state] {
          if (--state->missing == 0) state->done();
        });
      });
    });
  }
}

// ---- Memory

void Engine::SampleMemory() {
  const uint64_t used = UsedMemory(*cores_[0]);
  if (used > counters_.peak_memory.load(std::memory_order_relaxed)) {
    counters_.peak_memory.store(used, std::memory_order_relaxed);
  }
}

// What evicting keys can change, and nothing else: entries that wait for the disk and LevelDB's
// buffers have limits of their own and come and go with the write rate.
uint64_t Engine::UsedMemory(const CoreState& asking) const {
  uint64_t keyspace = 0;
  for (const auto& core : cores_) {
    keyspace += core.get() == &asking ? core->KeyspaceBytesNow() : core->keyspace_bytes();
  }
  const uint64_t tracked = counters_.tracked_bytes.load(std::memory_order_relaxed);
  return startup_memory_ + keyspace + ClientBytes() + tracked;
}

}  // namespace holdfast::engine
