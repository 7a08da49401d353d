// A request or a feed that the client's own node answers from its copy of a history.
//
//     Advance ──▶ a round with the leaders ──▶ Read ──▶ Answer, or Push
//        ▲                                      │
//        └── something is new, or a time has come ◀── it has to wait
//
// It keeps nothing but where it stands, so Advance may be called at any time. Its client owns it
// (ClientReaders). Loop thread of the client's core only.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "data/history/past_reads.h"
#include "dispatch/session_context.h"
#include "history/view.h"

namespace holdfast::history {

class Readers;
class Sleepers;

// Changes that one page looks at, with those of other names.
inline constexpr uint64_t kMostSeenChanges = 20'000;
// A feed whose cursor has moved by changes of other names tells so after about this long.
inline constexpr int64_t kProgressMs = 1000;

// What was read of the sources, on whichever thread.
struct Page {
  data::PastOutcome outcome = data::PastOutcome::kRead;
  std::string error = {};  // not empty: for the client, instead of all else
  uint64_t cursor = 0;
  uint64_t count = 0;
  std::string bytes = {};  // RESP
  uint64_t seen = 0;       // changes that were looked at
};
// Logs why, and has the client told.
Page UnreadablePage(const Status& status);
// Completes a page of changes.
Page WithOutcome(Page page, const Result<data::ChangesPage>& read);
// Must not use its reader, which may be gone meanwhile.
using PageWork = absl::AnyInvocable<Page(std::span<const data::PastSource> sources)>;

class Reader : public std::enable_shared_from_this<Reader> {
 public:
  // `prefix_at`: the argument that names the keys.
  Reader(Readers* readers, engine::SessionContext& ctx, size_t prefix_at);
  virtual ~Reader();
  Reader(const Reader&) = delete;
  Reader& operator=(const Reader&) = delete;

  // Makes it the request that its client waits for.
  void Begin();
  // Goes on as far as it can.
  void Advance();
  // What ReadStores has asked for.
  void PageRead(Page page);

  View* view() const { return view_; }

 protected:
  // The leaders have answered, and the history is there.
  virtual void Read(const View::Known& known) = 0;
  virtual void TakePage(Page page) = 0;
  // It can't read for now, and maybe for long: its node is behind.
  virtual void GiveWay() {}
  // Whether what this node has is enough, without a round.
  virtual bool NeedsNoLeaders(const View::Known&) const { return false; }
  // It ends. `begin`: of the history, when that is the reason; else 0.
  virtual void Fail(std::string_view error, uint64_t begin = 0);
  // Whether it may go on with another history that has its keys by now.
  virtual bool MayChangeHistory() const { return true; }
  // Whether it goes on from another place, when a page has found its own gone.
  virtual bool StartsOver() { return false; }

  // Has another round made before the next Read.
  void AskLeadersAgain();
  // The newest revision that the leaders had when it asked them last.
  uint64_t leaders_newest() const { return leaders_newest_; }
  // False: the revision isn't closed yet. It goes on when it is, or fails when that takes too long.
  [[nodiscard]] bool AwaitClosed(const View::Known& known, uint64_t revision);
  // False, and it has failed, when the history's past doesn't reach back to the revision.
  [[nodiscard]] bool HasPastAt(const View::Known& known, uint64_t revision);
  void FailAsGone(const View::Known& known);
  // False, and it has failed, when the client's user may not do this any more.
  [[nodiscard]] bool IsAllowed();
  // Runs `work` on the thread that reads the stores. TakePage follows, unless it fails.
  void ReadStores(const View::Known& known, PageWork work);
  // Has Advance called so many milliseconds from now at the latest.
  void AdvanceIn(int64_t ms);
  // Changes don't have Advance called any more, until one is of these names, which have to outlast
  // that. False: it can't sleep, since it lacks changes after `cursor`.
  bool Sleep(const data::NameRange& names, uint64_t cursor);
  bool is_asleep() const { return sleeps_in_ != nullptr; }
  // Up to this revision it has slept over no change of its names.
  uint64_t slept_until() const;
  // While it rests, no change has Advance called, but for one that ends its sleep.
  void Rest(bool rests);
  // Replies to the request. From then on the client takes further ones, and doesn't hold this.
  void Answer(std::string_view bytes);
  // It is over: nothing is called any more.
  void End();
  bool is_over() const { return view_ == nullptr; }
  engine::Args request_args() const { return args_.args(); }

  Readers* const readers_;
  engine::Core* const core_;
  engine::Client* const client_;

 private:
  friend class Readers;
  static constexpr uint64_t kNotAsked = UINT64_MAX;

  // False: the round isn't over, or it has failed.
  bool AwaitLeaders();
  // Fails when it has waited for the leaders for too long; else goes on waiting.
  void BePatient();
  void Attach();

  const engine::Command& command_;
  const engine::OwnedArgs args_;
  const std::string_view prefix_;  // in args_
  const uint32_t db_;
  engine::AclUserPtr allowed_;  // the user whose rules were asked last
  View* view_ = nullptr;
  uint64_t round_ = kNotAsked;  // that it waits for; 0: none
  uint64_t leaders_newest_ = 0;
  int64_t patience_ends_ms_ = 0;  // monotonic; 0: it doesn't wait for leaders
  bool reads_stores_ = false;
  bool is_gone_ = false;  // a page has found that
  // For Readers.
  bool is_due_ = false;
  bool rests_ = false;
  const Sleepers* sleeps_in_ = nullptr;
  const data::NameRange* sleeps_for_ = nullptr;
  uint64_t woken_at_ = 0;      // the sleepers' cursor when it left them
  int64_t advance_at_ms_ = 0;  // monotonic; 0: at no time
};

// What one client reads.
class ClientReaders final : public engine::HistoryReads {
 public:
  static ClientReaders& Of(engine::Client* client);
  // Feeds that end with their client wake no others.
  ~ClientReaders() override { turns->resting.clear(); }

  size_t feeds() const override { return feed_by_id.size(); }

  std::shared_ptr<Reader> request;  // null: it waits for none
  std::map<std::string, std::shared_ptr<Reader>, std::less<>> feed_by_id;
  // Each feed has a copy while a page is read from the stores for it.
  const std::shared_ptr<char> page_ticket = std::make_shared<char>();
  // While a feed rests, each other one reads one page at most. Only the one that has rested longest
  // looks whether the client has room, and wakes the next ones. A feed may outlive this.
  struct Turns {
    uint64_t now = 0;                     // counts pages and rests
    std::map<uint64_t, Reader*> resting;  // by since when
  };
  const std::shared_ptr<Turns> turns = std::make_shared<Turns>();
};

}  // namespace holdfast::history
