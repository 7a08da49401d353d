// The readers of one core: requests for a history's past, and feeds. They are answered from what
// this node has, whoever leads, so a failover needs nothing of them.
//
//     a partition's entry is final ─────▶ cores with readers ──▶ Serve: views look, readers advance
//                                                                          │        ▲
//                                          what memory hasn't got          ▼        │
//                                                              the thread that reads the stores
//
// Serve lets a few readers advance in each turn, so that a thousand feeds hold up no other client.
// Those that wait for changes sleep (sleepers.h), and cost nothing until theirs come.
//
// Loop thread of its core only.
#pragma once

#include <absl/container/btree_set.h>
#include <absl/container/flat_hash_map.h>

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "history/keeping.h"
#include "history/reader.h"
#include "history/sleepers.h"
#include "history/view.h"
#include "partition/commit_listener.h"
#include "storage/io_thread.h"

namespace holdfast::history {

class Readers final : public engine::CommitListener {
 public:
  // By core.
  using All = std::vector<std::unique_ptr<Readers>>;
  // Before the cores run. `all` stays where it is, and outlives all clients.
  static void Make(engine::Engine* engine, All* all);

  Readers(engine::Core* core, const All* all);
  ~Readers() override;

  // ---- For Reader.
  // The view of the history that has this prefix, as far as this node knows.
  View* Attach(Reader* reader, uint32_t db, std::string_view prefix);
  void Detach(Reader* reader);
  // 0: in the next turn.
  void AdvanceIn(Reader* reader, int64_t ms);
  // See Reader::Sleep. REQUIRES: it is awake.
  bool PutToSleep(Reader* reader, const data::NameRange& names, uint64_t cursor);
  // Nothing for one that is awake.
  void EndSleep(Reader* reader);
  // It has begun or ceased to sleep or rest.
  void UpdateListening(Reader* reader);
  struct StoreRead {
    std::weak_ptr<void> owner;  // `done` is called only while this lives
    std::vector<uint32_t> partitions;
    std::vector<data::PastSource> sources;
    PageWork work;
    absl::AnyInvocable<void(Page)> done;
  };
  void ReadStores(StoreRead read);
  // A reader has done so much in this turn, in bytes that it has looked at or sent.
  void NoteWork(size_t bytes) { turn_bytes_ += bytes; }
  // The same for a page that it has read from memory.
  void NoteWork(const Page& page);

  Keepings& keepings() { return keepings_; }

  // ---- CommitListener, of this core's partitions.
  void OnCommitted(const engine::Committed& entry) override {
    if (entry.concerns_histories) WakeAll();
  }
  void OnReplaced(const data::Keyspace&) override { WakeAll(); }
  bool NeedsOwner() const override { return false; }

  // The map has other partitions.
  void OnReshaped() { Wake(core_); }

 private:
  struct Viewed {
    std::unique_ptr<View> view;
    size_t readers = 0;
    // Those that neither sleep nor rest. By client: what its feeds have to tell leaves in a few
    // writes, not in one for each turn.
    absl::btree_set<std::pair<uint64_t, Reader*>> listening;
    Sleepers sleepers;
    bool reads_stores = false;    // for the sleepers
    bool tells_progress = false;  // a timer is under way, after which they all advance
    const std::shared_ptr<char> alive = std::make_shared<char>();
  };
  using Stores = std::vector<std::pair<uint32_t, std::shared_ptr<storage::Store>>>;  // by partition

  // The partitions of a history that is read stay on this node, wherever they move.
  void KeepCopies(const View& view);
  void WakeAll();
  // Has Serve called in the next turn. `from`: the core whose thread this is.
  void Wake(engine::Core* from);
  void Serve();
  void MakeDue(Reader* reader);
  // Looks at the next changes for the sleepers.
  void ServeSleepers(Viewed* viewed);
  void TakeNames(Viewed* viewed, const Page& page);
  void WakeSleepers(Viewed* viewed);
  void ArmTimer();
  void BeginStoreReads();
  void ReadWith(std::vector<Stores> stores);

  engine::Core* const core_;
  const All* const all_;
  std::map<std::pair<uint32_t, std::string>, Viewed> views_;  // by database and prefix
  absl::flat_hash_map<const View*, Viewed*> viewed_;
  std::atomic<size_t> readers_{0};     // how many; any thread may look
  std::atomic<bool> is_woken_{false};  // Serve is on its way
  std::deque<std::weak_ptr<Reader>> due_;
  size_t turn_bytes_ = 0;
  std::set<std::pair<int64_t, Reader*>> timed_;  // by Reader::advance_at_ms_
  std::set<int64_t> timers_;                     // when those end that are under way
  std::deque<StoreRead> store_reads_;            // that wait; a reader has one at most
  bool reads_stores_ = false;
  bool keeps_copies_ = false;  // a timer is under way
  Keepings keepings_;
  std::unique_ptr<storage::IoThread> thread_;  // made when it is needed; ends first
};

}  // namespace holdfast::history
