// Keys are written in the order of their last changes, so each keeps its revisions, and so do all
// changes that follow. Leases have no end until the switch: their clients renew them at the etcd.
#include "tools/import/etcd_import_tool.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <string>
#include <vector>

#include "etcd/keys.h"
#include "tools/import/etcd_client.h"
#include "tools/tool_flags.h"

namespace holdfast::server {
namespace {

namespace pb = etcd::pb;
using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr int64_t kEtcdPageKeys = 500;
// A request ends with the revision that brings it to so many bytes, and within one at the latest at
// the larger number.
constexpr size_t kEtcdBatchBytes = size_t{1} << 20;
constexpr size_t kLargestEtcdBatchBytes = size_t{6} << 20;
constexpr int kEtcdBatchLeases = 1000;
constexpr milliseconds kEtcdBatchTime(20);
// How long a watch may be silent before the etcd is asked how far it is, and when it is known to be
// further.
constexpr milliseconds kEtcdIdle(300);
constexpr milliseconds kEtcdBehind(30'000);

volatile std::sig_atomic_t etcd_switch_wanted = 0;

struct EtcdImportCall {
  EtcdLogin source;
  EtcdLogin target;
  bool replaces = false;
};

Result<EtcdImportCall> ParseEtcdImport(int argc, const char* const* argv) {
  const auto variable = [](const char* name) {
    return std::string(std::getenv(name) == nullptr ? "" : std::getenv(name));
  };
  EtcdImportCall call;
  const std::string user = variable("ETCDCTL_USER");
  const size_t colon = user.find(':');
  call.source = {"",
                 user.substr(0, colon),
                 colon == std::string::npos ? variable("ETCDCTL_PASSWORD") : user.substr(colon + 1),
                 variable("ETCDCTL_CACERT"),
                 variable("ETCDCTL_CERT"),
                 variable("ETCDCTL_KEY")};
  call.target.password = variable("REDISCLI_AUTH");
  const std::pair<std::string_view, std::string*> flags[] = {
      {"--import-etcd", &call.source.url},  {"--to", &call.target.url},
      {"--user", &call.target.user},        {"--cacert", &call.target.ca},
      {"--cert", &call.target.certificate}, {"--key", &call.target.key}};
  for (int i = 1; i < argc; ++i) {
    const std::string word = argv[i];
    const auto takes = [&](const auto& flag) {
      const std::optional<std::string> value = ValueOf(flag.first, argc, argv, &i);
      if (value.has_value()) *flag.second = *value;
      return value.has_value();
    };
    call.replaces |= word == "--replace";
    if (word != "--replace" && !std::ranges::any_of(flags, takes)) {
      return Status::InvalidArgument("--import-etcd doesn't take " + word + "; try --help");
    }
  }
  if (call.source.url.empty() || call.target.url.empty()) {
    return Status::InvalidArgument(
        "--import-etcd needs the etcd's address, and --to that of Holdfast's etcd-port: "
        "--import-etcd 10.0.0.1:2379 --to 10.0.0.2:2379");
  }
  if (call.target.user.empty() && !call.target.password.empty()) call.target.user = "default";
  return call;
}

void SayOfEtcd(const std::string& line) {
  std::puts(line.c_str());
  std::fflush(stdout);
}

// All keys as of one revision.
struct EtcdKeys {
  uint64_t cluster = 0;
  int64_t revision = 0;
  std::map<std::string, pb::KeyValue> all;
};

Status ReadEtcdKeys(EtcdClient* client, EtcdKeys* keys) {
  pb::RangeRequest range;
  range.set_key(etcd::kToTheEnd);
  range.set_range_end(etcd::kToTheEnd);
  range.set_limit(kEtcdPageKeys);
  for (pb::RangeResponse page; range.revision() == 0 || page.more();) {
    RETURN_IF_ERROR(client->Call("kv/range", range, &page));
    if (range.revision() == 0) range.set_revision(keys->revision = page.header().revision());
    if (keys->revision == 0)
      return Status::InvalidArgument(client->url() + " doesn't answer as an etcd");
    keys->cluster = page.header().cluster_id();
    if (page.more()) range.set_key(page.kvs().rbegin()->key() + '\0');
    for (pb::KeyValue& key : *page.mutable_kvs()) keys->all[key.key()].Swap(&key);
  }
  return Status::Ok();
}

class EtcdImport {
 public:
  explicit EtcdImport(const EtcdImportCall& call)
      : source_(call.source), target_(call.target), replaces_(call.replaces) {}

  // Whether the etcd hasn't changed since the switch.
  Result<bool> Run() {
    RETURN_IF_ERROR(CopyKeys());
    std::signal(SIGINT, [](int) { etcd_switch_wanted = 1; });
    std::signal(SIGTERM, [](int) { etcd_switch_wanted = 1; });
    SayOfEtcd(
        "Its changes follow. To switch: stop the programs that write to the etcd, then press "
        "Ctrl-C.");
    RETURN_IF_ERROR(Follow());
    RETURN_IF_ERROR(Flush());  // finds out whether something else has changed the target
    RETURN_IF_ERROR(CopyLeases());
    if (is_shifted_) {
      SayOfEtcd(
          "Some keys may have a higher mod_revision than in the etcd: the keyspace was in use, or "
          "one revision had over 6 MB.");
    }
    RETURN_IF_ERROR(AskRevision());
    SayOfEtcd(
        fmt::format("Holdfast has everything up to revision {}, and goes on above {}.\n"
                    "Left out: the past before the copy; users and roles; members and alarms.",
                    cursor_, target_revision_));
    return source_revision_ == cursor_;
  }

  bool has_written() const { return has_written_; }

 private:
  Status CopyKeys() {
    EtcdKeys present;
    EtcdKeys wanted;
    RETURN_IF_ERROR(ReadEtcdKeys(&target_, &present));
    if (!present.all.empty() && !replaces_) {
      return Status::InvalidArgument(fmt::format(
          "{} has {} keys of etcd already. --replace changes and deletes them as need be",
          target_.url(), present.all.size()));
    }
    RETURN_IF_ERROR(ReadEtcdKeys(&source_, &wanted));
    if (wanted.cluster == present.cluster)
      return Status::InvalidArgument(
          "--import-etcd and --to name the same cluster: check both addresses");
    // Those of an earlier import would run out meanwhile, and some may have just done so.
    RETURN_IF_ERROR(SetLeases({}, INT64_MAX));
    if (!present.all.empty()) RETURN_IF_ERROR(ReadEtcdKeys(&target_, &(present = {})));
    const size_t count = wanted.all.size();
    target_revision_ = present.revision;
    std::vector<pb::Event> events;
    for (auto& [name, key] : wanted.all) {
      const auto there = present.all.extract(name);
      if (!there.empty() && there.mapped().SerializeAsString() == key.SerializeAsString()) continue;
      is_shifted_ |= key.mod_revision() <= present.revision;
      key.set_mod_revision(std::max(key.mod_revision(), present.revision + 1));
      events.emplace_back().mutable_kv()->Swap(&key);
    }
    for (const auto& [name, key] : present.all) {
      events.emplace_back().set_type(pb::Event_Type_DELETE);
      events.back().mutable_kv()->set_key(name);
      events.back().mutable_kv()->set_mod_revision(std::max(wanted.revision, present.revision + 1));
    }
    std::ranges::stable_sort(events, {},
                             [](const pb::Event& event) { return event.kv().mod_revision(); });
    for (pb::Event& event : events) RETURN_IF_ERROR(Add(std::move(event)));
    batch_.set_revision(cursor_ = wanted.revision);
    RETURN_IF_ERROR(Flush());
    RETURN_IF_ERROR(ForgetPast());
    SayOfEtcd(fmt::format("{} keys are copied, as of revision {}.", count, cursor_));
    return Status::Ok();
  }

  // What the target has of it isn't the etcd's.
  Status ForgetPast() {
    pb::AtRevision at;
    at.set_revision(target_revision_);
    pb::Done done;
    const Status status = target_.Call("kv/compaction", at, &done);
    return status.message().ends_with(etcd::kCompacted.text) ? Status::Ok() : status;
  }

  Status Add(pb::Event event) {
    const bool is_next = batch_.events().empty() ||
                         batch_.events().rbegin()->kv().mod_revision() != event.kv().mod_revision();
    if (batch_bytes_ >= (is_next ? kEtcdBatchBytes : kLargestEtcdBatchBytes))
      RETURN_IF_ERROR(Flush());
    constexpr size_t kNamesInJson = 100;
    batch_bytes_ += event.ByteSizeLong() + kNamesInJson;
    *batch_.add_events() = std::move(event);
    return Status::Ok();
  }

  Status Flush() {
    batch_.set_after(target_revision_);
    pb::Done done;
    const Status status = target_.Call("holdfast/import", batch_, &done);
    if (status.code() == Code::kNotFound)
      return Status::InvalidArgument(target_.url() + " is no etcd-port of Holdfast");
    has_written_ = true;
    RETURN_IF_ERROR(status);
    target_revision_ = done.header().revision();
    is_shifted_ |= !batch_.events().empty() &&
                   target_revision_ >
                       std::max(batch_.events().rbegin()->kv().mod_revision(), batch_.revision());
    batch_.Clear();
    batch_bytes_ = 0;
    flushed_ = steady_clock::now();
    return Status::Ok();
  }

  Status AskRevision() {
    pb::RangeRequest range;
    range.set_key(etcd::kToTheEnd);
    range.set_count_only(true);
    pb::RangeResponse response;
    RETURN_IF_ERROR(source_.Call("kv/range", range, &response));
    source_revision_ = response.header().revision();
    return source_revision_ >= cursor_
               ? Status::Ok()
               : Status::InvalidArgument("the etcd's revision has gone back");
  }

  // Up to what the etcd has when the switch is wanted.
  Status Follow() {
    for (bool is_last = false; !is_last || cursor_ < source_revision_;) {
      if (!is_last) {
        is_last = etcd_switch_wanted != 0;
        RETURN_IF_ERROR(AskRevision());
      }
      if (!is_last || cursor_ < source_revision_) RETURN_IF_ERROR(WatchForAWhile());
    }
    return Status::Ok();
  }

  Status WatchForAWhile() {
    pb::WatchRequest request;
    request.mutable_create_request()->set_key(etcd::kToTheEnd);
    request.mutable_create_request()->set_range_end(etcd::kToTheEnd);
    request.mutable_create_request()->set_start_revision(cursor_ + 1);
    const int64_t before = cursor_;
    const bool is_behind = cursor_ < source_revision_;
    Status status;
    source_.Watch(request, is_behind ? kEtcdBehind : kEtcdIdle, [&](pb::WatchResponse& response) {
      const Status gone = Status::IoError("the etcd has compacted what wasn't copied yet");
      if (response.canceled()) {
        status = response.compact_revision() != 0
                     ? gone
                     : Status::IoError("the etcd has ended the watch: " + response.cancel_reason());
      }
      for (pb::Event& event : *response.mutable_events()) {
        // Older ones leave out a deletion at the very revision that they have compacted.
        if (event.kv().mod_revision() > cursor_ + 1) status = gone;
        cursor_ = event.kv().mod_revision();
        if (status.ok()) status = Add(std::move(event));
      }
      if (status.ok() && cursor_ != before && steady_clock::now() - flushed_ >= kEtcdBatchTime)
        status = Flush();
      return status.ok() && (is_behind ? cursor_ < source_revision_ : etcd_switch_wanted == 0);
    });
    RETURN_IF_ERROR(status);
    if (cursor_ != before) {
      failed_watches_ = 0;
      batch_.set_revision(cursor_);
      return Flush();
    }
    constexpr int kMostFailedWatches = 3;
    if (is_behind && ++failed_watches_ == kMostFailedWatches)
      return Status::IoError("the etcd's watch tells nothing");
    EtcdClient::Pause(is_behind ? kEtcdIdle : kEtcdBatchTime);
    return Status::Ok();
  }

  Status CopyLeases() {
    pb::LeasesResponse leases;
    RETURN_IF_ERROR(source_.Call("lease/leases", pb::Nothing(), &leases));
    std::map<int64_t, int64_t> seconds;  // by id
    for (const pb::Lease& lease : leases.leases()) {
      pb::TimeToLiveResponse time;
      RETURN_IF_ERROR(source_.Call("lease/timetolive", lease, &time));
      if (time.ttl() >= 0) seconds[lease.id()] = time.grantedttl();
    }
    const size_t living = seconds.size();
    // The others are over at the etcd, and soon will be here.
    RETURN_IF_ERROR(SetLeases(std::move(seconds), 1));
    SayOfEtcd(fmt::format("{} leases are copied, and have their whole time again.", living));
    return Status::Ok();
  }

  // Gives the target these leases, and all others that it has `rest` seconds.
  Status SetLeases(std::map<int64_t, int64_t> seconds, int64_t rest) {
    pb::LeasesResponse leases;
    RETURN_IF_ERROR(target_.Call("lease/leases", pb::Nothing(), &leases));
    for (const pb::Lease& lease : leases.leases()) seconds.emplace(lease.id(), rest);
    for (auto it = seconds.begin(); it != seconds.end();) {
      pb::ImportRequest some;  // without `after`, since leases may run out by now
      for (; it != seconds.end() && some.leases_size() < kEtcdBatchLeases; ++it) {
        pb::GrantRequest* const lease = some.add_leases();
        lease->set_id(it->first);
        lease->set_ttl(it->second);
      }
      pb::Done done;
      RETURN_IF_ERROR(target_.Call("holdfast/import", some, &done));
      has_written_ = true;
    }
    return Status::Ok();
  }

  EtcdClient source_;
  EtcdClient target_;
  const bool replaces_;
  int64_t cursor_ = 0;  // the etcd's changes are in the target or the batch up to here
  int64_t source_revision_ = 0;
  int64_t target_revision_ = 0;
  pb::ImportRequest batch_;
  size_t batch_bytes_ = 0;
  steady_clock::time_point flushed_;
  int failed_watches_ = 0;
  bool has_written_ = false;
  bool is_shifted_ = false;  // a change has got a higher revision
};

}  // namespace

std::optional<int> RunEtcdImportTool(int argc, const char* const* argv) {
  bool named = false;
  for (const std::string_view word : std::vector<std::string_view>(argv, argv + argc)) {
    named |= word == "--import-etcd" || word.starts_with("--import-etcd=");
  }
  if (!named) return std::nullopt;
  const Result<EtcdImportCall> call = ParseEtcdImport(argc, argv);
  std::optional<EtcdImport> import;
  const Result<bool> is_same = call.ok() ? import.emplace(call.value()).Run() : call.status();
  if (!is_same.ok()) {
    std::fprintf(
        stderr, "holdfast: %s%s\n", is_same.status().message().c_str(),
        import.has_value() && import->has_written()
            ? ". The import isn't complete, and its leases don't end: run it again with --replace"
            : "");
    return 1;
  }
  SayOfEtcd(is_same.value() ? "Both sides are the same. Start the programs with Holdfast's address."
                            : "The etcd has changed since: stop who writes there, and run this "
                              "again with --replace.");
  return is_same.value() ? 0 : 2;
}

}  // namespace holdfast::server
