// One client as CLIENT LIST and CLIENT INFO show it, and the filters of CLIENT LIST and KILL.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "engine/client/client.h"

namespace holdfast::commands {

// Appends the client's line, with its newline, in Redis's format. `request_bytes` is the size of
// the request that the client is executing, 0 when it is another client; `now_ms` is monotonic.
void AppendClientLine(const engine::Client& client, size_t request_bytes, int64_t now_ms,
                      std::string* out);

// The same without the newline, for a client that executes no request that would count.
std::string DescribeClient(const engine::Client& client);

// The bytes of a request in the form in which clients send it.
size_t RequestBytes(engine::Args args);

// The id of the client that gets this one's invalidation messages: 0 when it gets them itself, -1
// when it tracks nothing.
int64_t RedirectOf(const engine::Client& client);

// The memory that a client takes, roughly.
size_t ClientMemory(const engine::Client& client);

// CLIENT LIST's and KILL's TYPE.
enum class ClientType : uint8_t { kNormal, kMaster, kReplica, kPubsub };
std::optional<ClientType> ParseClientType(std::string_view name);
ClientType TypeOf(const engine::Client& client);

// Selects clients; conditions that are not set match all.
struct ClientFilter {
  std::optional<std::string> address;
  std::optional<std::string> local_address;
  std::optional<ClientType> type;
  std::optional<std::string> user;
  absl::flat_hash_set<uint64_t> ids;  // empty: any
  int64_t min_age_s = 0;              // since it has connected
  uint64_t except = 0;                // an id that never matches; 0: none

  bool Matches(const engine::Client& client) const;
};

// What CLIENT PAUSE or UNPAUSE tells one core, in the same way as a ClientQuery.
struct PauseOrder {
  enum class Kind : uint8_t { kEnd, kWrites, kAll };
  Kind kind = Kind::kEnd;
  int64_t timeout_ms = 0;

  std::vector<std::string> Words() const;
  // False: they are none.
  [[nodiscard]] bool Parse(const std::vector<std::string>& words);
  void Apply(engine::Core& core) const;
};

// What CLIENT LIST or KILL asks the clients of one core; as words it reaches other nodes, too.
struct ClientQuery {
  bool kills = false;
  uint64_t asking = 0;         // the client that asks: it isn't closed here
  uint64_t request_bytes = 0;  // of its request
  ClientFilter filter;

  std::vector<std::string> Words() const;
  // False: they are none.
  [[nodiscard]] bool Parse(const std::vector<std::string>& words);
};
// The lines of the clients that match, each with 1; or, when they are closed, how many "" there
// are.
std::map<std::string, int64_t> AskClients(engine::Core& core,
                                          const std::vector<std::string>& words);

}  // namespace holdfast::commands
