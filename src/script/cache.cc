#include "script/cache.h"

namespace holdfast::script {

std::shared_ptr<Script> ScriptCache::Find(std::string_view sha) const {
  const std::lock_guard lock(mutex_);
  const auto it = by_sha_.find(sha);
  return it == by_sha_.end() ? nullptr : it->second;
}

std::shared_ptr<Script> ScriptCache::Add(std::string_view sha, std::string_view body,
                                         const Shebang& shebang, int64_t now_ms,
                                         uint64_t max_bytes) {
  const std::lock_guard lock(mutex_);
  std::shared_ptr<Script> script;
  if (const auto it = by_sha_.find(sha); it != by_sha_.end()) {
    script = it->second;
  } else {
    script = std::make_shared<Script>(sha, body, shebang);
    by_sha_.emplace(script->sha, script);
    held_bytes_ += script->MemoryBytes();
    evaluated_.push_back({script.get(), now_ms});
  }
  script->used_ms.store(now_ms, std::memory_order_relaxed);
  if (held_bytes_ > max_bytes) Shrink(max_bytes, script.get());
  Count();
  return script;
}

// Makes a tenth more room than is needed: each core looks through what it has compiled afterwards.
void ScriptCache::Shrink(uint64_t max_bytes, const Script* keep) {
  const uint64_t goal = max_bytes - max_bytes / 10;
  while (held_bytes_ > goal && (DropOne(&evaluated_, keep) || DropOne(&loaded_, keep))) {
  }
  generation_.fetch_add(1, std::memory_order_release);
}

bool ScriptCache::DropOne(std::deque<Waiting>* queue, const Script* keep) {
  // All may have been used meanwhile; then one is found in the second round.
  for (size_t looks = 2 * queue->size(); looks > 0; --looks) {
    const Waiting first = queue->front();
    queue->pop_front();
    const int64_t used_ms = first.script->used_ms.load(std::memory_order_relaxed);
    if (queue == &evaluated_ && first.script->loaded.load(std::memory_order_relaxed)) {
      loaded_.push_back({first.script, used_ms});
      if (queue->empty()) return false;
      continue;
    }
    if (first.script == keep || used_ms != first.used_ms) {
      queue->push_back({first.script, used_ms});
      continue;
    }
    held_bytes_ -= first.script->MemoryBytes();
    first.script->dropped.store(true, std::memory_order_relaxed);
    evicted_.fetch_add(1, std::memory_order_relaxed);
    const auto it = by_sha_.find(first.script->sha);
    const std::shared_ptr<Script> alive = it->second;
    by_sha_.erase(it);
    return true;
  }
  return false;
}

void ScriptCache::FlushUpTo(uint64_t stamp) {
  const std::lock_guard lock(mutex_);
  for (const auto& [sha, script] : by_sha_) {
    if (script->stamp.load(std::memory_order_relaxed) > stamp) continue;
    script->dropped.store(true, std::memory_order_relaxed);
    held_bytes_ -= script->MemoryBytes();
  }
  const auto is_dropped = [](const Waiting& waiting) {
    return waiting.script->dropped.load(std::memory_order_relaxed);
  };
  std::erase_if(evaluated_, is_dropped);
  std::erase_if(loaded_, is_dropped);
  absl::erase_if(by_sha_, [](const auto& known) {
    return known.second->dropped.load(std::memory_order_relaxed);
  });
  generation_.fetch_add(1, std::memory_order_release);
  Count();
}

std::vector<std::shared_ptr<Script>> ScriptCache::All() const {
  const std::lock_guard lock(mutex_);
  std::vector<std::shared_ptr<Script>> all;
  all.reserve(by_sha_.size());
  for (const std::deque<Waiting>* queue : {&evaluated_, &loaded_}) {
    for (const Waiting& waiting : *queue) all.push_back(by_sha_.at(waiting.script->sha));
  }
  return all;
}

void ScriptCache::Count() {
  bytes_.store(held_bytes_, std::memory_order_relaxed);
  scripts_.store(by_sha_.size(), std::memory_order_relaxed);
}

}  // namespace holdfast::script
