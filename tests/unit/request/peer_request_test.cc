#include "request/peer_request.h"

#include "base/protocol.h"
#include "base/rng.h"
#include "request/script_reads.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

PeerCommand Words(uint32_t db, std::vector<std::string_view> words) {
  PeerCommand command;
  command.db = db;
  command.args = OwnedArgs(words);
  return command;
}

PeerRequest Transaction() {
  PeerRequest request;
  request.id = 300;
  request.partition = 7;
  request.epoch = 5;
  request.type = PeerRequestType::kTransaction;
  request.no_touch = true;
  request.protocol = 3;
  request.waited_ms = 1234;
  request.address = "127.0.0.1:5000";
  request.name = "worker";
  request.commands.push_back(Words(0, {"SET", "k", std::string_view("\0\r\n", 3)}));
  request.commands.push_back(Words(3, {"GET", ""}));
  request.watched.push_back({3, "k", 7, uint64_t{1} << 52});
  return request;
}

PeerRequest NamedTransaction() {
  PeerRequest request = Transaction();
  request.origin = OriginOf(ProcessNameOf(UINT64_MAX), 5);
  request.term = 4;
  request.asks_notes = true;
  request.unanswered = 3;
  request.to_earlier = 10;
  return request;
}

PeerNotice SomeNotes() {
  return {.type = PeerNotice::Type::kNotes,
          .notes = {.origin = 9, .home = 2, .first = 5, .last = 8, .notes = "some", .dropped = 6}};
}

PeerReply SomeReply() {
  PeerReply reply;
  reply.id = 300;
  reply.outcome = PeerOutcome::kLostRead;
  reply.executed = false;
  reply.error = "OOM";
  reply.replies = {"+OK\r\n", ""};
  reply.revisions = {0, UINT64_MAX};
  return reply;
}

TEST_CASE("the name of a request that may come again travels with it") {
  PeerRequest sent = Transaction();
  PeerRequest request;
  sent.once = Once{{'\1', '\2', 'n'}, 77, 600'000};
  REQUIRE(DecodePeerRequest(EncodePeerRequest(sent), &request).ok());
  CHECK(request.once == sent.once);
  REQUIRE(request.MakeCaller().once != nullptr);
  CHECK(request.MakeCaller().reply_protocol() == resp::kAnyProtocol);
  REQUIRE(DecodePeerRequest(EncodePeerRequest(Transaction()), &request).ok());
  CHECK_FALSE(request.once.has_value());
  CHECK(request.MakeCaller().reply_protocol() == 3);
  sent.once->keep_ms = 0;
  CHECK_FALSE(DecodePeerRequest(EncodePeerRequest(sent), &request).ok());
}

TEST_CASE("the limit of a repetition and a user who could do everything travel, too") {
  PeerRequest sent = Transaction();
  sent.once = Once{{'n'}, 77, 1500};
  sent.term = 7;
  sent.once_limit = {900, 1'800'000'000'000};
  sent.acl_user = "default";
  sent.acl_allowed_all = true;
  PeerRequest request;
  REQUIRE(DecodePeerRequest(EncodePeerRequest(sent), &request).ok());
  CHECK(request.type == sent.type);
  REQUIRE(request.once_limit.has_value());
  CHECK(request.term == 7);
  CHECK(request.once_limit->left_ms == 900);
  CHECK(request.once_limit->wall_ms == 1'800'000'000'000);
  CHECK(request.MakeCaller().acl_allowed_all);
  REQUIRE(DecodePeerRequest(EncodePeerRequest(Transaction()), &request).ok());
  CHECK_FALSE(request.once_limit.has_value());
  CHECK_FALSE(request.acl_allowed_all);
}

TEST_CASE("a forwarded request arrives as it was sent") {
  const std::string bytes = EncodePeerRequest(Transaction());
  PeerRequest request;
  REQUIRE(DecodePeerRequest(bytes, &request).ok());
  CHECK(request.id == 300);
  CHECK(request.partition == 7);
  CHECK(request.epoch == 5);
  CHECK(request.type == PeerRequestType::kTransaction);
  CHECK(request.no_touch);
  CHECK(request.protocol == 3);
  CHECK(request.waited_ms == 1234);
  CHECK(request.address == "127.0.0.1:5000");
  CHECK(request.name == "worker");
  REQUIRE(request.commands.size() == 2);
  CHECK(request.commands[0].args.args()[2] == std::string_view("\0\r\n", 3));
  CHECK(request.commands[1].db == 3);
  CHECK(request.commands[1].args.args().size() == 2);
  REQUIRE(request.watched.size() == 1);
  CHECK(request.watched[0].key == "k");
  CHECK(request.watched[0].partition == 7);
  CHECK(request.watched[0].revision == uint64_t{1} << 52);
  const Caller caller = request.MakeCaller();
  CHECK(caller.waited_ms == 1234);
  CHECK(caller.name == "worker");
  CHECK(caller.functions_revision == 0);
  PeerRequest call = Transaction();
  call.functions_revision = uint64_t{1} << 50;
  REQUIRE(DecodePeerRequest(EncodePeerRequest(call), &request).ok());
  CHECK(request.MakeCaller().functions_revision == uint64_t{1} << 50);
  CHECK(request.MakeCaller().author == data::Author());
  call.author = {UINT64_MAX, 9};
  REQUIRE(DecodePeerRequest(EncodePeerRequest(call), &request).ok());
  CHECK(request.MakeCaller().author == data::Author{UINT64_MAX, 9});
  CHECK(request.name == "worker");
  CHECK(request.MakeCaller().acl_user.empty());
  call.acl_user = "alice";
  call.acl_revision = uint64_t{1} << 51;
  REQUIRE(DecodePeerRequest(EncodePeerRequest(call), &request).ok());
  CHECK(request.MakeCaller().acl_user == "alice");
  CHECK(request.MakeCaller().acl_revision == uint64_t{1} << 51);
  CHECK(request.MakeCaller().functions_revision == uint64_t{1} << 50);
  CHECK_FALSE(request.asks_reads);
  call.asks_reads = true;
  REQUIRE(DecodePeerRequest(EncodePeerRequest(call), &request).ok());
  CHECK(request.asks_reads);
}

TEST_CASE("replies and cancels arrive as they were sent") {
  PeerReply reply;
  REQUIRE(DecodePeerReply(EncodePeerReply(SomeReply()), &reply).ok());
  CHECK(reply.id == 300);
  CHECK(reply.outcome == PeerOutcome::kLostRead);
  CHECK_FALSE(reply.executed);
  CHECK_FALSE(reply.refused);
  CHECK_FALSE(reply.read_nothing);
  CHECK(reply.error == "OOM");
  CHECK(reply.replies == SomeReply().replies);
  CHECK(reply.revisions == SomeReply().revisions);
  CHECK(reply.TakeBytes() == "-OOM\r\n");
  PeerReply of_script = PeerReply::Bytes(":1\r\n");
  of_script.read_nothing = true;
  REQUIRE(DecodePeerReply(EncodePeerReply(of_script), &reply).ok());
  CHECK(reply.read_nothing);
  CHECK(reply.reads == nullptr);
  const auto reads = std::make_shared<ScriptReads>();
  for (const char* key : {"b", "", "a", "b"}) reads->Add(key);
  of_script.reads = reads;
  REQUIRE(DecodePeerReply(EncodePeerReply(of_script), &reply).ok());
  CHECK(reply.reads->keys == reads->keys);
  reads->Add(std::string(ScriptReads::kMostBytes, 'k'));
  REQUIRE(DecodePeerReply(EncodePeerReply(of_script), &reply).ok());
  CHECK(reply.reads == nullptr);
  CHECK(reply.executed);
  CHECK(reply.TakeBytes() == ":1\r\n");
  PeerCancel cancel;
  REQUIRE(DecodePeerCancel(EncodePeerCancel({9, 2, PeerCancelMode::kError}), &cancel).ok());
  CHECK(cancel.id == 9);
  CHECK(cancel.partition == 2);
  CHECK(cancel.mode == PeerCancelMode::kError);
}

TEST_CASE("losses travel with a request") {
  PeerRequest sent = Transaction();
  sent.losses = 300;
  PeerRequest request;
  REQUIRE(DecodePeerRequest(EncodePeerRequest(sent), &request).ok());
  CHECK(request.losses == 300);
  CHECK(request.id == sent.id);
  REQUIRE(DecodePeerRequest(EncodePeerRequest(Transaction()), &request).ok());
  CHECK(request.losses == 0);
}

TEST_CASE("a client's library travels with its request") {
  for (const LibraryKind library : {LibraryKind::kValkey, LibraryKind::kGlide}) {
    PeerRequest sent = NamedTransaction();
    sent.no_evict = true;
    sent.library = library;
    PeerRequest request;
    REQUIRE(DecodePeerRequest(EncodePeerRequest(sent), &request).ok());
    CHECK(request.MakeCaller().library == library);
    CHECK(request.no_evict);
    CHECK(request.origin == sent.origin);
  }
}

TEST_CASE("a reply asks for a notice, which arrives as it was sent") {
  PeerReply reply = SomeReply();
  reply.asks_ack = true;
  PeerReply received;
  REQUIRE(DecodePeerReply(EncodePeerReply(reply), &received).ok());
  CHECK(received.asks_ack);
  PeerNotice notice;
  REQUIRE(DecodePeerNotice(EncodePeerNotice({PeerNotice::Type::kQuiet, 9, 2}), &notice).ok());
  CHECK(notice.type == PeerNotice::Type::kQuiet);
  CHECK(notice.id == 9);
  CHECK(notice.losses == 2);
}

TEST_CASE("an attempt keeps its name on the link, and while it is blocked") {
  PeerRequest request;
  REQUIRE(DecodePeerRequest(EncodePeerRequest(NamedTransaction()), &request).ok());
  PeerRequest blocked;
  blocked.SetCaller(request.MakeCaller());
  const NamedAttempt attempt = blocked.attempt();
  CHECK(attempt.origin == NamedTransaction().origin);
  CHECK(CoreOfOrigin(attempt.origin) == 5);
  CHECK(attempt.number == 300);
  CHECK(attempt.home == 7);
  CHECK(attempt.term == 4);
  CHECK(attempt.asks);
  CHECK(attempt.unanswered == 3);
  CHECK(attempt.earlier == 290);
  REQUIRE(DecodePeerRequest(EncodePeerRequest(Transaction()), &request).ok());
  CHECK_FALSE(request.MakeCaller().attempt.is_set());
}

TEST_CASE("a recall and its answer arrive as they were sent") {
  const PeerNotice recall{.type = PeerNotice::Type::kRecall, .recall = {9, 2, 4, 8, 5}};
  PeerNotice notice;
  REQUIRE(DecodePeerNotice(EncodePeerNotice(recall), &notice).ok());
  CHECK(Recall::Fields(notice.recall) == Recall::Fields(recall.recall));
  const PeerNotice answer = SomeNotes();
  REQUIRE(DecodePeerNotice(EncodePeerNotice(answer), &notice).ok());
  CHECK(NotesAnswer::Fields(notice.notes) == NotesAnswer::Fields(answer.notes));
}

TEST_CASE("long names of clients are cut, not refused") {
  PeerRequest request = Transaction();
  request.name = std::string(1000, 'n');
  PeerRequest decoded;
  REQUIRE(DecodePeerRequest(EncodePeerRequest(request), &decoded).ok());
  CHECK(decoded.name == std::string(kMaxPeerNameBytes, 'n'));
}

TEST_CASE("requests without their parts are refused") {
  const auto refused = [](PeerRequest request, PeerRequestType type) {
    // Encoding checks it, so the type is changed afterwards.
    std::string bytes = EncodePeerRequest(request);
    bytes[1 + 2 + 1 + 1] = static_cast<char>(type);
    PeerRequest decoded;
    return !DecodePeerRequest(bytes, &decoded).ok();
  };
  CHECK_FALSE(refused(Transaction(), PeerRequestType::kTransaction));
  CHECK(refused(Transaction(), PeerRequestType::kCommand));
  CHECK(refused(Transaction(), PeerRequestType::kWatch));
  CHECK(refused(Transaction(), PeerRequestType::kUnwatch));
  CHECK(refused(Transaction(), static_cast<PeerRequestType>(0)));
  CHECK(refused(Transaction(), static_cast<PeerRequestType>(5)));
  PeerRequest foreign = Transaction();
  foreign.commands[0].db = 32;
  CHECK(refused(std::move(foreign), PeerRequestType::kTransaction));
}

// Whatever is decoded is what would be encoded.
void CheckDamaged(const std::string& bytes) {
  PeerRequest request;
  if (DecodePeerRequest(bytes, &request).ok()) CHECK(EncodePeerRequest(request) == bytes);
  PeerReply reply;
  if (DecodePeerReply(bytes, &reply).ok()) CHECK(EncodePeerReply(reply) == bytes);
  PeerCancel cancel;
  if (DecodePeerCancel(bytes, &cancel).ok()) CHECK(EncodePeerCancel(cancel) == bytes);
  PeerNotice notice;
  if (DecodePeerNotice(bytes, &notice).ok()) CHECK(EncodePeerNotice(notice) == bytes);
}

TEST_CASE("damaged items are refused or mean something exactly") {
  const std::string items[] = {EncodePeerRequest(Transaction()),
                               EncodePeerReply(SomeReply()),
                               EncodePeerRequest(NamedTransaction()),
                               EncodePeerNotice(SomeNotes()),
                               EncodePeerCancel({9, 2, PeerCancelMode::kGone}),
                               EncodePeerNotice({PeerNotice::Type::kReceived, 9, 2})};
  Rng rng(11);
  for (const std::string& item : items) {
    for (size_t size = 0; size < item.size(); ++size) {
      PeerRequest request;
      CHECK_FALSE(DecodePeerRequest(item.substr(0, size), &request).ok());
      CheckDamaged(item.substr(0, size));
    }
    CheckDamaged(item + '\0');
    for (int round = 0; round < 5000; ++round) {
      std::string damaged = item;
      for (uint64_t i = 0; i <= rng.Below(3); ++i) {
        damaged[rng.Below(damaged.size())] = static_cast<char>(rng.Below(256));
      }
      CheckDamaged(damaged);
    }
  }
}

TEST_CASE("a series has whole requests that name one partition") {
  PeerRequest request;
  request.commands.push_back(Words(0, {"get", "k"}));
  CHECK_FALSE(IsSeries(EncodePeerRequest(request)));
  std::string series;
  for (request.id = 1; request.id <= 2; ++request.id) AppendToSeries(&series, request);
  const auto last_id = [](std::string_view bytes) {
    std::vector<PeerRequest> all;
    return IsSeries(bytes) && DecodeSeries(bytes, &all).ok() ? all.back().id : 0;
  };
  CHECK(last_id(series) == 2);
  CHECK(last_id(series.substr(0, 1)) == 0);
  CHECK(last_id(series.substr(0, series.size() - 1)) == 0);
  AppendToSeries(&series, NamedTransaction());  // which has a home of its own
  CHECK(last_id(series) == 300);
  request.partition = 1;
  AppendToSeries(&series, request);
  CHECK(last_id(series) == 0);
}

TEST_CASE("a command carries its step of a moment") {
  PeerRequest request;
  request.commands.push_back(Words(0, {"DBSIZE"}));
  const std::string plain = EncodePeerRequest(request);
  request.moment = {.reader = UINT64_MAX, .age_ms = 3, .pause_ms = 16, .ticket = 9};
  const std::string bytes = EncodePeerRequest(request);
  PeerRequest decoded;
  REQUIRE(DecodePeerRequest(bytes, &decoded).ok());
  CHECK(MomentStep::Fields(*decoded.MakeCaller().moment) == MomentStep::Fields(*request.moment));
  CHECK_FALSE(DecodePeerRequest(bytes.substr(0, bytes.size() - 1), &decoded).ok());
  REQUIRE(DecodePeerRequest(plain, &decoded).ok());
  CHECK_FALSE(decoded.moment.has_value());
}

}  // namespace
}  // namespace holdfast::engine
