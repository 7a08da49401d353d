// A member's part in a check of the copies.
#include <absl/synchronization/notification.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/processors.h"
#include "cluster/repair/copy_checks.h"

namespace holdfast::cluster {
namespace {

constexpr size_t kMostCheckJobs = 16;
// The longest time for which a member holds its store, or waits for a silent coordinator.
constexpr int64_t kCheckPatienceMs = 5000;
// A slow check sleeps for this multiple of the processor time that it has used.
constexpr int64_t kRestFactor = 100;

absl::Duration ThreadTime() { return absl::Nanoseconds(ThreadCpuNs()); }

}  // namespace

struct CopyChecks::Job {
  // A job passes through these in order, except that kHolding may lead back to kNew. It can end in
  // any of them, and keeps its stage then.
  enum class Stage : uint8_t {
    kNew,
    kHolding,  // the partition's core is asked to hold the store
    kHeld,     // the coordinator has yet to name the entry
    kShowing,  // the store is written up to that entry
    kReading,  // a thread computes the digest
  };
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
  CHECK(question.kind == Message::Kind::kAsk);
  if (!jobs_.contains(question.check)) {
    if (jobs_.size() == kMostCheckJobs || question.at.index != 0) return;
    auto added = std::make_shared<Job>();
    added->coordinator = to;
    added->answer = question;
    added->began_ms = NowMs();
    jobs_[question.check] = std::move(added);
  }
  CHECK(jobs_.size() <= kMostCheckJobs);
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
      CHECK(job->stage == Job::Stage::kHolding);
      job->stage = at.index == 0 ? Job::Stage::kNew : Job::Stage::kHeld;
      if (at.index == 0 || job->ended.HasBeenNotified()) return;
      job->answer.kind = Message::Kind::kWorking;
      job->answer.at = at;
      Send(job->coordinator, job->answer);
    });
  });
}

void CopyChecks::Read(const std::shared_ptr<Job>& job, std::shared_ptr<data::DigestReader> reader) {
  CHECK_MSG(job->stage == Job::Stage::kShowing, "a digest before the coordinator named the entry");
  if (reader == nullptr) return End(job.get(), {{}, "its store was needed for other work"});
  job->stage = Job::Stage::kReading;
  const bool is_slow = job->answer.is_slow;
  auto read = [this, job, is_slow, reader = std::move(reader), rate = core_->config().scrub_rate] {
    absl::Duration used = ThreadTime();
    Result<data::Digest> digest = reader->Read([&](uint64_t bytes) {
      const absl::Duration before = std::exchange(used, ThreadTime());
      const absl::Duration for_processor = kRestFactor * (used - before);
      const absl::Duration for_disk = absl::Microseconds(bytes * 1'000'000 / rate);
      const absl::Duration rest = std::max(for_processor, for_disk);
      if (is_slow) job->ended.WaitForNotificationWithTimeout(rest);
      return job->ended.HasBeenNotified() ? Status::IoError("given up") : Status::Ok();
    });
    core_->PostFromAnyThread([this, job, digest = std::move(digest)] {
      End(job.get(), {digest.ok() ? digest.value() : data::Digest(), digest.status().message()});
    });
  };
  std::unique_ptr<storage::IoThread>& thread = threads_[is_slow ? 1 : 0];
  if (thread == nullptr) thread = std::make_unique<storage::IoThread>("hf-check", kMostCheckJobs);
  const bool posted = thread->TryPost(std::move(read));
  if (!posted) End(job.get(), {{}, "too many checks are under way"});
}

void CopyChecks::End(Job* job, CheckedCopies::Copy copy) {
  const bool has_ended = job->ended.HasBeenNotified();
  CHECK(has_ended == (job->answer.kind == Message::Kind::kDone));
  if (has_ended) return;
  CHECK_MSG(copy.digest.empty() || job->stage == Job::Stage::kReading, "a digest of no store");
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
      // The job ends when a snapshot or a move wants the store, so that these needn't wait for it.
      core_->AtPartition(id, [this, id, job](engine::Core& there) {
        if (there.persister().HoldStore(there.FindPartition(id)) != nullptr) return;
        there.Post(0, [this, job] { End(job.get(), {{}, "its copy is being replaced"}); });
      });
    }
  }
  std::erase_if(jobs_, [since_ms](const auto& one) {
    const Job& job = *one.second;
    if (job.heard_ms >= since_ms) return false;
    CHECK_MSG(job.ended.HasBeenNotified(), "a job is forgotten while it may hold a store");
    return true;
  });
}

}  // namespace holdfast::cluster
