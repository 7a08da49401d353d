#include "tools/copy/copy_source.h"

#include <algorithm>
#include <cstdio>
#include <utility>

#include "base/hash.h"
#include "net/address.h"
#include "server/certificates.h"
#include "tools/copy/key_lister.h"

namespace holdfast::server {
namespace {

// A row of CLUSTER SLOTS: first slot, last slot, [host, port, id, more], and the replicas.
bool IsRangeOfSlots(const resp::Reply& range) {
  const std::vector<resp::Reply>& parts = range.elements;
  return parts.size() >= 3 && parts[0].integer >= 0 && parts[1].integer < int64_t{kSlots} &&
         parts[2].elements.size() >= 2;
}

// `named`: the node that the user has named.
RedisUrl UrlOfPrimary(const resp::Reply& node, const RedisUrl& named) {
  constexpr size_t kMore = 3;
  RedisUrl url = named;
  // Without a host it is to be reached as that node is.
  if (!node.elements[0].string.empty()) url.host = node.elements[0].string;
  if (url.host.empty()) url.host = "127.0.0.1";  // by a Unix socket
  // Certificates are usually for names.
  const resp::Reply* name =
      node.elements.size() > kMore ? node.elements[kMore].Find("hostname") : nullptr;
  if (url.tls && name != nullptr && !name->string.empty()) url.host = name->string;
  url.login.address = net::JoinAddress(url.host, node.elements[1].integer);
  return url;
}

const std::string& AddressOfUrl(const RedisUrl& url) { return url.login.address; }

}  // namespace

Result<std::unique_ptr<redis::ServerClient>> CopySource::Dial(const RedisUrl& url) const {
  std::unique_ptr<net::TlsStream> tls;
  if (url.tls) {
    ASSIGN_OR_RETURN(tls, net::TlsContext::DialServer(TlsOptionsOf(config_), url.host));
  }
  return redis::ServerClient::Connect(loop_, url.login, std::move(tls));
}

Result<CopySource::Slots> CopySource::AskForSlots(redis::ServerClient* node) const {
  ASSIGN_OR_RETURN(resp::Reply reply, node->Ask({"CLUSTER", "SLOTS"}));
  if (reply.is_error() || !std::ranges::all_of(reply.elements, IsRangeOfSlots)) {
    return Status::IoError(node->address() +
                           " is a node of a Redis Cluster, and doesn't name its primaries: allow "
                           "CLUSTER SLOTS there. It answers: " +
                           reply.ToText());
  }
  std::ranges::sort(reply.elements, {},
                    [](const resp::Reply& range) { return range.elements[0].integer; });
  Slots slots{{}, std::vector<uint16_t>(kSlots)};
  for (const resp::Reply& range : reply.elements) {
    RedisUrl url = UrlOfPrimary(range.elements[2], url_);
    const auto known = std::ranges::find(slots.primaries, url.login.address, AddressOfUrl);
    const auto place = static_cast<uint16_t>(known - slots.primaries.begin());
    if (known == slots.primaries.end()) slots.primaries.push_back(std::move(url));
    for (int64_t slot = range.elements[0].integer; slot <= range.elements[1].integer; ++slot) {
      slots.owners[static_cast<size_t>(slot)] = place;
    }
  }
  return slots;
}

Status CopySource::Connect() {
  ASSIGN_OR_RETURN(const std::unique_ptr<redis::ServerClient> named, Dial(url_));
  const Result<resp::Reply> about = named->Ask({"INFO"});
  RETURN_IF_ERROR(CheckAnswer(*named, about));
  info_ = ReadInfo(about.value().string);
  if (!is_holdfast() && At(info_, "cluster_enabled") == "1") {
    ASSIGN_OR_RETURN(slots_, AskForSlots(named.get()));
  }
  // The only primary may be out of reach at the address that it knows of itself.
  const bool has_all =
      slots_.primaries.empty() || (slots_.primaries.size() == 1 && At(info_, "role") == "master");
  for (const RedisUrl& url : has_all ? std::vector{url_} : slots_.primaries) {
    Primary& primary = primaries_.emplace_back(Primary{url});
    ASSIGN_OR_RETURN(primary.asks, Dial(url));
    ASSIGN_OR_RETURN(primary.values, Dial(url));
  }
  return Status::Ok();
}

Status CopySource::CheckSameSlots() {
  if (slots_.owners.empty()) return Status::Ok();
  // The same node as at first: others may have other names for a primary.
  ASSIGN_OR_RETURN(const std::unique_ptr<redis::ServerClient> named, Dial(url_));
  ASSIGN_OR_RETURN(const Slots now, AskForSlots(named.get()));
  if (now.owners == slots_.owners &&
      std::ranges::equal(now.primaries, slots_.primaries, {}, AddressOfUrl, AddressOfUrl)) {
    return Status::Ok();
  }
  return Status::IoError("slots of the Redis Cluster have gone to other primaries meanwhile");
}

void CopySource::End(const Status& why) {
  for (Primary& primary : primaries_) {
    for (redis::ServerClient* client : {primary.asks.get(), primary.values.get()}) {
      if (client != nullptr) client->End(why);
    }
  }
}

Status CopySource::KeepAlive(const Primary* busy) {
  for (Primary& primary : primaries_) {
    if (&primary == busy) continue;
    for (redis::ServerClient* client : {primary.asks.get(), primary.values.get()}) {
      RETURN_IF_ERROR(CheckAnswer(*client, client->Ask({"PING"})));
    }
  }
  return Status::Ok();
}

size_t CopySource::OwnerOf(std::string_view key) const {
  return slots_.owners.empty() ? 0 : slots_.owners[KeySlot(key)];
}

Status CopySource::Select(uint64_t database) {
  for (Primary& primary : primaries_) {
    RETURN_IF_ERROR(
        CheckAnswer(*primary.asks, primary.asks->Ask({"SELECT", std::to_string(database)})));
  }
  return Status::Ok();
}

Result<int64_t> CopySource::Count() {
  int64_t sum = 0;
  for (Primary& primary : primaries_) {
    ASSIGN_OR_RETURN(const int64_t keys, CountKeys(primary.asks.get()));
    sum += keys;
  }
  return sum;
}

Result<std::map<uint64_t, uint64_t>> CopySource::CountByInfo() {
  std::map<uint64_t, uint64_t> sums;
  for (Primary& primary : primaries_) {
    const Result<resp::Reply> reply = primary.asks->Ask({"INFO", "keyspace"});
    RETURN_IF_ERROR(CheckAnswer(*primary.asks, reply));
    for (const auto& [database, keys] : DatabasesOf(ReadInfo(reply.value().string)))
      sums[database] += keys;
  }
  return sums;
}

Status CopySource::BeginEvents(bool is_set) {
  for (Primary& primary : primaries_) {
    ASSIGN_OR_RETURN(std::unique_ptr<redis::ServerClient> listener, Dial(primary.url));
    RETURN_IF_ERROR(primary.events.Begin(std::move(listener), primary.asks.get(), is_set).status());
  }
  return Status::Ok();
}

void CopySource::EndEvents() {
  for (Primary& primary : primaries_) primary.events.End();
}

Status CopySource::CheckEvents() {
  for (Primary& primary : primaries_) RETURN_IF_ERROR(primary.events.Check(primary.asks.get()));
  return Status::Ok();
}

bool CopySource::HasAllEvents() const {
  return std::ranges::all_of(primaries_, [](const Primary& one) { return one.events.complete(); });
}

void CopySource::TakeEvents(KeyCopier* copier) {
  for (Primary& primary : primaries_) primary.events.Take(copier);
}

void CopySource::CatchUp(KeyCopier* copier) {
  for (Primary& primary : primaries_) primary.events.CatchUp(copier);
}

// By connections of their own, since the others may have ended.
void CopySource::RestoreSettings() {
  for (const Primary& primary : primaries_) {
    const std::string* setting = primary.events.setting_before();
    if (setting == nullptr) continue;
    const Result<std::unique_ptr<redis::ServerClient>> client = Dial(primary.url);
    if (client.ok()) {
      const Result<resp::Reply> reply =
          client.value()->Ask({"CONFIG", "SET", kEventsOption, *setting});
      if (reply.ok() && !reply.value().is_error()) continue;
    }
    std::fprintf(stderr, "%s: set %s back to '%s', which it was before\n",
                 primary.url.login.address.c_str(), std::string(kEventsOption).c_str(),
                 setting->c_str());
  }
}

}  // namespace holdfast::server
