#include "cluster/split/reshaper.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "cluster/standby/roles.h"
#include "config/descriptors.h"
#include "request/errors.h"

namespace holdfast::cluster {
namespace {

constexpr uint64_t kBusyTickMs = 10;
constexpr uint64_t kOpenTickMs = 100;  // while a change isn't closed
constexpr uint64_t kIdleTickMs = 500;
// For so long a client waits: a merge may have to copy a partition to other nodes first.
constexpr int64_t kJobMs = 30'000;
constexpr size_t kMostJobs = 64;
// Of rebalance-period: for so long a partition stays where somebody has put it.
constexpr int64_t kPinnedPeriods = 360;

const engine::Command* ClusterCommand(const engine::Engine& engine, std::string_view name) {
  return engine.commands().FindSubcommand(*engine.commands().Find("cluster"), name);
}

std::vector<raft::NodeId> Sorted(std::vector<raft::NodeId> ids) {
  std::ranges::sort(ids);
  return ids;
}

// Until then INFO and CLUSTER PARTITIONS wouldn't count the children's keys.
bool AreServedHere(const engine::SlotMap& map, const data::Repartition& repartition) {
  const auto is_unstarted = [&map](const data::Share& child) {
    const engine::SlotMap::Row* const row = map.Find(child.id);
    return row != nullptr && row->standing->awaits_start.load();
  };
  return map.Find(repartition.id()) != nullptr && !map.Serves(repartition.parents[0].id) &&
         std::ranges::none_of(repartition.children, is_unstarted);
}

}  // namespace

std::string NoPartition(uint32_t number) {
  return fmt::format("ERR there is no partition {}: CLUSTER PARTITIONS lists them", number);
}

Reshaper::Reshaper(engine::Engine* engine, Cluster* cluster)
    : engine_(engine),
      core_(&engine->core(0)),
      repartitions_(&engine->repartitions()),
      cluster_(cluster),
      node_(engine->identity().node_id),
      set_shape_(ClusterCommand(*engine, "setshape")),
      set_move_(ClusterCommand(*engine, "setmove")),
      end_(ClusterCommand(*engine, "end")),
      writer_(core_),
      asker_(core_),
      mover_(core_),
      timer_(&core_->loop()) {
  Follow(engine->meta());
}

Reshaper::~Reshaper() = default;

void Reshaper::Stop() {
  stopped_ = true;
  timer_.Stop();
  for (Job& job : std::exchange(jobs_, {})) {
    job.done(job.tried.has_value() ? "INDOUBT this node ends; CLUSTER PARTITIONS tells the outcome"
                                   : "TRYAGAIN this node ends; nothing has changed",
             0);
  }
}

// ---- The shape

void Reshaper::OnReset(const data::Keyspace& keyspace) {
  if (!HasMetaRecord(keyspace, engine::kShapeKey)) Take({});
}

void Reshaper::OnChange(const MetaChange& change) {
  if (!change.is_deleted) Take(change.value);
}

void Reshaper::OnRead(const Batch& batch) {
  if (!batch.has_changes || batch.is_keyspace) return;
  // A round tells the other nodes now what is committed.
  if (cluster_ != nullptr && engine_->meta().ready()) engine_->meta().reads().UseRound();
}

void Reshaper::Take(std::string_view record) {
  Result<Shape> shape = Shape::Decode(record, engine_->map().founded());
  if (!shape.ok()) Fatal(shape.status().message());
  shape_ = std::move(shape).value();
  repartitions_->Follow(shape_);
  TickSoon();
}

void Reshaper::TickSoon() {
  if (std::exchange(ticks_soon_, true)) return;
  core_->PostFromAnyThread([this] {
    ticks_soon_ = false;
    Tick();
  });
}

void Reshaper::Tick() {
  if (stopped_) return;
  Shape next = shape_;
  // After a recovery or a restore only this node knows it.
  if (repartitions_->shape().version > shape_.version) {
    Write(repartitions_->shape());
  } else {
    MindChanges(&next);
    std::erase_if(jobs_, [this, &next](Job& job) { return !Advance(&job, &next); });
  }
  if (next != shape_) {
    ++next.version;
    Write(std::move(next));
  }
  if (NowMs() - period_ms_ >= core_->config().rebalance_period_ms) EndPeriod();
  const bool is_busy =
      !jobs_.empty() || !std::ranges::all_of(shape_.changes, &Shape::Change::is_done);
  const uint64_t ms = is_busy ? kBusyTickMs : shape_.changes.empty() ? kIdleTickMs : kOpenTickMs;
  const auto period_ms = static_cast<uint64_t>(core_->config().rebalance_period_ms);
  timer_.Start(std::min(ms, period_ms), 0, [this] { TickSoon(); });
}

// Of nodes that write the same version, the first one wins. The others begin anew from that.
void Reshaper::Write(Shape next) {
  if (writer_.pending() > 0 || written_ >= next.version) return;
  writer_.CallOn(engine_->map().meta().id, *set_shape_, {"CLUSTER", "SETSHAPE", next.Encode()},
                 [this, version = next.version](const resp::Reply& reply) {
                   if (!reply.is_error()) written_ = version;
                 });
}

// ---- What is asked for

std::string_view Reshaper::WhyRefuse(size_t waiting) const {
  if (stopped_) return "TRYAGAIN this node ends; nothing has changed";
  if (waiting >= kMostJobs) return "TRYAGAIN too many splits, merges or moves wait at this node";
  return {};
}

void Reshaper::Add(Job job) {
  if (const std::string_view why = WhyRefuse(jobs_.size()); !why.empty()) {
    return job.done(std::string(why), 0);
  }
  // Another node may have answered this client a moment ago.
  core_->CatchUp(engine_->map().meta().id, [this, job = std::move(job)]() mutable {
    if (stopped_) return Add(std::move(job));
    job.until_ms = NowMs() + kJobMs;
    jobs_.push_back(std::move(job));
    TickSoon();
  });
}

bool Reshaper::Advance(Job* job, Shape* next) {
  const auto end = [job](const std::string& error, uint32_t number = 0) {
    job->done(error, number);
    return false;
  };
  const auto cannot = [job](std::string_view code, std::string_view why) {
    return fmt::format("{} partition {} can't be {}: {}", code, job->number, job->verb, why);
  };
  if (job->tried.has_value() && shape_.version >= job->version) {
    const data::Repartition& tried = *job->tried;
    const Shape::Change* const change = shape_.FindChange(tried.id());
    const bool is_done = std::ranges::count(shape_.partitions, tried.children.back()) > 0 ||
                         (change != nullptr && change->repartition == tried && change->is_done);
    if (is_done && AreServedHere(engine_->map(), tried))
      return end({}, tried.children.back().number);
    if (shape_.dropped == tried.id()) {
      // A merge may have been planned before the meta group heard that a move had begun.
      Shape scratch = shape_;
      const bool is_early =
          tried.merges() && std::ranges::count(shape_.partitions, tried.parents[0]) > 0 &&
          job->plan(tried.parents[0], &scratch).status().code() == Code::kNotFound;
      if (!is_early) return end(cannot("TRYAGAIN", shape_.why_dropped));
    }
    if (!is_done && (change == nullptr || change->repartition != tried)) job->tried.reset();
  }
  if (NowMs() >= job->until_ms) {
    if (!job->tried.has_value()) return end(cannot("TRYAGAIN", job->obstacle));
    return end(
        fmt::format("INDOUBT partition {} isn't {} yet: it has no leader, or runs a long script. "
                    "CLUSTER PARTITIONS tells the outcome",
                    job->number, job->verb));
  }
  const bool may_write = *next == shape_ && writer_.pending() == 0 && written_ <= shape_.version;
  if (!may_write || (job->tried.has_value() && shape_.version >= job->version)) return true;
  const auto share = std::ranges::find(shape_.partitions, job->number, &data::Share::number);
  if (share == shape_.partitions.end()) return end(NoPartition(job->number));
  if (engine_->LeaderOf(engine_->map().meta().id) == raft::kNoNode) {
    job->obstacle = "the cluster has no leader";
    return true;
  }
  // What was written may yet be committed, so nothing is refused until that version is known.
  if (job->tried.has_value()) {
    *next = job->planned;
    return true;
  }
  job->obstacle = "an earlier split or merge of it is under way";
  if (shape_.PlannedFor(share->id) != nullptr) return true;
  const std::string_view busy = engine_->map().Get(share->id).standing->why_busy();
  if (!busy.empty()) return end(cannot("TRYAGAIN", "a script keeps it busy"));
  Result<uint32_t> planned = job->plan(*share, next);
  if (planned.ok() && next->AllGroups().size() >= engine::MostStores(core_->config())) {
    *next = shape_;
    const std::string why = "the limit of open files (ulimit -n) has no room for more stores";
    planned = shape_.changes.empty() ? Status::NoSpace(why + ": raise it on all nodes")
                                     : Status::NotFound(why + " before old ones are deleted");
  }
  job->obstacle = planned.status().message();
  if (planned.status().code() == Code::kNotFound) return true;
  if (!planned.ok()) return end(cannot("ERR", job->obstacle));
  job->tried = next->FindChange(planned.value())->repartition;
  job->version = shape_.version + 1;
  job->planned = *next;
  return true;
}

void Reshaper::Split(uint32_t number, std::optional<uint16_t> slot, Done done) {
  const auto plan = [slot](const data::Share& share, Shape* shape) {
    return shape->PlanSplit(share.id, slot.value_or((share.first + share.last + 1) / 2));
  };
  Add({"split", number, plan, std::move(done)});
}

void Reshaper::MoveToOtherCore(uint32_t number, Done done) {
  const auto plan = [](const data::Share& share, Shape* shape) -> Result<uint32_t> {
    if (share.first == 0) return Status::InvalidArgument("the first one stays on core 0");
    return shape->PlanRenewal(share.id);
  };
  Add({"moved", number, plan, std::move(done)});
}

void Reshaper::Merge(uint32_t number, bool is_asked, Done done) {
  const auto plan = [this, is_asked](const data::Share& share, Shape* shape) -> Result<uint32_t> {
    const auto second = std::ranges::find(shape->partitions, share) + 1;
    if (second != shape->partitions.end()) {
      if (shape->PlannedFor(second->id) != nullptr) {
        return Status::NotFound("a split or merge of the next one is under way");
      }
      if (!is_asked && WasMoved(second->id)) {
        return Status::InvalidArgument("the next one has been moved meanwhile");
      }
      RETURN_IF_ERROR(ColocateCopies(share, *second));
    }
    return shape->PlanMerge(share.id);
  };
  Add({"merged", number, plan, std::move(done)});
}

Status Reshaper::ColocateCopies(const data::Share& first, const data::Share& second) {
  if (cluster_ == nullptr) return Status::Ok();
  const View& view = cluster_->view(*core_);
  for (const auto& [id, node] : view.nodes) {
    const bool is_member = view.RecordOf(first.id).Has(id) || view.RecordOf(second.id).Has(id);
    if (!is_member || id == node_ || core_->Reaches(id)) continue;
    return Status::InvalidArgument(
        fmt::format("node {} at {} has a copy, and is away: start it, or CLUSTER REMOVENODE it",
                    FormatId(id), node.cluster_address));
  }
  const Plans& plans = view.plans;
  const std::vector<raft::NodeId> voters = Sorted(view.RecordOf(first.id).voters);
  const auto rests_there = [&](uint32_t id) {
    const Plan plan = plans.Of(id);
    return voters == Sorted(view.RecordOf(id).voters) &&
           (plan.voters.empty() || plan.voters == voters);
  };
  const bool has_same_voters = !voters.empty() && rests_there(first.id) && rests_there(second.id);
  if (has_same_voters &&
      Sorted(view.RecordOf(first.id).learners) == Sorted(view.RecordOf(second.id).learners)) {
    return Status::Ok();
  }
  const Plan plan = plans.Lasting(first.id);
  const bool has_same_standbys = plan.standbys == plans.Lasting(second.id).standbys;
  const bool is_planned = plan.voters == plans.Lasting(second.id).voters && has_same_standbys &&
                          plans.pins.contains(first.id) && plans.pins.contains(second.id);
  if (!plan.voters.empty() && !is_planned && asker_.pending() == 0) {
    const auto ignore = [](const resp::Reply&) {};
    std::vector<std::string> call = {"CLUSTER", "SETPLACE", "0", PlanKey(second.id),
                                     PlaceValue(plan)};
    for (const uint32_t id : {first.id, second.id}) {
      asker_.Call({"CLUSTER", "SETPLACE", PinnedMs(), std::string(kIfPrefix) + PinKey(id), "",
                   PinKey(id), PlaceValue(kPinOfMerge)},
                  ignore);
      const auto [condition, seen] = plans.IfUnchanged(id);
      call.insert(call.end(), {condition, seen});
    }
    asker_.Call(std::move(call), ignore);
  }
  const auto has_second = [&](raft::NodeId id) { return HasFullCopy(view, id, second.id); };
  const bool is_borrowed =
      (has_same_voters && has_same_standbys && std::ranges::all_of(plan.standbys, has_second)) ||
      plans.IsGathered(first.id) != plans.IsGathered(second.id);
  return Status::NotFound(is_borrowed ? "a node has borrowed a copy of only one of the two"
                                      : "the two are still on their way to the same nodes");
}

bool Reshaper::WasMoved(uint32_t id) const {
  return cluster_ != nullptr && cluster_->view(*core_).plans.MovedMs(id) != 0;
}

std::string Reshaper::PinnedMs() const {
  return std::to_string(
      std::clamp<int64_t>(kPinnedPeriods * core_->config().rebalance_period_ms, kJobMs, INT32_MAX));
}

// The meta group decides, since only it knows the latest plan and shape.
void Reshaper::Move(uint32_t number, raft::NodeId from, raft::NodeId to, Done done) {
  if (cluster_ == nullptr) return done(std::string(engine::kNoCluster), 0);
  if (const std::string_view why = WhyRefuse(mover_.pending()); !why.empty()) {
    return done(std::string(why), 0);
  }
  mover_.CallOn(
      engine_->map().meta().id, *set_move_,
      {"CLUSTER", "SETMOVE", std::to_string(number), FormatId(from), FormatId(to), PinnedMs()},
      [number, done = std::move(done)](const resp::Reply& reply) mutable {
        done(reply.is_error() ? reply.string : std::string(), number);
      });
}

raft::NodeId Reshaper::FindAbsent() const {
  if (cluster_ == nullptr) return raft::kNoNode;
  const View& view = cluster_->view(*core_);
  for (const auto& [id, node] : view.nodes) {
    if (!node.present() || id == node_) continue;
    if (!core_->Reaches(id) || view.plans.hanging.contains(id)) return id;
  }
  return raft::kNoNode;
}

// ---- By itself

void Reshaper::EndPeriod() {
  // Otherwise a core that takes longer than a period would fall ever further behind.
  if (std::exchange(is_measuring_, true)) return;
  period_ms_ = NowMs();
  const auto measure = [](engine::Core& core) {
    std::vector<PartitionFigures> figures;
    for (const auto& partition : core.partitions()) {
      if (partition->is_meta() || !core.engine().map().Serves(partition->id())) continue;
      figures.push_back(MeasurePartition(*partition, core.config().partition_max_bytes));
    }
    return figures;
  };
  using OfCore = std::vector<PartitionFigures>;
  engine_->Gather<OfCore>(*core_, measure, [this](const std::vector<OfCore>& of_cores) {
    is_measuring_ = false;
    NodeFigures all;
    all.cores = engine_->cores();
    for (const OfCore& one : of_cores) all.partitions.append_range(one);
    std::ranges::sort(all.partitions, {}, [](const auto& one) { return one.slots.first; });
    Decide(std::move(all));
  });
}

void Reshaper::Decide(NodeFigures figures) {
  using enum ShapePolicy::Wish::Kind;
  figures.at_ms = NowMs();
  figures.nodes = cluster_ == nullptr ? 1 : cluster_->view(*core_).members();
  figures.least_partitions = std::max<size_t>(engine_->configured_partitions(), 1);
  figures.max_bytes = core_->config().partition_max_bytes;
  for (PartitionFigures& one : figures.partitions) one.was_moved = WasMoved(one.id);
  const std::optional<ShapePolicy::Wish> wish = policy_.EndPeriod(figures);
  for (const engine::SlotMap::Row& row : engine_->map().partitions()) {
    row.standing->load = policy_.LoadOf(row.id);
  }
  if (!wish.has_value()) return;
  if (wish->kind == kTell) return LogWarning("partition {}: {}", wish->number, wish->why);
  // One at a time, and none that would have to wait for a node.
  if (!core_->config().rebalance || !shape_.changes.empty() || !jobs_.empty() ||
      FindAbsent() != raft::kNoNode ||
      core_->FindPartition(engine_->map().first().id)->keyspace().has_source()) {
    return;
  }
  Done tell = [why = wish->why, number = wish->number](const std::string& error, uint32_t) {
    if (error.empty()) return LogNotice("partition {}: that was because {}", number, why);
    LogNotice("{}; it is wanted because {}", error.substr(error.find(' ') + 1), why);
  };
  if (wish->kind == kSplit)
    Split(wish->number, wish->slot, std::move(tell));
  else if (wish->kind == kMerge)
    Merge(wish->number, /*is_asked=*/false, std::move(tell));
  else
    MoveToOtherCore(wish->number, std::move(tell));
}

}  // namespace holdfast::cluster
