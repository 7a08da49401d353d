// The side that `holdfast --copy` reads: one server, or all primaries of a Redis Cluster. Any node
// of a Holdfast answers for all keys, so it counts as one server. One thread.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "config/config.h"
#include "net/event_loop.h"
#include "redis/server_client.h"
#include "server/server_info.h"
#include "tools/copy/change_events.h"
#include "tools/redis_url.h"

namespace holdfast::server {

class CopySource {
 public:
  struct Primary {
    RedisUrl url;
    std::unique_ptr<redis::ServerClient> asks = nullptr;  // for names and questions
    std::unique_ptr<redis::ServerClient> values = nullptr;
    ChangeEvents events = {};
  };

  CopySource(net::EventLoop* loop, const RedisUrl& url, const engine::Config& config)
      : loop_(loop), url_(url), config_(config) {}

  // Finds the primaries, and connects to each.
  Status Connect();
  // Fails if a slot has another primary than at Connect: its keys may have been missed.
  Status CheckSameSlots();
  // Ends the connections, but those of events.
  void End(const Status& why);
  // Has those of all primaries but `busy` say something. `busy` may be null.
  Status KeepAlive(const Primary* busy);

  const std::string& address() const { return url_.login.address; }
  // Of the server that the URL names.
  const Info& info() const { return info_; }
  bool is_holdfast() const { return info_.contains("holdfast_version"); }
  // At least one after Connect.
  std::deque<Primary>& primaries() { return primaries_; }
  // The place among them of the one that has this key.
  size_t OwnerOf(std::string_view key) const;

  // Selects the database on each `asks`.
  Status Select(uint64_t database);
  // The keys of the database that is selected.
  Result<int64_t> Count();
  // The keys of each database that has any, as INFO tells them.
  Result<std::map<uint64_t, uint64_t>> CountByInfo();

  // ---- As in ChangeEvents, for all primaries.
  Status BeginEvents(bool is_set);
  void EndEvents();
  Status CheckEvents();
  bool HasAllEvents() const;
  void TakeEvents(KeyCopier* copier);
  void CatchUp(KeyCopier* copier);
  // Undoes what BeginEvents has set, or tells the user to.
  void RestoreSettings();

 private:
  struct Slots {
    std::vector<RedisUrl> primaries;
    std::vector<uint16_t> owners;  // by slot, the place among them
  };

  Result<std::unique_ptr<redis::ServerClient>> Dial(const RedisUrl& url) const;
  Result<Slots> AskForSlots(redis::ServerClient* node) const;

  net::EventLoop* const loop_;
  const RedisUrl& url_;
  const engine::Config& config_;
  Info info_;
  std::deque<Primary> primaries_;
  Slots slots_;  // empty: it is no Redis Cluster
};

}  // namespace holdfast::server
