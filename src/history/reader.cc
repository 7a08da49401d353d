#include "history/reader.h"

#include <utility>

#include "access/acl_check.h"
#include "base/log.h"
#include "dispatch/gather.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"
#include "history/readers.h"
#include "request/history_request.h"

namespace holdfast::history {
namespace {

// Until a store is back whose place a snapshot takes.
constexpr int64_t kStoreAwayMs = 10;
constexpr int64_t kLookAgainMs = 1000;
constexpr std::string_view kNotUpToDate =
    "TRYAGAIN this node can't get up to date with the history's leaders: ask another one, or later";

}  // namespace

Page UnreadablePage(const Status& status) {
  LogAlike(LogLevel::kWarning, "history", "the past of a history can't be read: {}",
           status.message());
  return {.error =
              "ERR this node can't read the past from its disk; see its log, and ask another one"};
}

Page WithOutcome(Page page, const Result<data::ChangesPage>& read) {
  if (!read.ok()) return UnreadablePage(read.status());
  page.outcome = read.value().outcome;
  page.cursor = read.value().cursor;
  page.seen = read.value().seen;
  return page;
}

ClientReaders& ClientReaders::Of(engine::Client* client) {
  if (client->history == nullptr) client->history = std::make_unique<ClientReaders>();
  return static_cast<ClientReaders&>(*client->history);
}

Reader::Reader(Readers* readers, engine::SessionContext& ctx, size_t prefix_at)
    : readers_(readers),
      core_(&ctx.core),
      client_(&ctx.client),
      command_(ctx.command),
      args_(ctx.args),
      prefix_(args_.args()[prefix_at]),
      db_(ctx.client.db),
      allowed_(ctx.client.user) {
  ctx.accounts_itself = true;
}

Reader::~Reader() { End(); }

void Reader::Begin() {
  ClientReaders::Of(client_).request = shared_from_this();
  // Its reply has no place yet, so that what feeds push meanwhile comes first.
  client_->Hold();
  Attach();
}

void Reader::Attach() {
  End();
  view_ = readers_->Attach(this, db_, prefix_);
  AskLeadersAgain();
}

void Reader::End() {
  if (view_ != nullptr) readers_->Detach(this);
  view_ = nullptr;
}

void Reader::AskLeadersAgain() {
  round_ = kNotAsked;
  GiveWay();
  readers_->EndSleep(this);
  AdvanceIn(0);
}

void Reader::AdvanceIn(int64_t ms) { readers_->AdvanceIn(this, ms); }

bool Reader::Sleep(const data::NameRange& names, uint64_t cursor) {
  return is_asleep() || (!is_over() && readers_->PutToSleep(this, names, cursor));
}

uint64_t Reader::slept_until() const { return is_asleep() ? sleeps_in_->cursor() : woken_at_; }

void Reader::Rest(bool rests) {
  if (std::exchange(rests_, rests) != rests && !is_over()) readers_->UpdateListening(this);
}

void Reader::BePatient() {
  GiveWay();
  readers_->EndSleep(this);
  // A feed that has started is silent meanwhile: its end would say that the history was dropped.
  if (!MayChangeHistory()) return AdvanceIn(kLookAgainMs);
  const int64_t now_ms = core_->clock().MonotonicMs();
  if (patience_ends_ms_ == 0)
    patience_ends_ms_ = now_ms + core_->config().cluster_retry_timeout_ms + 1;
  now_ms >= patience_ends_ms_ ? Fail(kNotUpToDate) : AdvanceIn(patience_ends_ms_ - now_ms);
}

bool Reader::AwaitLeaders() {
  const View::Known* const known = view_->known();
  if (round_ == kNotAsked)
    round_ = known != nullptr && NeedsNoLeaders(*known) ? 0 : view_->AskLeaders();
  if (round_ == 0) return true;
  if (view_->rounds_done() < round_) {
    BePatient();
    return false;
  }
  round_ = 0;
  leaders_newest_ = view_->leaders_newest();
  if (!view_->leaders_error().empty()) {
    Fail(view_->leaders_error());
  } else if (known != nullptr) {
    patience_ends_ms_ = 0;
    return true;
  } else if (MayChangeHistory()) {
    // This node knows by now which history has these keys.
    Attach();
    BePatient();
  } else {
    Fail(engine::kNoHistory);
  }
  return false;
}

void Reader::Advance() {
  if (is_over() || reads_stores_ || client_->closing || !AwaitLeaders()) return;
  const View::Known* const known = view_->known();
  // Dropped, as it seems. The leaders say what there is instead.
  if (known == nullptr) return AskLeadersAgain();
  if (std::exchange(is_gone_, false) && !StartsOver()) return FailAsGone(*known);
  Read(*known);
}

bool Reader::AwaitClosed(const View::Known& known, uint64_t revision) {
  if (known.closed >= revision) {
    patience_ends_ms_ = 0;
    return true;
  }
  view_->WantClosed(revision);
  BePatient();
  return false;
}

bool Reader::HasPastAt(const View::Known& known, uint64_t revision) {
  if (!known.history.has_past()) {
    Fail(engine::kNoPast);
    return false;
  }
  if (revision >= known.begin) return true;
  FailAsGone(known);
  return false;
}

void Reader::FailAsGone(const View::Known& known) {
  ++core_->stats()->history_gone;
  Fail(
      "GONE the history of '" + known.history.prefix + "' begins at " + std::to_string(known.begin),
      known.begin);
}

bool Reader::IsAllowed() {
  if (client_->dismissed) {
    Fail("NOPERM the user of this connection was deleted, or has lost rights");
    return false;
  }
  if (client_->unrestricted || client_->user == allowed_) return true;
  allowed_ = client_->user;
  const engine::AclVerdict verdict = engine::CheckAcl(*allowed_, {&command_, args_.args(), db_});
  if (!verdict.allowed()) Fail(engine::NoPermission(verdict, command_, allowed_->name()));
  return verdict.allowed();
}

void Reader::ReadStores(const View::Known& known, PageWork work) {
  reads_stores_ = true;
  readers_->ReadStores({weak_from_this(), view_->partitions(), known.sources, std::move(work),
                        [this](Page page) { PageRead(std::move(page)); }});
}

void Reader::PageRead(Page page) {
  reads_stores_ = false;
  if (is_over()) return;
  if (!page.error.empty()) return Fail(page.error);
  if (page.outcome == data::PastOutcome::kRead) return TakePage(std::move(page));
  is_gone_ = page.outcome == data::PastOutcome::kGone;
  AdvanceIn(is_gone_ ? 0 : kStoreAwayMs);
}

void Reader::Fail(std::string_view error, uint64_t) {
  std::string bytes;
  resp::Writer(&bytes).Error(error);
  End();
  Answer(bytes);
}

void Reader::Answer(std::string_view bytes) {
  // Whoever has called holds this as well.
  ClientReaders::Of(client_).request.reset();
  client_->replies.Begin(nullptr)->append(bytes);
  engine::FinishReply(client_);
  client_->MarkDirty();
  // Most of its time was waiting, which the slow log doesn't count.
  core_->CommandDone({&command_, args_.args(), db_}, engine::CallerOf(*client_), 0, bytes);
  client_->Release();
}

}  // namespace holdfast::history
