#include "cluster/subscribers.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/glob.h"
#include "engine/engine.h"
#include "net/address.h"

namespace holdfast::cluster {
namespace {

using transport::ItemKind;

constexpr uint8_t kSubscribersVersion = 1;
constexpr uint8_t kHasPattern = 1;
constexpr uint8_t kOfClients = 2;
constexpr uint8_t kAddsUp = 1;
constexpr size_t kMaxLibraryBytes = 128;  // of a program's name
constexpr int64_t kDayMs = 86'400'000;

Status Malformed() { return Status::Corruption("a question about subscribers, or its answer"); }

// The fields behind the id.
[[nodiscard]] bool DecodeQuery(ByteReader* in, SubscriberQuery* query, uint64_t* connected_ms,
                               std::string_view* program) {
  uint8_t kind;
  uint8_t flags;
  uint64_t count;
  if (!in->ReadByte(&kind) || kind >= engine::kSubscriptionKinds || !in->ReadByte(&flags) ||
      flags > (kHasPattern | kOfClients) || !in->ReadVarint(connected_ms) ||
      *connected_ms > INT64_MAX / 2 || !in->ReadLengthPrefixed(program)) {
    return false;
  }
  query->kind = static_cast<engine::SubscriptionKind>(kind);
  std::string_view text;
  query->of_clients = (flags & kOfClients) != 0;
  if ((flags & kHasPattern) != 0) {
    if (!in->ReadLengthPrefixed(&text)) return false;
    query->pattern = text;
  }
  if (!in->ReadVarint(&count)) return false;
  for (; count > 0; --count) {
    if (!in->ReadLengthPrefixed(&text)) return false;
    query->names.emplace_back(text);
  }
  return in->empty();
}

}  // namespace

ClusterSubscribers ListenersOn(engine::Core& core, const SubscriberQuery& query) {
  ClusterSubscribers subscribers;
  const auto add = [&](std::string_view name) {
    if (query.pattern && !GlobMatch(*query.pattern, name)) return;
    const size_t listeners = core.pubsub().SubscribersOf(query.kind, name);
    if (listeners > 0) subscribers.emplace(name, listeners);
  };
  if (query.names.empty()) {
    core.pubsub().ForEachName(query.kind, add);
  } else {
    for (const std::string& name : query.names) add(name);
  }
  return subscribers;
}

ClusterSubscribers Sum(std::vector<ClusterSubscribers> parts) {
  ClusterSubscribers all;
  for (ClusterSubscribers& part : parts) {
    all.merge(part);
    for (const auto& [name, listeners] : part) all[name] += listeners;
  }
  return all;
}

// ---- ClusterPrograms

std::string ClusterPrograms::ProgramOf(const engine::Client& client) {
  std::string program(net::WithoutPort(client.address));
  program += '\n';
  if (client.user != nullptr) program += client.user->name();
  program += '\n';
  // Some add a note in brackets, by which they tell their own connections apart.
  return program + client.lib_name.substr(0, std::min(client.lib_name.find('('), kMaxLibraryBytes));
}

void ClusterPrograms::Note(const engine::Client& client) {
  Learn(ProgramOf(client), client.core->clock().MonotonicMs(), 0);
}

void ClusterPrograms::Learn(const std::string& program, int64_t now_ms, int64_t connected_ms) {
  const std::lock_guard lock(mutex_);
  if (asked_ms_.size() >= kMaxPrograms && !asked_ms_.contains(program)) {
    const auto earlier = [](const auto& a, const auto& b) { return a.second < b.second; };
    asked_ms_.erase(std::min_element(asked_ms_.begin(), asked_ms_.end(), earlier));
  }
  int64_t& asked_ms = asked_ms_.try_emplace(program, now_ms - connected_ms).first->second;
  asked_ms = std::max(asked_ms, now_ms - connected_ms);
}

bool ClusterPrograms::Has(const std::string& program, int64_t now_ms, int64_t connected_ms) const {
  const std::lock_guard lock(mutex_);
  const auto it = asked_ms_.find(program);
  return it != asked_ms_.end() && it->second >= now_ms - connected_ms - kDayMs;
}

// ---- SubscriberQueries

void SubscriberQueries::Ask(const std::vector<raft::NodeId>& nodes, const Asker& asker,
                            const SubscriberQuery& query,
                            absl::AnyInvocable<void(ClusterSubscribers, bool)> done) {
  const int64_t now_ms = core_->clock().MonotonicMs();
  Question question;
  question.ends_ms = now_ms + kPatienceMs;
  question.program = asker.program;
  question.connected_ms = now_ms - asker.connected_at;
  question.adds_up = programs_->Has(question.program, now_ms, question.connected_ms);
  question.done = std::move(done);

  std::string item(1, static_cast<char>(kSubscribersVersion));
  AppendVarint(&item, ++last_id_);
  item += static_cast<char>(query.kind);
  item +=
      static_cast<char>((query.pattern ? kHasPattern : 0) | (query.of_clients ? kOfClients : 0));
  AppendVarint(&item, static_cast<uint64_t>(question.connected_ms));
  AppendLengthPrefixed(&item, question.program);
  if (query.pattern) AppendLengthPrefixed(&item, *query.pattern);
  AppendVarint(&item, query.names.size());
  for (const std::string& name : query.names) AppendLengthPrefixed(&item, name);
  for (const raft::NodeId node : nodes) {
    if (!core_->Reaches(node)) continue;
    question.missing += core_->transport()->Send(node, ItemKind::kWhoListens, item) ? 1 : 0;
  }
  const bool none = question.missing == 0;
  questions_.emplace(last_id_, std::move(question));
  if (none) Finish(last_id_);
}

void SubscriberQueries::Finish(uint64_t id) {
  Question question = std::move(questions_.extract(id).mapped());
  question.done(Sum(std::move(question.answers)), question.adds_up);
}

void SubscriberQueries::Tick() {
  const int64_t now_ms = core_->clock().MonotonicMs();
  while (!questions_.empty() && questions_.begin()->second.ends_ms <= now_ms) {
    Finish(questions_.begin()->first);
  }
}

Status SubscriberQueries::OnItem(const transport::PeerLink& link, ItemKind kind,
                                 std::string_view bytes) {
  return kind == ItemKind::kWhoListens ? Answer(link, bytes) : Take(bytes);
}

Status SubscriberQueries::Answer(const transport::PeerLink& link, std::string_view bytes) {
  ByteReader in(bytes);
  uint8_t version;
  uint64_t id;
  uint64_t connected_ms;
  SubscriberQuery query;
  std::string_view program;
  if (!in.ReadByte(&version) || version != kSubscribersVersion || !in.ReadVarint(&id) ||
      !DecodeQuery(&in, &query, &connected_ms, &program)) {
    return Malformed();
  }
  const bool adds_up = programs_->Has(std::string(program), core_->clock().MonotonicMs(),
                                      static_cast<int64_t>(connected_ms));
  core_->engine().Gather<ClusterSubscribers>(
      *core_, [query, ask = ask_core_](engine::Core& core) { return ask(core, query); },
      [this, id, adds_up, from = link.id()](std::vector<ClusterSubscribers> parts) {
        transport::PeerLink* back = core_->transport()->FindLink(from);
        if (back == nullptr) return;
        const ClusterSubscribers all = Sum(std::move(parts));
        std::string item(1, static_cast<char>(kSubscribersVersion));
        AppendVarint(&item, id);
        item += static_cast<char>(adds_up ? kAddsUp : 0);
        AppendVarint(&item, all.size());
        for (const auto& [name, listeners] : all) {
          AppendLengthPrefixed(&item, name);
          AppendVarint(&item, static_cast<uint64_t>(listeners));
        }
        back->Send(ItemKind::kListeners, item);
      });
  return Status::Ok();
}

Status SubscriberQueries::Take(std::string_view bytes) {
  ByteReader in(bytes);
  uint8_t version;
  uint8_t flags;
  uint64_t id;
  uint64_t count;
  if (!in.ReadByte(&version) || version != kSubscribersVersion || !in.ReadVarint(&id) ||
      !in.ReadByte(&flags) || flags > kAddsUp || !in.ReadVarint(&count)) {
    return Malformed();
  }
  ClusterSubscribers subscribers;
  for (; count > 0; --count) {
    std::string_view name;
    uint64_t listeners;
    if (!in.ReadLengthPrefixed(&name) || !in.ReadVarint(&listeners)) return Malformed();
    subscribers.emplace(name, static_cast<int64_t>(listeners));
  }
  if (!in.empty()) return Malformed();
  const auto it = questions_.find(id);
  if (it == questions_.end()) return Status::Ok();  // given up
  Question& question = it->second;
  question.answers.push_back(std::move(subscribers));
  if (flags == kAddsUp && !question.adds_up) {
    question.adds_up = true;
    programs_->Learn(question.program, core_->clock().MonotonicMs(), question.connected_ms);
  }
  if (--question.missing == 0) Finish(id);
  return Status::Ok();
}

}  // namespace holdfast::cluster
