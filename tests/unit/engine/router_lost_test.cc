// Named attempts whose replies are lost. The tests stand for the log.
#include "engine/route/router.h"
#include "router_model.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

using data::NoteKind;

// Node 2 leads in term 1. The ids of the requests count from 1 on.
struct Noted : Led {
  Noted() { model.notes_source = NotesSource::kOwnLog; }

  void Hear(const LogNews& news) {
    Router& router = model.router;
    router.verdicts().OnLogNews(news, router.next_id(),
                                [&router](uint64_t id) { return router.IsOpen(0, id); });
    router.OnVerdicts(0);
    router.CheckInvariants();
  }
  void HearNote(uint64_t number, NoteKind kind, const std::string& reply = "") {
    std::string record;
    data::AppendNote(&record, {RouterModel::kOrigin, number, kind}, {&reply, 1});
    Hear({0, {data::NoteIn(record)}, {}});
  }
  void HearTerm() { Hear({0, {}, {}, model.last_term}); }
  // Node 2 is gone with what it had, and node 3 is elected.
  void FailOver() {
    model.Break(link);
    model.Lead(3);
    model.Hint(3);
    link = model.Connect(3);
  }
  void Answer(uint64_t id, const std::string& bytes, bool is_idle) {
    PeerReply reply = PeerReply::Bytes(bytes);
    reply.id = id;
    reply.is_idle = is_idle;
    model.router.OnReply(link, std::move(reply));
    model.router.CheckInvariants();
  }
  // Empties the link. Its requests are given by their names, and its recalls by their numbers.
  std::vector<std::string> TakeSent() {
    std::vector<std::string> sent;
    for (const RouterModel::Item& item : std::exchange(model.links[link].out, {})) {
      PeerNotice notice;
      PeerRequest request;
      if (item.kind == transport::ItemKind::kNotice) {
        REQUIRE(DecodePeerNotice(item.bytes, &notice).ok());
        sent.push_back("recall " + std::to_string(notice.recall.last));
      } else {
        REQUIRE(DecodePeerRequest(item.bytes, &request).ok());
        sent.emplace_back(request.commands[0].args.args()[0]);
      }
    }
    return sent;
  }
};

using Sent = std::vector<std::string>;

TEST_CASE_FIXTURE(Noted, "lost writes wait for the end of their term, not only for an election") {
  model.Submit("w1");
  model.Submit("w2");
  FailOver();
  model.Submit("w3");
  HearNote(1, NoteKind::kReplies, "+logged");
  CHECK(TakeSent() == Sent{"recall 2"});
  CHECK(model.answers.empty());
  HearTerm();
  CHECK(model.AnswerOf("w1") == "+logged");
  CHECK(TakeSent() == Sent{"w2", "w3"});
}

TEST_CASE_FIXTURE(Noted, "a recall is repeated until it is in the log") {
  model.Submit("w1");
  model.Break(link);
  link = model.Connect(2);
  model.Advance(Verdicts::kRecallAgainMs - 1);
  CHECK(TakeSent() == Sent{"recall 1"});
  model.Advance(1);
  CHECK(TakeSent() == Sent{"recall 1"});
  HearNote(1, NoteKind::kRecalled);
  model.Advance(Verdicts::kRecallAgainMs);
  CHECK(TakeSent() == Sent{"w1"});
}

TEST_CASE_FIXTURE(Noted, "a lost write stays in doubt where the log can't tell") {
  model.Submit("w1");
  FailOver();
  std::string_view error = kInDoubt;
  SUBCASE("after a snapshot") { Hear({.notes = {}, .payloads = {}, .has_gap = true}); }
  SUBCASE("in time") { model.Advance(model.retry_timeout_ms); }
  SUBCASE("before the node stops") { model.router.Drain(); }
  SUBCASE("more than that it was applied") {
    HearNote(1, NoteKind::kApplied);
    error = kInDoubtButApplied;
  }
  HearTerm();
  CHECK(model.AnswerOf("w1") == error);
  CHECK(model.router.idle());
}

TEST_CASE_FIXTURE(Noted,
                  "a write without a note is repeated after one lost leader, not after two") {
  model.Submit("w1");
  for (int leaders = 0; leaders < 2; ++leaders) {
    CHECK(model.answers.empty());
    FailOver();
    HearTerm();
  }
  CHECK(model.AnswerOf("w1") == kLeadersLost);
}

TEST_CASE_FIXTURE(Noted, "writes in memory put only those requests in doubt that can reach it") {
  bool reaches_memory = false;
  SUBCASE("its own database is in memory") { reaches_memory = true; }
  SUBCASE("another one is") {}
  model.databases_in_memory = reaches_memory ? 0b01 : 0b10;
  model.Submit("w1");
  FailOver();
  HearNote(5, NoteKind::kInMemory);
  HearTerm();
  CHECK(model.AnswerOf("w1") == (reaches_memory ? kInDoubt : ""));
}

TEST_CASE_FIXTURE(Noted, "an overdue write is recalled until it is closed") {
  model.Submit("w1");
  FailOver();
  model.Advance(model.retry_timeout_ms);
  CHECK(model.AnswerOf("w1") == kInDoubt);
  CHECK(model.router.verdicts().HasDoubts());
  (void)TakeSent();
  model.Advance(Verdicts::kRecallAgainMs);
  CHECK(TakeSent().at(0) == "recall 1");
  HearTerm();
  CHECK_FALSE(model.router.verdicts().HasDoubts());
}

TEST_CASE_FIXTURE(Noted, "a write that its leader holds goes on when the earlier reply is here") {
  model.Submit("r1");
  model.Submit("w2");
  PeerReply held = PeerReply::Back(PeerOutcome::kHeld);
  held.id = 2;
  model.router.OnReply(link, std::move(held));
  CHECK(model.acknowledged.empty());
  SUBCASE("then") {
    Answer(1, "+long", /*is_idle=*/true);
    CHECK(model.acknowledged == std::vector<uint64_t>{2});
  }
  SUBCASE("and not if that is lost") {
    FailOver();
    CHECK(model.acknowledged.empty());
  }
}

TEST_CASE_FIXTURE(Noted, "a held write that was given up doesn't hold its connection for ever") {
  model.Submit("w1");
  const uint64_t former = link;
  FailOver();
  PeerReply held = PeerReply::Back(PeerOutcome::kHeld);
  held.id = 1;
  model.router.OnReply(former, std::move(held));
  CHECK(model.acknowledged == std::vector<uint64_t>{1});
}

TEST_CASE_FIXTURE(Noted, "a node that is elected asks itself for the notes that it lacks") {
  model.notes_source = NotesSource::kLeader;
  model.Submit("w1");
  model.Break(link);
  model.Lead(RouterModel::kSelf);
  model.Hint(0);
  REQUIRE(!model.recalled_here.empty());
  CHECK(model.recalled_here.back().asks_from == 1);
}

TEST_CASE_FIXTURE(Noted,
                  "two broken links to one leader aren't two lost leaders, even without a name") {
  model.notes_source = NotesSource::kNone;
  model.Submit("r1");
  for (int links = 0; links < 2; ++links) {
    model.Break(link);
    link = model.Connect(2);
  }
  CHECK(model.answers.empty());
  CHECK(TakeSent() == Sent{"r1"});
}

TEST_CASE_FIXTURE(Noted, "a write isn't sent to a leader whose term is known to be over") {
  model.notes_source = NotesSource::kNotKnown;
  model.Submit("w1");
  CHECK(TakeSent().empty());
  model.notes_source = NotesSource::kOwnLog;
  FailOver();
  CHECK(TakeSent() == Sent{"w1"});
  CHECK(model.answers.empty());
}

TEST_CASE_FIXTURE(Noted, "a leader that still lives hasn't been ended by the request") {
  model.Submit("w1");
  for (const bool lives : {false, true}) {
    FailOver();
    model.peers_live = lives;
    HearTerm();
  }
  CHECK(model.answers.empty());
  CHECK_FALSE(model.router.idle());
}

TEST_CASE_FIXTURE(Noted, "a write isn't repeated behind a later write that has a note") {
  model.Submit("w1");
  model.Submit("w2");
  FailOver();
  HearNote(2, NoteKind::kReplies, "+logged");
  HearTerm();
  CHECK(model.AnswerOf("w1") == kOvertaken);
  CHECK(model.AnswerOf("w2") == "+logged");
}

TEST_CASE_FIXTURE(Noted, "a reply without effects waits for the earlier ones of its connection") {
  for (const char* name : {"w1", "r2", "r3"}) model.Submit(name);
  Answer(3, "+third", /*is_idle=*/true);
  Answer(2, "+second", /*is_idle=*/true);
  CHECK(model.answers.empty());
  SUBCASE("and follows them") {
    Answer(1, "+first", /*is_idle=*/false);
    CHECK(model.AnswerOf("r2") == "+second");
    CHECK(model.AnswerOf("r3") == "+third");
  }
  SUBCASE("or runs again with them") {
    FailOver();
    HearTerm();
    CHECK(model.answers.empty());
    CHECK(TakeSent() == Sent{"recall 1", "w1", "r2", "r3"});
  }
}

TEST_CASE_FIXTURE(Noted, "a node without a copy trusts only notes that reach back far enough") {
  model.notes_source = NotesSource::kLeader;
  Router& router = model.router;
  model.Submit("w1");
  CHECK(TakeSent() == Sent{"recall 0", "w1"});
  NotesAnswer answer{.origin = RouterModel::kOrigin, .commit_index = 50};
  CHECK(router.verdicts().OnAnswer(answer, router.next_id()).ok());
  model.two_clients = true;
  model.Submit("w2");
  FailOver();
  HearTerm();  // its own log says nothing of them
  CHECK(TakeSent() == Sent{"recall 2"});
  answer = {.origin = RouterModel::kOrigin,
            .first = 1,
            .last = 2,
            .complete_after_index = 50,
            .complete_after_term = 1};
  data::AppendPayloadHeader(&answer.notes);
  CHECK(router.verdicts().OnAnswer(answer, router.next_id()).ok());
  router.OnVerdicts(0);
  CHECK(model.AnswerOf("w1") == kInDoubt);
  CHECK(TakeSent() == Sent{"w2"});
}

}  // namespace
}  // namespace holdfast::engine
