#include "search/commands/parts.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>
#include "base/fiber.h"
#include "base/hash.h"
#include "dispatch/gated_reply.h"
#include "dispatch/gather.h"
#include "engine/engine.h"
#include "partition/fiber/fiber_run.h"
#include "partition/fiber/slices.h"
#include "search/commands/call.h"

namespace holdfast::search {
namespace {

constexpr int kMostAttempts = 8;

uint64_t FingerprintOf(const data::IndexDefinition& definition) {
  uint64_t fingerprint = Hash64(definition.name, 0);
  for (const std::string& word : definition.words) fingerprint = Hash64(word, fingerprint);
  return fingerprint;
}

// Merges parts and replies: at once, or in slices while the client waits.
class MergeRun {
 public:
  MergeRun(engine::Client* client, engine::Args args, std::vector<std::string> replies,
           std::vector<ByteReader> parts, MergeParts merge)
      : client_(client),
        id_(client->id),
        core_(*client->core),
        args_(args),
        replies_(std::move(replies)),
        parts_(std::move(parts)),
        merge_(merge) {}
  ~MergeRun() {
    client_ = nullptr;
    if (fiber_ != nullptr && !fiber_->idle()) CHECK(fiber_->Resume());
  }

  static void Start(std::unique_ptr<MergeRun> run) {
    run->Merge();
    if (!run->merged_.empty())
      return engine::AnswerMultiPartition(run->client_, {}, std::move(run->merged_));
    run->client_->Hold();
    run->fiber_ = std::make_unique<Fiber>(engine::kStackBytes);
    // It lives in the task that continues it, and so ends with the core.
    thread_local std::weak_ptr<Line> of_this_core;
    if (const std::shared_ptr<Line> line = of_this_core.lock(); line && !line->runs.empty()) {
      return line->runs.push_back(std::move(run));
    }
    auto line = std::make_shared<Line>();
    of_this_core = line;
    engine::Core& core = run->core_;
    line->runs.push_back(std::move(run));
    Schedule(core, std::move(line));
  }

 private:
  struct Stops {};
  // The merges of one core that take slices, the oldest first.
  struct Line {
    std::vector<std::unique_ptr<MergeRun>> runs;
    engine::SliceOrder order;
  };

  static void Schedule(engine::Core& core, std::shared_ptr<Line> line) {
    core.RunSoon([&core, line = std::move(line), due_ns = core.clock().MonotonicNs()] {
      const size_t at = TakeTurn(line.get());
      if (!line->runs[at]->RunSlice(due_ns)) return Schedule(core, line);
      const std::unique_ptr<MergeRun> ended = std::move(line->runs[at]);
      line->runs.erase(line->runs.begin() + static_cast<std::ptrdiff_t>(at));
      if (!line->runs.empty()) Schedule(core, line);
      // Last, since the client's next request may start another merge.
      ended->Answer();
    });
  }

  static size_t TakeTurn(Line* line) {
    std::vector<int64_t> took_ns;
    for (const std::unique_ptr<MergeRun>& run : line->runs) {
      if (run->IsAbandoned() || run->IsOutOfTime()) return took_ns.size();
      took_ns.push_back(run->took_ns_);
    }
    return line->order.Next(took_ns);
  }

  bool IsAbandoned() const { return core_.FindClient(id_) == nullptr; }
  bool IsOutOfTime() const { return core_.clock().MonotonicMs() - began_ms_ > limit_ms_; }

  // Returns whether the merge is over.
  bool RunSlice(int64_t due_ns) {
    if (IsAbandoned()) return true;
    const int64_t begin_ns = core_.clock().MonotonicNs();
    slice_end_ns_ = core_.slice_lengths.EndOfNext(due_ns, begin_ns);
    const bool is_over = fiber_->idle() ? fiber_->Run([this] { Merge(); }) : fiber_->Resume();
    const int64_t end_ns = core_.clock().MonotonicNs();
    core_.slice_lengths.NoteEnd(end_ns);
    took_ns_ += end_ns - begin_ns;
    return is_over;
  }

  void Answer() {
    if (IsAbandoned()) return;
    engine::AnswerMultiPartition(client_, {}, std::move(merged_));
    client_->Release();
  }

  // Leaves merged_ empty if it stops.
  void Merge() {
    const auto look = [this](uint64_t steps) {
      if (fiber_ == nullptr && steps >= kStepsAtOnce) throw Stops();
      if (fiber_ == nullptr || core_.clock().MonotonicNs() < slice_end_ns_) return;
      fiber_->Pause();
      if (client_ == nullptr) throw Stops();
      if (IsOutOfTime()) ThrowTimeout(limit_ms_, took_ns_ / 1'000'000);
    };
    Work work(look, core_.config().MostReplyBytes(client_->no_evict) + engine::kFreeOutputBytes);
    std::vector<ByteReader> parts = parts_;
    resp::Writer writer(&merged_, client_->protocol);
    try {
      for (const std::string& reply : replies_) work.Hold(reply.size());
      merge_({*client_, args_.args(), parts, writer, &work, limit_ms_});
    } catch (const Stops&) {
      merged_.clear();
    } catch (const Error& error) {
      merged_.clear();
      writer.Error(error.text);
    }
  }

  engine::Client* client_;
  const uint64_t id_;
  engine::Core& core_;
  const engine::OwnedArgs args_;
  const std::vector<std::string> replies_;
  const std::vector<ByteReader> parts_;  // point into those
  const MergeParts merge_;
  const int64_t began_ms_ = core_.clock().MonotonicMs();
  int64_t limit_ms_ = LimitOf(core_.config().query_timeout_ms);
  std::unique_ptr<Fiber> fiber_;
  int64_t took_ns_ = 0;
  int64_t slice_end_ns_ = 0;
  std::string merged_;
};

std::string SumOfFrequencies(uint64_t fingerprint, std::span<ByteReader> parts) {
  Frequencies sum;
  for (ByteReader& part : parts) {
    const auto more = TakeFromPart<Frequencies>(&part);
    sum.resize(more.size());
    for (size_t i = 0; i < sum.size(); ++i) sum[i] += more[i];
  }
  std::string bytes;
  AppendFields(&bytes, std::pair(fingerprint, sum));
  return bytes;
}

void TakeParts(engine::Client* client, const engine::Command& command, engine::Args args,
               std::vector<std::string> replies, MergeParts merge, int attempt) try {
  std::vector<ByteReader> parts;
  std::vector<std::pair<uint64_t, PartKind>> heads;
  for (std::string& reply : replies) {
    // An error; or, after a merge of partitions, the only one has answered as a whole.
    if (!reply.starts_with('$')) return engine::AnswerMultiPartition(client, {}, std::move(reply));
    const size_t begin = reply.find('\n') + 1;
    ByteReader& part =
        parts.emplace_back(std::string_view(reply).substr(begin, reply.size() - begin - 2));
    heads.push_back(TakeFromPart<std::pair<uint64_t, PartKind>>(&part));
  }
  const bool agree = std::ranges::count(heads, heads[0]) == std::ssize(heads);
  if (agree && heads[0].second == PartKind::kResult) {
    return MergeRun::Start(
        std::make_unique<MergeRun>(client, args, std::move(replies), std::move(parts), merge));
  }
  if (attempt == kMostAttempts) throw Error{"TRYAGAIN the definition of the index keeps changing"};
  if (!agree) return AskForParts(client, command, args, merge, attempt + 1);
  const std::string sum = SumOfFrequencies(heads[0].first, parts);
  std::vector<std::string_view> again(args.begin(), args.end());
  again.insert(again.end(), {kFrequenciesOption, sum});
  AskForParts(client, command, again, merge, attempt + 1);
} catch (const Error& error) {
  engine::AnswerMultiPartition(client, {}, "-" + error.text + "\r\n");
}

}  // namespace

std::string BeginPart(const data::IndexDefinition& definition, PartKind kind) {
  std::string part;
  AppendFields(&part, std::pair(FingerprintOf(definition), kind));
  return part;
}

bool NeedsFrequencies(const Selection& selection, const data::IndexDefinition& definition) {
  return selection.scores() && selection.frequencies_of != FingerprintOf(definition);
}

void AskForParts(engine::Client* client, const engine::Command& command, engine::Args args,
                 MergeParts merge, int attempt) {
  auto take = [&command, merge, attempt](engine::Client* owner, engine::Args words,
                                         std::vector<std::string> replies) {
    TakeParts(owner, command, words, std::move(replies), merge, attempt);
  };
  engine::AskEachPartition(client, command, args, take);
}

void AskForFewParts(engine::Client* client, const engine::Command& command, engine::Args args,
                    MergeParts merge) {
  auto take = [&command, merge](engine::Client* owner, engine::Args words,
                                std::vector<std::string> replies) {
    if (replies.empty()) return AskForParts(owner, command, words, merge);
    TakeParts(owner, command, words, std::move(replies), merge, /*attempt=*/0);
  };
  engine::AskTogether(client, command, args, take);
}

bool SendSearch(engine::Client* client, const engine::Command& command, engine::Args args,
                void (*when_apart)(engine::Client*, const engine::Command&, engine::Args)) {
  const engine::SlotMap& map = client->core->engine().map();
  if (!map.is_divided() || !engine::UsesOtherKeys(command, args)) return false;
  engine::RunMultiPartitionCommand(client, command, args, map.partition_ids(), when_apart);
  return true;
}

}  // namespace holdfast::search
