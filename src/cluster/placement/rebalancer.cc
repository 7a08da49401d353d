#include "cluster/placement/rebalancer.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <tuple>
#include <utility>

#include "base/log.h"
#include "base/numbers.h"
#include "cluster/meta/settings.h"
#include "cluster/split/shape_policy.h"
#include "cluster/standby/roles.h"
#include "engine/route/destination.h"
#include "engine/route/forwarding.h"

namespace holdfast::cluster {
namespace {

// Of rebalance-period: the load is the mean of so many, and copies stay for so many.
constexpr double kPeriodsOfMean = 30;
constexpr int64_t kPeriodsOfCopies = 6;
// However short a period is, a copy has to outlast an election.
constexpr int64_t kLeastCopyMs = 3000;
constexpr uint32_t kIdleNode = 25;  // in percent; see NodeReport
// Smaller changes aren't worth an entry of the meta group: in percent, and in bytes or tenths.
constexpr double kLeastLoadChange = 5;
constexpr uint64_t kLeastBytesChange = uint64_t{1} << 20;

int64_t CopyMs(const engine::Config& config) {
  return std::max(kLeastCopyMs, kPeriodsOfCopies * config.rebalance_period_ms);
}

// Leaders need some seconds to move, however short a period is.
int64_t TrialMs(const engine::Config& config) {
  return std::max<int64_t>(6000, 6 * config.rebalance_period_ms);
}

// Counters begin anew at CONFIG RESETSTAT.
double GrowthOf(uint64_t* before, uint64_t now) {
  const uint64_t last = std::exchange(*before, now);
  return static_cast<double>(now - (last <= now ? last : 0));
}

// Whether the change isn't worth a report.
bool IsAbout(uint64_t known, uint64_t bytes) {
  return std::max(bytes, known) - std::min(bytes, known) <= std::max(kLeastBytesChange, known / 10);
}

// Of the partitions that the node has no copy of; not 0 if there are any.
uint64_t BytesLacked(const View& view, raft::NodeId node, const std::vector<uint32_t>& partitions) {
  uint64_t bytes = 0;
  for (const uint32_t id : partitions) {
    if (!view.RecordOf(id).Has(node)) bytes += view.plans.BytesOf(id) + 1;
  }
  return bytes;
}

// Of the copies that the node has, or is about to get, beyond its plans.
uint64_t BytesLent(const View& view, const engine::SlotMap& map, raft::NodeId node,
                   const std::vector<uint32_t>& more) {
  const Plans& plans = view.plans;
  uint64_t bytes = 0;
  for (const uint32_t id : map.partition_ids()) {
    const bool is_lent = plans.Borrows(node, id) || std::ranges::count(more, id) > 0 ||
                         (plans.gathering.node == node && plans.IsGathered(id));
    const std::vector<raft::NodeId> voters = plans.Lasting(id).voters;
    if (is_lent && !voters.empty() && !Contains(voters, node)) bytes += plans.BytesOf(id);
  }
  return bytes;
}

// Copies count for maxmemory, and would have the node's own keys evicted. Nodes have like shares,
// so this one's memory stands in for another's.
bool HasRoomFor(const engine::Core& core, const View& view, raft::NodeId node,
                const std::vector<uint32_t>& partitions) {
  const uint64_t lacked = BytesLacked(view, node, partitions);
  const uint64_t limit = core.config().maxmemory_bytes;
  if (lacked == 0) return true;
  const uint64_t lent = BytesLent(view, core.engine().map(), node, partitions);
  if (std::max(lacked, lent) > core.config().borrow_max_bytes) return false;
  if (limit == 0) return true;
  uint64_t planned = lacked;
  for (const uint32_t id : core.engine().map().partition_ids()) {
    if (view.RecordOf(id).Has(node)) planned += view.plans.BytesOf(id);
  }
  return std::max(planned, core.UsedMemory() + lacked) <= limit;
}

// As a leader it would refuse writes.
bool WouldFillDisk(const View& view, raft::NodeId node, uint64_t bytes) {
  const auto it = view.plans.reports.find(node);
  return it != view.plans.reports.end() && it->second.room <= bytes + kLeastBytesChange;
}

uint64_t FamilyOf(const View& view, uint32_t partition) {
  if (view.plans.IsGathered(partition)) return engine::PartitionStanding::kGathered;
  if (!view.plans.has_places()) return 0;
  // The steps of a switch are reported one by one. Transactions would be distributed meanwhile,
  // just when each of their rounds crosses the link.
  const std::vector<raft::NodeId>& voters = view.RecordOf(partition).voters;
  const bool switches =
      std::ranges::any_of(voters, [&view](raft::NodeId id) { return view.plans.IsStandby(id); });
  return Hash64(FormatIds(switches ? view.plans.Lasting(partition).voters : voters)) | uint64_t{1}
                                                                                           << 63;
}

// Each plan among the records replaces only the one that was seen.
void AddConditions(const Plans& seen, const engine::SlotMap& map, PlaceRecords* records) {
  const std::map<std::string, std::string> written(records->begin(), records->end());
  for (const uint32_t id : map.group_ids()) {
    if (written.contains(PlanKey(id))) records->push_back(seen.IfUnchanged(id));
  }
}

// The condition that there is no such record yet.
std::pair<std::string, std::string> IfNoRecord(std::string_view name) {
  return {std::string(kIfPrefix).append(name), ""};
}

}  // namespace

Rebalancer::Rebalancer(engine::Engine* engine)
    : engine_(engine),
      node_(engine->identity().node_id),
      sides_(engine->cores()),
      eviction_(engine) {
  for (uint32_t i = 0; i < engine->cores(); ++i) {
    sides_[i].core = &engine->core(i);
    sides_[i].self = std::make_unique<engine::InternalClient>(sides_[i].core);
  }
}

void Rebalancer::TakeView(const engine::Core& core, std::shared_ptr<const View> view) {
  for (const engine::SlotMap::Row& row : engine_->map().partitions()) {
    // A child is where its parents were, also before it has said so.
    const bool is_known = !view->plans.has_places() || !view->RecordOf(row.id).voters.empty();
    if (row.core == core.number() && is_known) row.standing->NoteFamily(FamilyOf(*view, row.id));
  }
  sides_[core.number()].view = std::move(view);
  sides_[core.number()].judged_by.reset();
}

void Rebalancer::Write(Side* side, const PlaceRecords& records, int64_t lasts_ms) {
  if (records.empty()) return;
  std::vector<std::string> call = {"CLUSTER", "SETPLACE", std::to_string(lasts_ms)};
  for (const auto& [name, value] : records) call.insert(call.end(), {name, value});
  side->self->Call(call, [](const resp::Reply& reply) {
    if (reply.is_error()) LogVerbose("the cluster's plans were not changed: {}", reply.string);
  });
}

bool Rebalancer::Reaches(const Side& side, raft::NodeId node) const {
  return node == node_ || side.core->Reaches(node);
}

void Rebalancer::Tick(const engine::Core& core, bool disk_hangs) {
  Side* const side = &sides_[core.number()];
  side->disk_hangs = disk_hangs;
  // A standby may have more partitions than any voter, and must not cost them their keys.
  if (!side->view->plans.IsStandby(node_)) eviction_.Tick(*side->core, *side->view);
  if (side->self->pending() > 0) return;
  const int64_t now_ms = core.clock().MonotonicMs();
  if (now_ms - side->period_ms >= core.config().rebalance_period_ms) {
    Measure(side, now_ms);
    ReportPairs(side);
    if (core.number() == 0) ReportRate(side);
  }
  ReportBytes(side);
  const NodeRecord* const own = side->view->Find(node_);
  if (core.number() != 0 || own == nullptr) return;
  if (own->state != NodeState::kRemoved) ReportDisk(side, now_ms);
  // While its disk hangs the node doesn't see its own reports. It would repeat them at each tick,
  // and soon be too far behind for Users::ReadAheadOfDisk.
  if (own->present() && !disk_hangs) {
    ReportNode(side);
    ReportBorrowed(side, now_ms);
  }
  MakePlans(side, now_ms);
  // A Redis that is followed may be silent for longer than a gathering lasts.
  engine::Partition* const first = side->core->FindPartition(engine_->map().first().id);
  if (!side->view->plans.of_partitions.empty() && first->ready() &&
      first->keyspace().has_source()) {
    Gather(core, engine_->map().partition_ids());
  }
}

// ---- Reports

bool Rebalancer::ReportsUsage(const Side& side) const {
  const NodeRecord* const own = side.view->Find(node_);
  return own != nullptr && own->present() && !side.disk_hangs && side.core->config().rebalance &&
         engine_->map().is_divided();
}

void Rebalancer::Measure(Side* side, int64_t now_ms) {
  const engine::CoreStats& stats = *side->core->stats();
  uint64_t multi_partition_commands = stats.far_transactions;
  for (const auto& one : side->core->partitions())
    multi_partition_commands += one->load().transactions_spread;
  const auto ms = static_cast<double>(now_ms - std::exchange(side->period_ms, now_ms));
  const double busy = GrowthOf(&side->turn_ns, stats.turn_ns) / 1e6 / ms;
  const double commands = GrowthOf(&side->commands, stats.commands_processed);
  const double weight = 1 - std::exp(-4 * ms / static_cast<double>(TrialMs(side->core->config())));
  side->rate = side->rate + weight * (1000 * commands / ms - side->rate);
  const double multi_partition =
      GrowthOf(&side->multi_partition_commands, multi_partition_commands) / std::max(1.0, commands);
  side->busy = side->busy + (100 * std::min(1.0, busy) - side->busy) / kPeriodsOfMean;
  side->multi_partition =
      side->multi_partition +
      (100 * std::min(1.0, multi_partition) - side->multi_partition) / kPeriodsOfMean;
}

void Rebalancer::ReportBytes(Side* side) {
  const View& view = *side->view;
  const size_t factor = FactorOf(view, side->core->config().replication_factor);
  if (!view.plans.has_places() && !HasMoreNodesThan(view, factor)) return;
  PlaceRecords records;
  for (const auto& partition : side->core->partitions()) {
    if (!partition->ready() || partition->is_meta()) continue;
    const uint64_t bytes = BytesOf(*partition);
    const uint64_t known = view.plans.BytesOf(partition->id());
    if (!IsAbout(known, bytes)) records.emplace_back(BytesKey(partition->id()), PlaceValue(bytes));
  }
  Write(side, records);
}

// A pair is remembered over a weekend, so that its partitions don't move apart while clients rest.
void Rebalancer::ReportPairs(Side* side) {
  constexpr int64_t kDayMs = 24 * 3600 * 1000;
  constexpr size_t kMostPairRecords = 1024;
  const auto& known = side->view->plans.pairs;
  const auto now_ms = static_cast<uint64_t>(side->core->NowMs());
  PlaceRecords records;
  for (const auto& [lower, higher] : side->core->forwarding().affinity().Take()) {
    const auto it = known.find(PairOf(lower, higher));
    const bool is_due = it == known.end() ? known.size() + records.size() < kMostPairRecords
                                          : it->second + kDayMs < now_ms;
    if (is_due) records.emplace_back(PairKey(PairOf(lower, higher)), PlaceValue(now_ms));
  }
  if (ReportsUsage(*side)) Write(side, records, 4 * kDayMs);
}

void Rebalancer::ReportRate(Side* side) {
  constexpr double kLeastRateChange = 100;  // the reports themselves are commands
  if (!ReportsUsage(*side)) return;
  double rate = 0;
  for (const Side& one : sides_) rate += one.rate;
  const auto it = side->view->plans.rates.find(node_);
  const double known = it == side->view->plans.rates.end() ? 0 : static_cast<double>(it->second);
  if (std::abs(rate - known) < std::max(kLeastRateChange, known / 50)) return;
  Write(side, {{RateKey(node_), PlaceValue(static_cast<uint64_t>(rate))}});
}

void Rebalancer::ReportNode(Side* side) {
  const Side& busiest =
      *std::ranges::max_element(sides_, {}, [](const Side& one) { return one.busy.load(); });
  const engine::Config& config = side->core->config();
  const NodeReport report{static_cast<uint32_t>(config.weight), config.zone,
                          static_cast<uint32_t>(busiest.busy),
                          static_cast<uint32_t>(busiest.multi_partition), side->core->DiskRoom()};
  const auto it = side->view->plans.reports.find(node_);
  if (it != side->view->plans.reports.end()) {
    const NodeReport& known = it->second;
    const auto is_close = [](double a, double b) { return std::abs(a - b) < kLeastLoadChange; };
    if (known.weight == report.weight && known.zone == report.zone &&
        is_close(known.busy, report.busy) &&
        is_close(known.multi_partition, report.multi_partition) &&
        (known.multi_partition == 0) == (report.multi_partition == 0) &&
        IsAbout(known.room, report.room)) {
      return;
    }
  }
  Write(side, {{ReportKey(node_), PlaceValue(report)}});
}

void Rebalancer::ReportDisk(Side* side, int64_t now_ms) {
  constexpr int64_t kAgainMs = 1000;
  if (!side->disk_hangs && !side->view->plans.hanging.contains(node_)) return;
  if (now_ms - disk_reported_ms_ < kAgainMs) return;
  disk_reported_ms_ = now_ms;
  PlaceRecords records;
  records.emplace_back(HangsKey(node_), side->disk_hangs ? PlaceValue(uint64_t{1}) : "");
  if (side->disk_hangs) records.push_back(IfNoRecord(HangsKey(node_)));
  Write(side, records);
}

void Rebalancer::ReportLag(int64_t lag_ms) {
  constexpr int64_t kMuchLagMs = 5000;
  constexpr int64_t kAgainMs = 1000;
  Side* const side = &sides_[0];
  const int64_t now_ms = side->core->clock().MonotonicMs();
  if (lag_ms < kMuchLagMs || now_ms - lag_reported_ms_ < kAgainMs || side->self->pending() > 0)
    return;
  lag_reported_ms_ = now_ms;
  Write(side, {{LagsKey(node_), PlaceValue(uint64_t{1})}}, 3 * kAgainMs);
}

// ---- Copies that are needed

bool Rebalancer::Borrow(const engine::Core& core, const std::vector<uint32_t>& partitions) {
  const View& view = *sides_[core.number()].view;
  if (view.plans.has_places() && !HasRoomFor(core, view, node_, partitions)) return false;
  const int64_t now_ms = core.clock().MonotonicMs();
  for (const uint32_t id : partitions) engine_->map().Get(id).standing->needed_ms = now_ms;
  return true;
}

// Two that are merged have to have the same learners. Reshaper::ColocateLeaders pins them to the
// same nodes.
void Rebalancer::NeedBothOfMerges(const Side& side) {
  const Plans& plans = side.view->plans;
  const std::span<const engine::SlotMap::Row> all = engine_->map().partitions();
  for (size_t i = 1; i < all.size(); ++i) {
    const engine::SlotMap::Row& a = all[i - 1];
    const engine::SlotMap::Row& b = all[i];
    if (a.standing->needed_ms == b.standing->needed_ms || !plans.pins.contains(a.id) ||
        !plans.pins.contains(b.id) || plans.Of(a.id).voters != plans.Of(b.id).voters ||
        !HasRoomFor(*side.core, *side.view, node_, {a.id, b.id})) {
      continue;
    }
    const int64_t at_ms = std::max(a.standing->needed_ms.load(), b.standing->needed_ms.load());
    a.standing->needed_ms = b.standing->needed_ms = at_ms;
  }
}

// The record is renewed while they were needed in the last third of the time that it lasts.
void Rebalancer::ReportBorrowed(Side* side, int64_t now_ms) {
  const Plans& plans = side->view->plans;
  if (!plans.has_places()) return;
  NeedBothOfMerges(*side);
  const int64_t copy_ms = CopyMs(side->core->config());
  std::vector<uint32_t> needed;
  bool is_due = false;
  for (const uint32_t id : engine_->map().partition_ids()) {
    const int64_t at_ms = engine_->map().Get(id).standing->needed_ms;
    if (at_ms == 0 || now_ms - at_ms > copy_ms) continue;
    needed.push_back(id);
    const bool is_fresh = now_ms - at_ms < copy_ms / 3;
    is_due |= is_fresh && (!plans.Borrows(node_, id) || now_ms - borrowed_ms_ >= copy_ms / 3);
  }
  if (!is_due) return;
  borrowed_ms_ = now_ms;
  Write(side, {{BorrowKey(node_), PlaceValue(needed)}}, copy_ms);
}

// All requests have theirs gathered at one node, so that they don't pull partitions to and fro.
bool Rebalancer::Gather(const engine::Core& core, const std::vector<uint32_t>& partitions) {
  Side* const side = &sides_[core.number()];
  const View& view = *side->view;
  const auto is_up = [&](raft::NodeId id) {
    const NodeRecord* const record = view.Find(id);
    const bool hangs = id == node_ ? side->disk_hangs : view.plans.hanging.contains(id);
    return record != nullptr && record->present() && Reaches(*side, id) && !hangs;
  };
  const auto is_fit = [&](const auto& node) {
    return view.plans.MayLead(node.first) && is_up(node.first);
  };
  const auto can_lead = [&](raft::NodeId id) {
    if (view.plans.IsStandby(id) && CountElectors(view) > 0) return false;
    return is_up(id) && (view.plans.MayLead(id) || std::ranges::none_of(view.nodes, is_fit));
  };
  Gathering wanted = view.plans.gathering;
  if (!can_lead(wanted.node)) {
    wanted = {};
    const raft::NodeId leader = engine_->LeaderOf(partitions.front());
    std::tuple<bool, bool, uint64_t, bool> least(true, true, UINT64_MAX, true);
    for (const auto& [id, record] : view.nodes) {
      const uint64_t lacked = BytesLacked(view, id, partitions);
      const std::tuple cost(!HasRoomFor(core, view, id, partitions),
                            WouldFillDisk(view, id, lacked), lacked, id != leader);
      if (!can_lead(id) || cost >= least) continue;
      least = cost;
      wanted.node = id;
    }
    if (wanted.node == raft::kNoNode) return true;
  }
  // Parents would count as copies that the node lacks. The others stay while a request needs them.
  std::erase_if(wanted.partitions, [&](uint32_t id) {
    return engine_->map().IsSealed(id) || !view.plans.needed.contains(id);
  });
  const size_t before = wanted.partitions.size();
  engine::AddPartitions(partitions, &wanted.partitions);
  const bool is_more = wanted.partitions.size() > before;
  if (is_more && !HasRoomFor(core, view, wanted.node, wanted.partitions)) return false;
  const int64_t now_ms = core.clock().MonotonicMs();
  constexpr int64_t kAgainMs = 100;
  const int64_t copy_ms = CopyMs(core.config());
  std::erase_if(side->renewed_ms,
                [&](const auto& one) { return now_ms - one.second >= copy_ms / 3; });
  const auto is_renewed = [side](uint32_t id) { return side->renewed_ms.contains(id); };
  const bool is_due = is_more ? now_ms - side->gathered_ms >= kAgainMs
                              : !std::ranges::all_of(partitions, is_renewed);
  if (!is_due || side->self->pending() > 1) return true;
  side->gathered_ms = now_ms;
  PlaceRecords records;
  for (const uint32_t id : partitions) {
    side->renewed_ms[id] = now_ms;
    records.emplace_back(NeededKey(id), PlaceValue(uint64_t{1}));
  }
  records.emplace_back(kGatherKey, PlaceValue(wanted));
  if (side->disk_hangs) {
    // By its old view it would undo what the others have chosen.
    records.push_back(IfNoRecord(kGatherKey));
  } else if (is_more) {
    LogNotice("{} partitions are gathered at node {}, for a request that needs one leader",
              wanted.partitions.size(), FormatId(wanted.node));
  }
  // Not from inside the request.
  side->core->Post(core.number(), [side, records, copy_ms] { Write(side, records, copy_ms); });
  return true;
}

// ---- Plans

// No plan goes by a node's own file, which may differ from the others' and would delete copies.
std::optional<int64_t> Rebalancer::RecordedFactor(Side* side) {
  const data::Keyspace& meta = engine_->meta().keyspace();
  const std::string key = SettingKey(kFactorOption);
  if (const data::Object* const record = meta.Logical(0)->table.Find(meta.Hash(key))) {
    std::string_view value;
    int64_t factor;
    if (DecodeSetting(record->value(), &value).ok() && ParseInt64(value, &factor)) return factor;
    return std::nullopt;
  }
  const int64_t factor =
      FirstFactor(*side->view, engine_->map(), side->core->config().replication_factor);
  side->self->Call({"CLUSTER", "SETOPTION", std::string(kFactorOption), std::to_string(factor)},
                   [](const resp::Reply&) {});
  return std::nullopt;
}

bool Rebalancer::IsRebalancing(const engine::Core& core) {
  Side& side = sides_[core.number()];
  const View& view = *side.view;
  Circumstances now{FactorOf(view, core.config().replication_factor), core.config().rebalance};
  {
    const std::lock_guard lock(mutex_);
    now.absent = absent_;
  }
  // A node that has just come may be listed as absent for one more tick.
  std::erase_if(now.absent, [&core](const auto& one) { return core.Reaches(one.first); });
  if (side.judged_by != now) side.is_rebalancing = HasMovesLeft(view, engine_->map(), now);
  side.judged_by = std::move(now);
  return side.is_rebalancing;
}

void Rebalancer::JudgeSpread(const Side& side, int64_t now_ms) {
  const View& view = *side.view;
  SpreadTrial::Sample sample{view.plans.apart};
  for (const auto& [id, of_node] : view.plans.rates) {
    if (Reaches(side, id)) sample.rate += of_node;
  }
  for (const uint32_t id : engine_->map().partition_ids())
    sample.leaders[id] = engine_->LeaderOf(id);
  sample.is_calm = std::ranges::all_of(view.plans.reports, [&](const auto& one) {
    return one.second.busy < kIdleNode || !Reaches(side, one.first);
  });
  const uint64_t rate = sample.rate;
  const bool fails = trial_.Note(std::move(sample), now_ms, TrialMs(side.core->config()));
  if (!fails || !engine_->meta().ready()) return;
  LogNotice(
      "leaders go back: the cluster ran {} commands a second before they were spread, and {} since",
      trial_.rate_before(), rate);
}

// Each node counts how long others are absent, so that a new leader needn't begin anew.
void Rebalancer::MakePlans(Side* side, int64_t now_ms) {
  const engine::Config& config = side->core->config();
  JudgeSpread(*side, now_ms);
  Circumstances now{.rebalance = config.rebalance, .taken_back = trial_.taken_back()};
  // While the link to their region is cut, no standby is replaced: the first one back would get
  // all.
  const Plans& plans = side->view->plans;
  const bool is_cut = std::ranges::none_of(side->view->nodes, [&](const auto& node) {
    return plans.IsStandby(node.first) && Reaches(*side, node.first);
  });
  for (const auto& [id, record] : side->view->nodes) {
    if (!record.present() || Reaches(*side, id)) {
      absent_since_ms_.erase(id);
      continue;
    }
    if (is_cut && plans.IsStandby(id)) absent_since_ms_.erase(id);
    const int64_t since_ms = absent_since_ms_.try_emplace(id, now_ms).first->second;
    const bool is_gone =
        config.replace_after_s > 0 && now_ms - since_ms >= config.replace_after_s * 1000;
    now.absent[id] = is_gone ? PlacementNode::State::kGone : PlacementNode::State::kAway;
  }
  {
    const std::lock_guard lock(mutex_);
    absent_ = now.absent;
  }
  if (!engine_->meta().ready()) return;
  const std::optional<int64_t> factor = RecordedFactor(side);
  if (!factor.has_value()) return;
  now.factor = FactorOf(*side->view, *factor);
  if (side->view == settled_view_ && now == settled_) return;
  PlaceRecords records = NextPlans(*side->view, engine_->map(), now);
  AddConditions(side->view->plans, engine_->map(), &records);
  Write(side, records);
  if (!records.empty()) return;
  settled_view_ = side->view;
  settled_ = std::move(now);
}

}  // namespace holdfast::cluster
