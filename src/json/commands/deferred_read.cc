#include "json/commands/deferred_read.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "config/config.h"
#include "partition/wait/wait_queue.h"
#include "request/owned_args.h"

namespace holdfast::json {
namespace {

// Of one read, which looks them up without giving way.
constexpr size_t kMostKeptKeys = 10'000;
// A longer text would be copied for each read. It is a single string, which no path takes long for.
constexpr size_t kMostCopiedBytes = size_t{64} << 10;

// The arguments and documents of all deferred reads at a node, each as if it were a copy. That is
// what they keep in memory if the documents are replaced, and maxmemory doesn't count it.
std::atomic<size_t> kept_bytes = 0;

size_t MostKeptBytes(const engine::Config& config) {
  constexpr size_t kMost = size_t{1} << 30;
  return config.maxmemory_bytes == 0 ? kMost : std::min<size_t>(kMost, config.maxmemory_bytes / 4);
}

// A request, with its keys as they were when it ran.
struct KeptRead {
  struct Key {
    bool has_other_type = false;
    std::optional<Content> content = {};
  };

  const engine::Command* command;
  engine::OwnedArgs args;
  size_t most_reply_bytes;
  absl::flat_hash_map<std::string_view, Key> keys = {};  // the names are in `args`
  std::vector<engine::HeldCharge> charges = {};
};

class DeferredCall final : public ReadCall {
 public:
  DeferredCall(const KeptRead& kept, resp::Writer& writer, absl::FunctionRef<bool()> give_way)
      : ReadCall(*kept.command, kept.args.args(), writer, kept.most_reply_bytes,
                 [give_way](uint64_t) { give_way(); }),
        kept_(kept) {}

  void Answer(Handler handler) {
    try {
      handler(*this);
    } catch (const Error& error) {
      std::string().swap(*reply.out());
      reply.Error(std::string(error.code) + " " + error.text);
    }
  }

 private:
  Found LookUp(std::string_view name) override {
    const KeptRead::Key& key = kept_.keys.at(name);
    return {key.content.has_value() ? &*key.content : nullptr, key.has_other_type};
  }

  const KeptRead& kept_;
};

}  // namespace

bool DeferRead(engine::ExecContext& ctx, ReadCall::Handler handler, size_t looked_up) {
  std::vector<int> positions;
  CHECK(engine::FindKeys(ctx.command, ctx.args, &positions));
  if (positions.size() > kMostKeptKeys) return false;
  KeptRead kept{&ctx.command, engine::OwnedArgs(ctx.args), ctx.most_reply_bytes()};
  // One read always has room, or a large document could never be read this way.
  const size_t most_bytes = kept_bytes == 0 ? SIZE_MAX : MostKeptBytes(ctx.config());
  const auto has_room = [&](size_t bytes) {
    kept.charges.emplace_back(&kept_bytes, bytes);
    return kept_bytes <= most_bytes;
  };
  if (!has_room(kept.args.MemoryBytes())) return false;
  for (size_t i = 0; i < positions.size(); ++i) {
    const std::string_view name = kept.args.args()[static_cast<size_t>(positions[i])];
    const ReadCall::Found found =
        ReadCall::Found::In(i < looked_up ? ctx.Peek(name) : ctx.FindForRead(name));
    const auto [entry, is_new] = kept.keys.try_emplace(name, KeptRead::Key{found.has_other_type});
    if (!is_new || found.content == nullptr) continue;
    const Value root = found.content->root();
    if (root.text().size() > kMostCopiedBytes || !has_room(root.MemoryBytes())) return false;
    entry->second.content = *found.content;
  }
  // A value that isn't in memory has looked like a missing key.
  if (!ctx.wanted().empty()) return false;
  ctx.Defer([kept = std::move(kept), handler](resp::Writer& reply, int64_t,
                                              absl::FunctionRef<bool()> give_way) {
    DeferredCall(kept, reply, give_way).Answer(handler);
  });
  return true;
}

}  // namespace holdfast::json
