#include "admin/client/client_list.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/numbers.h"
#include "engine/client/client_request.h"
#include "engine/core.h"
#include "net/address.h"

namespace holdfast::commands {
namespace {

// By PauseOrder::Kind.
constexpr std::string_view kPauseWords[] = {"unpause", "pause-writes", "pause-all"};

using engine::SubscriptionKind;

// Length of "<prefix><n>\r\n".
size_t HeaderBytes(size_t n) { return std::to_string(n).size() + 3; }

size_t NameBytes(const engine::Client& client) {
  return client.address.size() + client.local_address.size() + client.name.size() +
         client.lib_name.size() + client.lib_version.size();
}

std::string Flags(const engine::Client& client) {
  std::string flags;
  if (client.monitor) flags += 'O';
  if (client.is_fed()) flags += 'S';
  if (client.subscribed()) flags += 'P';
  if (client.in_multi) flags += 'x';
  if (client.wait() != nullptr || client.pause_ticket != 0) flags += 'b';
  if (client.tracking != nullptr) {
    flags += 't';
    if (client.tracking->broken_redirect) flags += 'R';
    if (client.tracking->options.broadcast) flags += 'B';
  }
  if (client.close_after_reply) flags += 'c';
  if (client.closing) flags += 'A';
  if (net::IsSocketPath(client.address)) flags += 'U';
  if (client.no_evict) flags += 'e';
  if (client.no_touch) flags += 'T';
  return flags.empty() ? "N" : flags;
}

}  // namespace

int64_t RedirectOf(const engine::Client& client) {
  if (client.tracking == nullptr) return -1;
  return static_cast<int64_t>(client.tracking->options.redirect);
}

size_t RequestBytes(engine::Args args) {
  size_t bytes = HeaderBytes(args.size());
  for (const std::string_view arg : args) bytes += HeaderBytes(arg.size()) + arg.size() + 2;
  return bytes;
}

size_t ClientMemory(const engine::Client& client) {
  return sizeof(client) + NameBytes(client) + client.queued_bytes + client.input_bytes() +
         client.output_bytes() + client.subscription_bytes();
}

void AppendClientLine(const engine::Client& client, size_t request_bytes, int64_t now_ms,
                      std::string* out) {
  // What is in the reply queue, and what the socket hasn't taken.
  const size_t queued_output = client.replies.bytes();
  const size_t total_output = client.output_bytes();
  const size_t unsent = total_output > queued_output ? total_output - queued_output : 0;
  out->append(fmt::format(
      "id={} addr={} laddr={} fd={} name={} age={} idle={} flags={} db={} sub={} psub={} ssub={} "
      "multi={} watch={} qbuf={} qbuf-free={} argv-mem={} multi-mem={} rbs={} rbp={} obl={} oll={} "
      "omem={} "
      "tot-mem={} events={} cmd={} user={} redir={} resp={} lib-name={} lib-ver={}\n",
      client.id, client.address, client.local_address, client.fd, engine::ShownName(client.name),
      (now_ms - client.created_ms) / 1000, (now_ms - client.last_interaction_ms) / 1000,
      Flags(client), client.db, client.subscription_count(SubscriptionKind::kChannel),
      client.subscription_count(SubscriptionKind::kPattern),
      client.subscription_count(SubscriptionKind::kShardChannel),
      client.in_multi ? static_cast<int64_t>(client.queued.size()) : -1, client.watched.size(),
      std::max(request_bytes, client.input_bytes()), client.input_free_bytes(), request_bytes,
      client.queued_bytes, queued_output, queued_output, queued_output, unsent > 0 ? 1 : 0, unsent,
      ClientMemory(client), unsent > 0 ? "rw" : "r",
      client.last_command == nullptr ? "NULL" : engine::FullName(*client.last_command),
      client.user == nullptr ? std::string_view("(superuser)")
                             : std::string_view(client.user->name()),
      RedirectOf(client), client.protocol, engine::ShownName(client.lib_name),
      engine::ShownName(client.lib_version)));
}

std::string DescribeClient(const engine::Client& client) {
  std::string line;
  AppendClientLine(client, 0, client.core->clock().MonotonicMs(), &line);
  line.pop_back();
  return line;
}

std::optional<ClientType> ParseClientType(std::string_view name) {
  if (EqualsIgnoreCase(name, "normal")) return ClientType::kNormal;
  if (EqualsIgnoreCase(name, "master")) return ClientType::kMaster;
  if (EqualsIgnoreCase(name, "replica")) return ClientType::kReplica;
  if (EqualsIgnoreCase(name, "slave")) return ClientType::kReplica;
  if (EqualsIgnoreCase(name, "pubsub")) return ClientType::kPubsub;
  return std::nullopt;
}

ClientType TypeOf(const engine::Client& client) {
  // Monitors, too. Redis counts them among the ordinary clients.
  if (client.is_replica()) return ClientType::kReplica;
  return client.subscribed() ? ClientType::kPubsub : ClientType::kNormal;
}

bool ClientFilter::Matches(const engine::Client& client) const {
  if (client.id == except) return false;
  if (address && client.address != *address) return false;
  if (local_address && client.local_address != *local_address) return false;
  if (user && (client.user == nullptr || client.user->name() != *user)) return false;
  if (type && TypeOf(client) != *type) return false;
  if (min_age_s > 0) {
    const int64_t age_ms = client.core->clock().MonotonicMs() - client.created_ms;
    if (age_ms / 1000 < min_age_s) return false;
  }
  return ids.empty() || ids.contains(client.id);
}

// A node of 0.5.0 ignores these words, since their number is even.
std::vector<std::string> PauseOrder::Words() const {
  return {std::string(kPauseWords[static_cast<size_t>(kind)]), std::to_string(timeout_ms)};
}

bool PauseOrder::Parse(const std::vector<std::string>& words) {
  if (words.size() != 2 || !ParseInt64(words[1], &timeout_ms) || timeout_ms < 0) return false;
  const auto* const word = std::ranges::find(kPauseWords, words[0]);
  kind = static_cast<Kind>(word - std::begin(kPauseWords));
  return word != std::end(kPauseWords);
}

void PauseOrder::Apply(engine::Core& core) const {
  if (kind == Kind::kEnd) return core.SetPause({});
  const int64_t now_ms = core.clock().MonotonicMs();
  const int64_t until_ms = now_ms + std::min(timeout_ms, INT64_MAX - now_ms);
  // A pause that is under way is never made shorter or weaker, as in Redis.
  const engine::Core::Pause& present = core.pause();
  const bool all_wait = present.until_ms != 0 && !present.only_writes;
  core.SetPause({std::max(until_ms, present.until_ms), kind == Kind::kWrites && !all_wait});
}

std::vector<std::string> ClientQuery::Words() const {
  std::vector<std::string> words = {kills ? "kill" : "list", std::to_string(asking),
                                    std::to_string(request_bytes)};
  const auto add = [&words](std::string_view name, std::string value) {
    words.insert(words.end(), {std::string(name), std::move(value)});
  };
  if (filter.address) add("addr", *filter.address);
  if (filter.local_address) add("laddr", *filter.local_address);
  if (filter.user) add("user", *filter.user);
  if (filter.type) add("type", std::to_string(static_cast<int>(*filter.type)));
  if (filter.min_age_s > 0) add("maxage", std::to_string(filter.min_age_s));
  if (filter.except != 0) add("except", std::to_string(filter.except));
  for (const uint64_t id : filter.ids) add("id", std::to_string(id));
  return words;
}

bool ClientQuery::Parse(const std::vector<std::string>& words) {
  if (words.size() < 3 || words.size() % 2 != 1 || !ParseUint64(words[1], &asking) ||
      !ParseUint64(words[2], &request_bytes)) {
    return false;
  }
  kills = words[0] == "kill";
  for (size_t i = 3; i < words.size(); i += 2) {
    const std::string& name = words[i];
    const std::string& value = words[i + 1];
    uint64_t number = 0;
    if (name == "addr") {
      filter.address = value;
    } else if (name == "laddr") {
      filter.local_address = value;
    } else if (name == "user") {
      filter.user = value;
    } else if (!ParseUint64(value, &number)) {
      return false;
    } else if (name == "type") {
      if (number > static_cast<uint64_t>(ClientType::kPubsub)) return false;
      filter.type = static_cast<ClientType>(number);
    } else if (name == "maxage") {
      filter.min_age_s = static_cast<int64_t>(number);
    } else if (name == "except") {
      filter.except = number;
    } else if (name == "id") {
      filter.ids.insert(number);
    } else {
      return false;
    }
  }
  return true;
}

std::map<std::string, int64_t> AskClients(engine::Core& core,
                                          const std::vector<std::string>& words) {
  if (PauseOrder order; order.Parse(words)) {
    order.Apply(core);
    return {};
  }
  ClientQuery query;
  if (!query.Parse(words)) return {};
  std::vector<engine::Client*> matching;
  for (const auto& [id, client] : core.clients()) {
    // A connection that closes behind its replies is there for as long as they are unread.
    const bool is_there =
        !client->closing || (client->replies.empty() && client->output_bytes() > 0);
    if (is_there && query.filter.Matches(*client)) matching.push_back(client);
  }
  std::map<std::string, int64_t> answer;
  const int64_t now_ms = core.clock().MonotonicMs();
  for (engine::Client* client : matching) {
    const bool asks = client->id == query.asking;
    std::string line;
    if (!query.kills) AppendClientLine(*client, asks ? query.request_bytes : 0, now_ms, &line);
    ++answer[std::move(line)];
    if (!query.kills || asks) continue;
    client->Close("killed by CLIENT KILL");
    core.forwarding().CancelAll(client->id);
  }
  return answer;
}

}  // namespace holdfast::commands
