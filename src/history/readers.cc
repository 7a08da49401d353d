#include "history/readers.h"

#include <algorithm>
#include <iterator>

#include "engine/engine.h"

namespace holdfast::history {
namespace {

// What readers may do in one turn, in the unit of Readers::NoteWork, and what it counts that one is
// looked at.
constexpr size_t kTurnBytes = size_t{64} << 10;
constexpr size_t kLookBytes = 128;
// The same for a change, of whichever name.
constexpr size_t kSeenBytes = 4;
// The stores are held for so many reads at once.
constexpr size_t kMostStoreReads = 16;
// A read of the past looks at all changes that a store hasn't got. With more, it gets them now.
constexpr size_t kManyUnstored = 4096;
// A timer can't be taken back, so none is for longer.
constexpr int64_t kLongestTimerMs = 1000;

}  // namespace

void Readers::Make(engine::Engine* engine, All* all) {
  for (uint32_t i = 0; i < engine->cores(); ++i) {
    all->push_back(std::make_unique<Readers>(&engine->core(i), all));
  }
}

Readers::Readers(engine::Core* core, const All* all)
    : core_(core),
      all_(all),
      keepings_(core, [all](uint32_t number) { return &(*all)[number]->keepings_; }) {
  core->ListenToAll(this);
}

Readers::~Readers() { core_->StopListeningToAll(this); }

// ---- Who advances when

View* Readers::Attach(Reader* reader, uint32_t db, std::string_view prefix) {
  engine::Engine& engine = core_->engine();
  const uint32_t id = engine.map().OfKey(prefix).id;
  const auto standing = engine.CoreOf(id).FindPartition(id)->histories().recent().Find(db, prefix);
  // A long name tells no more of its history than its beginning does.
  const std::string name(standing.has_value() ? standing->history.prefix
                                              : prefix.substr(0, data::kMaxHistoryPrefix));
  Viewed& viewed = views_[{db, name}];
  if (viewed.view == nullptr) {
    viewed.view = std::make_unique<View>(core_, db, name, [this] { Wake(core_); });
    viewed_[viewed.view.get()] = &viewed;
  }
  viewed.listening.emplace(reader->client_->id, reader);
  ++viewed.readers;
  ++readers_;
  if (engine.in_cluster()) KeepCopies(*viewed.view);
  return viewed.view.get();
}

void Readers::KeepCopies(const View& view) {
  constexpr uint64_t kAgainMs = 500;
  if (view.known() != nullptr) core_->engine().host().Borrow(*core_, view.partitions());
  if (std::exchange(keeps_copies_, true)) return;
  core_->RunAfter(kAgainMs, [this] {
    keeps_copies_ = false;
    for (const auto& [name, viewed] : views_) {
      if (viewed.readers > 0) KeepCopies(*viewed.view);
    }
  });
}

void Readers::Detach(Reader* reader) {
  Viewed& viewed = *viewed_.at(reader->view());
  EndSleep(reader);
  viewed.listening.erase({reader->client_->id, reader});
  if (--viewed.readers == 0) viewed.view->ForgetWishes();
  timed_.erase({std::exchange(reader->advance_at_ms_, 0), reader});
  --readers_;
}

void Readers::UpdateListening(Reader* reader) {
  auto& listening = viewed_.at(reader->view())->listening;
  if (reader->is_asleep() || reader->rests_) {
    listening.erase({reader->client_->id, reader});
  } else {
    listening.emplace(reader->client_->id, reader);
  }
}

void Readers::NoteWork(const Page& page) { NoteWork(page.bytes.size() + page.seen * kSeenBytes); }

void Readers::MakeDue(Reader* reader) {
  if (!std::exchange(reader->is_due_, true)) due_.push_back(reader->weak_from_this());
}

void Readers::AdvanceIn(Reader* reader, int64_t ms) {
  if (reader->is_over()) return;
  if (ms == 0) {
    MakeDue(reader);
    return Wake(core_);
  }
  const int64_t now_ms = core_->clock().MonotonicMs();
  const int64_t at_ms = now_ms + std::min(ms, INT64_MAX - now_ms);
  if (reader->advance_at_ms_ != 0 && reader->advance_at_ms_ <= at_ms) return;
  timed_.erase({std::exchange(reader->advance_at_ms_, at_ms), reader});
  timed_.emplace(at_ms, reader);
  ArmTimer();
}

void Readers::ArmTimer() {
  if (timed_.empty()) return;
  const int64_t now_ms = core_->clock().MonotonicMs();
  const int64_t at_ms = std::clamp(timed_.begin()->first, now_ms + 1, now_ms + kLongestTimerMs);
  if (!timers_.empty() && *timers_.begin() <= at_ms) return;
  timers_.insert(at_ms);
  core_->RunAfter(static_cast<uint64_t>(at_ms - now_ms), [this, at_ms] {
    timers_.erase(at_ms);
    while (!timed_.empty() && timed_.begin()->first <= core_->clock().MonotonicMs()) {
      Reader* const reader = timed_.extract(timed_.begin()).value().second;
      reader->advance_at_ms_ = 0;
      AdvanceIn(reader, 0);
    }
    ArmTimer();
  });
}

// A reader that comes later finds the change itself: it is counted before it looks.
void Readers::WakeAll() {
  for (const std::unique_ptr<Readers>& readers : *all_) {
    if (readers->readers_.load() > 0) readers->Wake(core_);
  }
}

void Readers::Wake(engine::Core* from) {
  if (!is_woken_.exchange(true)) from->Post(core_->number(), [this] { Serve(); });
}

void Readers::Serve() {
  is_woken_ = false;
  for (auto& [name, viewed] : views_) {
    const View::News news = viewed.view->Refresh();
    ServeSleepers(&viewed);
    if (news == View::News::kNone) continue;
    // Each new reader costs a round, which is nothing to thousands that wait for changes.
    for (const auto& [client, reader] : viewed.listening) {
      if (news == View::News::kKnown || reader->round_ != 0) MakeDue(reader);
    }
  }
  turn_bytes_ = 0;
  // One that becomes due meanwhile may have a view that hasn't looked yet.
  for (size_t left = due_.size(); left > 0 && turn_bytes_ < kTurnBytes; --left) {
    const std::shared_ptr<Reader> reader = due_.front().lock();
    due_.pop_front();
    if (reader == nullptr) continue;
    reader->is_due_ = false;
    turn_bytes_ += kLookBytes;
    reader->Advance();
  }
  if (!due_.empty()) Wake(core_);
  std::erase_if(views_, [this](const auto& one) {
    View* const view = one.second.view.get();
    view->BeginRound();
    const bool is_needless = one.second.readers == 0 && view->is_idle() && view->known() == nullptr;
    if (is_needless) viewed_.erase(view);
    return is_needless;
  });
}

// ---- Sleepers

bool Readers::PutToSleep(Reader* reader, const data::NameRange& names, uint64_t cursor) {
  const View::Known* const known = reader->view()->known();
  // One that is behind would hold the others up.
  if (known == nullptr || cursor < known->until()) return false;
  Sleepers& sleepers = viewed_.at(reader->view())->sleepers;
  if (!sleepers.Add({&names, reader->client_->id, reader}, known->until())) return false;
  reader->sleeps_in_ = &sleepers;
  reader->sleeps_for_ = &names;
  UpdateListening(reader);
  return true;
}

void Readers::EndSleep(Reader* reader) {
  if (!reader->is_asleep()) return;
  Sleepers& sleepers = viewed_.at(reader->view())->sleepers;
  sleepers.Remove({reader->sleeps_for_, reader->client_->id, reader});
  reader->woken_at_ = sleepers.cursor();
  reader->sleeps_in_ = nullptr;
  UpdateListening(reader);
}

void Readers::ServeSleepers(Viewed* viewed) {
  const Sleepers& sleepers = viewed->sleepers;
  if (sleepers.empty()) return;
  const View::Known* const known = viewed->view->known();
  // Dropped, flushed or made anew: each one finds out by itself what that means for it.
  if (known == nullptr || sleepers.cursor() < known->history.begin) return WakeSleepers(viewed);
  viewed->view->WantClosed(known->newest);
  if (viewed->reads_stores || known->until() <= sleepers.cursor()) return;
  PageWork work = sleepers.NextNames(known->until());
  const Page page = work(known->sources);
  if (page.outcome != data::PastOutcome::kNeedsStores) {
    TakeNames(viewed, page);
    if (!sleepers.empty() && sleepers.cursor() < known->until()) Wake(core_);
    return;
  }
  viewed->reads_stores = true;
  ReadStores({viewed->alive, viewed->view->partitions(), known->sources, std::move(work),
              [this, viewed, after = sleepers.cursor()](const Page& stored) {
                viewed->reads_stores = false;
                // Else all have left meanwhile, and these are others.
                if (viewed->sleepers.cursor() == after) TakeNames(viewed, stored);
                Wake(core_);
              }});
}

void Readers::TakeNames(Viewed* viewed, const Page& page) {
  if (page.outcome != data::PastOutcome::kRead || !page.error.empty()) return WakeSleepers(viewed);
  viewed->sleepers.Take(page, [this](Reader* reader) {
    EndSleep(reader);
    MakeDue(reader);
  });
  if (viewed->sleepers.empty() || std::exchange(viewed->tells_progress, true)) return;
  core_->RunAfter(kProgressMs, [this, viewed, alive = std::weak_ptr(viewed->alive)] {
    if (alive.expired()) return;
    viewed->tells_progress = false;
    for (Reader* const reader : viewed->sleepers.All()) AdvanceIn(reader, 0);
  });
}

void Readers::WakeSleepers(Viewed* viewed) {
  for (Reader* const reader : viewed->sleepers.All()) {
    EndSleep(reader);
    MakeDue(reader);
  }
}

// ---- The stores

void Readers::ReadStores(StoreRead read) {
  store_reads_.push_back(std::move(read));
  BeginStoreReads();
}

void Readers::BeginStoreReads() {
  if (store_reads_.empty() || std::exchange(reads_stores_, true)) return;
  const auto hold = [](engine::Core& there) {
    Stores stores;
    for (const auto& partition : there.partitions()) {
      if (partition->histories().recent().empty()) continue;
      if (partition->histories().recent().unstored_changes() > kManyUnstored)
        there.persister().WriteNow(partition.get());
      stores.emplace_back(partition->id(), there.persister().HoldStore(partition.get()));
    }
    return stores;
  };
  core_->engine().Gather<Stores>(
      *core_, hold, [this](std::vector<Stores> stores) { ReadWith(std::move(stores)); });
}

void Readers::ReadWith(std::vector<Stores> stores) {
  std::map<uint32_t, std::shared_ptr<storage::Store>> held;
  for (Stores& of_core : stores) held.insert(of_core.begin(), of_core.end());
  stores.clear();
  std::vector<StoreRead> reads;
  for (; !store_reads_.empty() && reads.size() < kMostStoreReads; store_reads_.pop_front()) {
    if (!store_reads_.front().owner.expired()) reads.push_back(std::move(store_reads_.front()));
  }
  if (thread_ == nullptr)
    thread_ = std::make_unique<storage::IoThread>("hf-past-" + std::to_string(core_->number()));
  const bool posted =
      thread_->TryPost([this, held = std::move(held), reads = std::move(reads)]() mutable {
        for (StoreRead& read : reads) {
          for (size_t i = 0; i < read.sources.size(); ++i)
            read.sources[i].store = held[read.partitions[i]].get();
          const bool has_all =
              std::ranges::count(read.sources, nullptr, &data::PastSource::store) == 0;
          Page page = has_all ? read.work(read.sources) : Page{data::PastOutcome::kNeedsStores};
          core_->PostFromAnyThread([weak = std::move(read.owner), done = std::move(read.done),
                                    page = std::move(page)]() mutable {
            if (const std::shared_ptr<void> owner = weak.lock()) done(std::move(page));
          });
        }
        held.clear();
        core_->PostFromAnyThread([this] {
          reads_stores_ = false;
          BeginStoreReads();
        });
      });
  CHECK_MSG(posted, "one task at a time");
}

}  // namespace holdfast::history
