// A member's part in a check of the copies.
#include <absl/synchronization/notification.h>

#include <algorithm>
#include <utility>

#include "base/processors.h"
#include "cluster/repair/copy_checks.h"

namespace holdfast::cluster {
namespace {

constexpr size_t kMostCheckJobs = 16;
// For so long a store is held at most, and a silent coordinator awaited.
constexpr int64_t kCheckPatienceMs = 5000;
// A slow check rests so many times as long as it has computed.
constexpr int64_t kRestFactor = 100;

absl::Duration ThreadTime() { return absl::Nanoseconds(ThreadCpuNs()); }

}  // namespace

struct CopyChecks::Job {
  enum class Stage : uint8_t { kNew, kHolding, kHeld, kShowing, kReading };
  Stage stage = Stage::kNew;
  raft::NodeId coordinator = raft::kNoNode;
  Message answer;
  int64_t began_ms = 0;
  int64_t heard_ms = 0;
  absl::Notification ended;  // any thread
};

CopyChecks::~CopyChecks() {
  for (const auto& [check, job] : jobs_) {
    if (!job->ended.HasBeenNotified()) job->ended.Notify();
  }
}

void CopyChecks::Answer(raft::NodeId to, const Message& question) {
  if (!jobs_.contains(question.check)) {
    if (jobs_.size() == kMostCheckJobs || question.at.index != 0) return;
    Job& job = *(jobs_[question.check] = std::make_shared<Job>());
    job.coordinator = to;
    job.answer = question;
    job.began_ms = NowMs();
  }
  const std::shared_ptr<Job> job = jobs_.at(question.check);
  job->heard_ms = NowMs();
  if (job->answer.kind == Message::Kind::kAsk) return Hold(job);
  Send(to, job->answer);
  if (job->stage != Job::Stage::kHeld || question.at.index == 0) return;
  job->stage = Job::Stage::kShowing;
  core_->AtPartition(question.partition, [this, job, question](engine::Core& there) {
    const auto show = [this, job, core = core_](std::shared_ptr<storage::Store> store) {
      auto reader = store ? std::make_shared<data::DigestReader>(std::move(store)) : nullptr;
      core->PostFromAnyThread([this, job, reader = std::move(reader)] { Read(job, reader); });
    };
    there.persister().ShowAt(there.FindPartition(question.partition), question.check, question.at,
                             show);
  });
}

// If a backup or another check holds the store, the next question tries again.
void CopyChecks::Hold(const std::shared_ptr<Job>& job) {
  if (job->stage != Job::Stage::kNew) return;
  const uint32_t id = job->answer.partition;
  if (!core_->engine().map().Serves(id) || !core_->engine().HasCopy(id)) {
    return End(job.get(), {{}, "the node has no copy at present"});
  }
  job->stage = Job::Stage::kHolding;
  core_->AtPartition(id, [this, job, id, check = job->answer.check](engine::Core& there) {
    engine::Partition* const partition = there.FindPartition(id);
    data::AppliedState at;
    if (partition->applied_index() > 0 && there.persister().HoldStores(check, partition)) {
      at = {partition->applied_index(), partition->replica()->TermAt(partition->applied_index())};
    }
    there.Post(0, [this, job, at] {
      job->stage = at.index == 0 ? Job::Stage::kNew : Job::Stage::kHeld;
      if (at.index == 0 || job->ended.HasBeenNotified()) return;
      job->answer.kind = Message::Kind::kWorking;
      job->answer.at = at;
      Send(job->coordinator, job->answer);
    });
  });
}

void CopyChecks::Read(const std::shared_ptr<Job>& job, std::shared_ptr<data::DigestReader> reader) {
  if (reader == nullptr) return End(job.get(), {{}, "its store was needed for other work"});
  job->stage = Job::Stage::kReading;
  const bool is_slow = job->answer.is_slow;
  auto read = [this, job, is_slow, reader = std::move(reader), rate = core_->config().scrub_rate] {
    absl::Duration used = ThreadTime();
    Result<data::Digest> digest = reader->Read([&](uint64_t bytes) {
      const absl::Duration before = std::exchange(used, ThreadTime());
      const absl::Duration rest =
          std::max(kRestFactor * (used - before), absl::Microseconds(bytes * 1'000'000 / rate));
      if (is_slow) job->ended.WaitForNotificationWithTimeout(rest);
      return job->ended.HasBeenNotified() ? Status::IoError("given up") : Status::Ok();
    });
    core_->PostFromAnyThread([this, job, digest = std::move(digest)] {
      End(job.get(), {digest.ok() ? digest.value() : data::Digest(), digest.status().message()});
    });
  };
  std::unique_ptr<storage::IoThread>& thread = threads_[is_slow ? 1 : 0];
  if (thread == nullptr) thread = std::make_unique<storage::IoThread>("hf-check", kMostCheckJobs);
  if (!thread->TryPost(std::move(read))) End(job.get(), {{}, "too many checks are under way"});
}

void CopyChecks::End(Job* job, CheckedCopies::Copy copy) {
  if (job->ended.HasBeenNotified()) return;
  job->ended.Notify();
  job->answer.kind = Message::Kind::kDone;
  job->answer.copy = std::move(copy);
  Send(job->coordinator, job->answer);
  core_->AtPartition(job->answer.partition, [check = job->answer.check](engine::Core& there) {
    there.persister().EndHold(check);
  });
}

void CopyChecks::TickJobs() {
  const int64_t since_ms = NowMs() - kCheckPatienceMs;
  for (const auto& [check, job] : jobs_) {
    const uint32_t id = job->answer.partition;
    if (job->heard_ms < since_ms || core_->draining() || !core_->engine().map().Serves(id)) {
      End(job.get(), {{}, "it was interrupted"});
    } else if (job->stage != Job::Stage::kReading) {
      if (job->began_ms < since_ms) End(job.get(), {{}, "the node lags behind the others"});
    } else {
      // A snapshot or a move doesn't wait for the reader.
      core_->AtPartition(id, [this, id, job = job](engine::Core& there) {
        if (there.persister().HoldStore(there.FindPartition(id)) != nullptr) return;
        there.Post(0, [this, job] { End(job.get(), {{}, "its copy is being replaced"}); });
      });
    }
  }
  std::erase_if(jobs_, [since_ms](const auto& one) { return one.second->heard_ms < since_ms; });
}

}  // namespace holdfast::cluster
