#include "backup/remote_views.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <optional>

#include "base/fields.h"
#include "data/store/value_pieces.h"

namespace holdfast::backup {
namespace {

constexpr uint64_t kWatchMs = 1000;
// A view goes, and a backup fails, when the other node has been silent for so long.
constexpr int64_t kSilentViewMs = 15'000;
// How long a cut waits to hear of a view. Less than the cut's own deadline, so that a silent node
// is reported by the reader, which names it.
constexpr uint64_t kConfirmationMs = 5000;
// Between two repetitions of a question.
constexpr std::chrono::milliseconds kAskAgain(100);

}  // namespace

struct RemoteViews::Asked {
  raft::NodeId node = raft::kNoNode;
  uint64_t index = 0;
  std::atomic<bool> is_over{false};
  std::mutex mutex;
  std::condition_variable answered;
  std::optional<Message> answer;  // guarded by mutex
};

class RemoteViews::Records final : public GroupRecords {
 public:
  Records(RemoteViews* views, Name name, std::shared_ptr<Asked> asked)
      : views_(views), stopped_(views->stopped_), name_(name), asked_(std::move(asked)) {}
  ~Records() override { asked_->is_over = true; }

  Result<bool> Next(std::string* chunk) override {
    const Message question{Message::Kind::kAsk, name_.first, name_.second, ++block_};
    const int64_t until_ms = SystemClock()->MonotonicMs() + kSilentViewMs;
    std::unique_lock lock(asked_->mutex);
    std::optional<Message>& answer = asked_->answer;
    const auto is_answered = [&] { return answer.has_value() && answer->block == block_; };
    do {
      if (*stopped_ || asked_->is_over || SystemClock()->MonotonicMs() > until_ms) {
        return Failure("doesn't answer");
      }
      views_->core_->PostFromAnyThread(
          [views = views_, node = asked_->node, question] { views->Send(node, question); });
    } while (!asked_->answered.wait_for(lock, kAskAgain, is_answered));
    if (answer->kind == Message::Kind::kFailed) return Failure(answer->bytes);
    if (answer->kind == Message::Kind::kBlock) {
      chunk->append(answer->bytes);
      return true;
    }
    // The request for the view may have been repeated.
    if (answer->index != asked_->index) return Failure("has a view of another moment");
    about_ = {{answer->index, answer->term}, answer->revision, answer->bytes};
    return false;
  }
  About about() const override { return about_; }

 private:
  Status Failure(std::string_view why) const {
    return Status::IoError(fmt::format("node {:016x}, which has partition {}, {}: try again",
                                       asked_->node, name_.second, why));
  }

  RemoteViews* const views_;
  const std::shared_ptr<std::atomic<bool>> stopped_;
  const Name name_;
  const std::shared_ptr<Asked> asked_;
  uint64_t block_ = 0;
  About about_;
};

bool RemoteViews::Keep(engine::Partition* partition, uint64_t holder,
                       const data::AppliedState& at) {
  engine::CoreState* const there = partition->host()->core();
  if (at.index == 0 || !there->persister().HoldStores(holder, partition)) return false;
  const Name name(holder, partition->id());
  there->persister().ShowAt(
      partition, holder, at, [this, name](std::shared_ptr<storage::Store> store) {
        std::shared_ptr<data::SnapshotReader> reader;
        if (store != nullptr) {
          auto opened = data::SnapshotReader::Open(std::move(store), data::kPieceBytes);
          if (opened.ok()) reader = std::move(opened).value();
        }
        core_->PostFromAnyThread([this, name, reader = std::move(reader)] {
          kept_[name] = {reader, core_->clock().MonotonicMs()};
          Watch();
        });
      });
  // The entry may never come: this node may lose its leadership, and then the partition.
  there->AtOwner([holder](engine::Core& core) {
    core.RunAfter(kSilentViewMs, [&core, holder] { core.persister().EndHold(holder); });
  });
  return true;
}

void RemoteViews::DropViewsOf(uint32_t partition) {
  for (auto& [name, kept] : kept_) {
    if (name.second == partition) kept.reader = nullptr;
  }
}

std::unique_ptr<GroupRecords> RemoteViews::Open(raft::NodeId node, uint64_t holder,
                                                uint32_t partition, uint64_t index,
                                                std::function<void(bool)> opened) {
  const auto asked = asked_[{holder, partition}] = std::make_shared<Asked>();
  asked->node = node;
  asked->index = index;
  Watch();
  AwaitView({holder, partition}, asked, 0, std::move(opened));
  return std::make_unique<Records>(this, Name(holder, partition), asked);
}

// Asks for block 0, with growing pauses. No other thread reads the view yet.
void RemoteViews::AwaitView(Name name, std::shared_ptr<Asked> asked, uint64_t waited_ms,
                            std::function<void(bool)> opened) {
  Send(asked->node, {Message::Kind::kAsk, name.first, name.second});
  const auto pause_ms = std::clamp<uint64_t>(waited_ms, 2, kAskAgain.count());
  waited_ms += pause_ms;
  core_->RunAfter(pause_ms,
                  [this, name, waited_ms, asked = std::move(asked), opened = std::move(opened)] {
                    if (*stopped_ || asked->is_over || waited_ms > kConfirmationMs)
                      return opened(true);
                    if (asked->answer.has_value())
                      return opened(asked->answer->kind != Message::Kind::kFailed);
                    AwaitView(name, asked, waited_ms, opened);
                  });
}

void RemoteViews::Abort() {
  for (const auto& [name, asked] : asked_) asked->is_over = true;
}

void RemoteViews::Send(raft::NodeId to, const Message& message) {
  std::string bytes;
  AppendFields(&bytes, message);
  core_->transport()->Send(to, transport::ItemKind::kBackup, bytes);
}

void RemoteViews::OnItem(raft::NodeId from, std::string_view bytes) {
  Message message;
  if (ByteReader in(bytes); !ReadFields(&in, &message) || !in.empty()) return;
  const Name name(message.holder, message.partition);
  if (message.kind == Message::Kind::kDrop) return (void)kept_.erase(name);
  if (message.kind == Message::Kind::kAsk || message.kind == Message::Kind::kKeep) {
    // Without one the store isn't that far yet.
    if (!kept_.contains(name)) return;
    kept_[name].heard_ms = core_->clock().MonotonicMs();
    if (message.kind == Message::Kind::kAsk) Answer(from, message);
  } else if (const auto asked = asked_.find(name); asked != asked_.end()) {
    const std::lock_guard lock(asked->second->mutex);
    std::optional<Message>& answer = asked->second->answer;
    if (!answer.has_value() || answer->block < message.block) answer = std::move(message);
    asked->second->answered.notify_one();
  }
}

void RemoteViews::Answer(raft::NodeId to, const Message& question) {
  Kept& kept = kept_.at({question.holder, question.partition});
  if (kept.is_reading || core_->transport()->StillSends(to, transport::ItemKind::kBackup)) return;
  if (question.block == 0) {
    const auto kind = kept.reader != nullptr ? Message::Kind::kBlock : Message::Kind::kFailed;
    return Send(to, {kind, question.holder, question.partition});
  }
  if (question.block == kept.last.block) return Send(to, kept.last);
  if (question.block != kept.last.block + 1) return;
  if (thread_ == nullptr) thread_ = std::make_unique<storage::IoThread>("hf-view");
  kept.is_reading = thread_->TryPost([this, to, answer = question, reader = kept.reader]() mutable {
    const Result<bool> more =
        reader != nullptr ? reader->Next(Source::kBlockBytes, &answer.bytes)
                          : Status::IoError("has lost its view of it to a change of leaders");
    answer.kind = !more.ok()     ? Message::Kind::kFailed
                  : more.value() ? Message::Kind::kBlock
                                 : Message::Kind::kEnd;
    if (answer.kind == Message::Kind::kFailed) answer.bytes = more.status().message();
    if (answer.kind == Message::Kind::kEnd) {
      answer.bytes = reader->membership();
      answer.index = reader->applied().index;
      answer.term = reader->applied().term;
      answer.revision = reader->revision();
    }
    reader = nullptr;
    core_->PostFromAnyThread([this, to, answer = std::move(answer)]() mutable {
      const auto it = kept_.find({answer.holder, answer.partition});
      if (it == kept_.end()) return;
      it->second.is_reading = false;
      if (answer.kind != Message::Kind::kBlock) it->second.reader = nullptr;
      Send(to, it->second.last = std::move(answer));
    });
  });
}

// Each second, while there are views on either side.
void RemoteViews::Watch() {
  if (std::exchange(is_watching_, true)) return;
  core_->RunAfter(kWatchMs, [this] {
    is_watching_ = false;
    const int64_t since_ms = core_->clock().MonotonicMs() - kSilentViewMs;
    std::erase_if(kept_, [since_ms](const auto& one) { return one.second.heard_ms < since_ms; });
    std::erase_if(asked_, [this](const auto& one) {
      const bool is_over = one.second->is_over;
      Send(one.second->node, {is_over ? Message::Kind::kDrop : Message::Kind::kKeep,
                              one.first.first, one.first.second});
      return is_over;
    });
    if (!kept_.empty() || !asked_.empty()) Watch();
  });
}

}  // namespace holdfast::backup
