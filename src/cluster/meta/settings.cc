#include "cluster/meta/settings.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/cluster.h"
#include "cluster/meta/users.h"
#include "config/config.h"
#include "config/redact.h"
#include "data/effect.h"
#include "transport/hello.h"
#include "transport/transport.h"

namespace holdfast::cluster {
namespace {

constexpr std::string_view kSettingFormat = "1 ";
constexpr uint8_t kItemVersion = 1;
// How long a client waits for slow nodes.
constexpr int64_t kMaxWaitMs = 1000;
constexpr size_t kMaxSettingChanges = 1024;
// A node that has more to read isn't told. Clients that wait for it do so for the whole time.
constexpr size_t kMaxPendingBytes = size_t{8} << 20;

std::string EncodeRevision(uint64_t revision) {
  std::string item(1, static_cast<char>(kItemVersion));
  AppendFixed64(&item, revision);
  return item;
}

// A value as logs show it.
std::string_view Shown(const engine::Option& option, std::string_view value) {
  return (option.flags & engine::kSecret) != 0 ? engine::kRedacted : value;
}

}  // namespace

std::string SettingKey(std::string_view option) {
  return std::string(kSettingPrefix) + std::string(option);
}

std::string EncodeSetting(std::string_view value) {
  return std::string(kSettingFormat) + std::string(value);
}

Status DecodeSetting(std::string_view record, std::string_view* value) {
  const size_t blank = record.find(' ');
  if (blank == std::string_view::npos) return Status::Corruption("a setting's record is damaged");
  if (!record.starts_with(kSettingFormat)) {
    return Status::Unsupported("a setting's record of a newer format");
  }
  *value = record.substr(kSettingFormat.size());
  return Status::Ok();
}

Settings::Settings(engine::Engine* engine, const Cluster* cluster)
    : engine_(engine),
      cluster_(cluster),
      core_(&engine->core(0)),
      own_(core_->config()),
      self_(std::make_unique<engine::InternalClient>(core_)),
      change_(engine->commands().FindSubcommand(*engine->commands().Find("cluster"), "setoption")) {
  engine->meta().Listen(this);
  OnReplaced(engine->meta().keyspace());
  running_ = true;
}

// ---- What the meta group knows

// A node that doesn't know an option, since it is older, goes on without it.
void Settings::Take(std::string_view key, std::string_view record, engine::Config* config) const {
  if (!key.starts_with(kSettingPrefix)) return;
  const std::string_view name = key.substr(kSettingPrefix.size());
  std::string_view value;
  Status status = DecodeSetting(record, &value);
  const engine::Option* option = engine::FindOption(name);
  if (status.ok() && option == nullptr)
    status = Status::Unsupported("there is no such option here");
  if (status.ok()) status = engine::SetOption(config, *option, value);
  if (status.ok()) {
    LogNotice("{} is '{}' in the whole cluster", name, Shown(*option, value));
  } else {
    LogWarning("the cluster's setting {} is ignored: {}", name, status.message());
  }
}

void Settings::Forget(std::string_view name, engine::Config* config) const {
  const engine::Option* option = engine::FindOption(name);
  if (option == nullptr) return;
  const std::string own = engine::GetOption(own_, *option);
  if (engine::GetOption(*config, *option) == own) return;
  const Status status = engine::SetOption(config, *option, own);
  if (!status.ok()) Fatal("the node's own " + std::string(name) + ": " + status.message());
  LogNotice("{} is '{}' again, as this node's configuration says", name, Shown(*option, own));
}

void Settings::OnCommitted(const engine::Committed& entry) {
  Learn(entry.position.entry, *entry.payload);
}

void Settings::Learn(uint64_t index, std::string_view payload) {
  if (index <= learned_) return;
  learned_ = index;
  engine::Config config = core_->config();
  uint64_t revision = 0;
  bool forgets_password = false;
  const Status status = data::ForEachEffect(payload, [&](const data::Effect& effect) {
    const bool is_deleted = effect.kind == data::EffectKind::kDelete;
    if (is_deleted && effect.key == kDefaultUserKey) {
      // Users says when all cores have this change.
      Forget("requirepass", &config);
      forgets_password = true;
    }
    if (!effect.key.starts_with(kSettingPrefix)) return Status::Ok();
    if (is_deleted) {
      Forget(effect.key.substr(kSettingPrefix.size()), &config);
    } else if (effect.kind == data::EffectKind::kPut) {
      Take(effect.key, effect.value, &config);
      // Its first record may come after this node's start.
      if (effect.key == SettingKey(kFactorOption) && effect.meta.created == effect.meta.revision) {
        WarnOfOwn(*engine::FindOption(kFactorOption), config);
      }
    }
    revision = std::max(revision, effect.meta.revision);
    return Status::Ok();
  });
  if (!status.ok()) Fatal(status.message());
  if (revision != 0 || forgets_password) Apply(config, std::max(revision, applied_));
}

void Settings::OnReplaced(const data::Keyspace& keyspace) {
  learned_ = 0;
  engine::Config config = core_->config();
  for (const engine::Option& option : engine::Options()) {
    if ((option.flags & engine::kShared) != 0) Forget(option.name, &config);
  }
  if (keyspace.Logical(0)->table.Find(keyspace.Hash(kDefaultUserKey)) == nullptr) {
    Forget("requirepass", &config);
  }
  uint64_t cursor = 0;
  do {
    cursor = keyspace.Logical(0)->table.Scan(cursor, 1000, [this, &config](data::Object* object) {
      Take(object->key(), object->value(), &config);
    });
  } while (cursor != 0);
  Apply(config, keyspace.max_revision());
}

void Settings::Apply(const engine::Config& config, uint64_t revision) {
  if (!running_) {
    for (uint32_t i = 0; i < engine_->cores(); ++i) engine_->core(i).SetConfig(config);
    applied_ = revision;
    return;
  }
  core_->SetConfig(config);
  engine_->Gather<char>(
      *core_,
      [config](engine::Core& core) {
        // Core 0 has it, or a newer one, already.
        if (core.number() != 0) core.SetConfig(config);
        return '\0';
      },
      [this, revision](const std::vector<char>&) { Applied(revision); });
}

void Settings::Applied(uint64_t revision) {
  applied_ = std::max(applied_, revision);
  core_->transport()->Broadcast(transport::ItemKind::kSettings, kMaxPendingBytes,
                                EncodeRevision(applied_), {});
  Answer();
}

void Settings::WarnOfOwn() const {
  for (const engine::Option& option : engine::Options()) {
    if ((option.flags & engine::kShared) != 0) WarnOfOwn(option, core_->config());
  }
}

void Settings::WarnOfOwn(const engine::Option& option, const engine::Config& in_force) const {
  const std::string own = engine::GetOption(own_, option);
  const std::string remembered = engine::GetOption(in_force, option);
  if (own == remembered || own == engine::GetOption(engine::Config(), option)) return;
  const std::string forget =
      fmt::format(", CONFIG FORGET {} lets the configuration count", option.name);
  LogWarning(
      "{} '{}' of the configuration is not used, since the cluster remembers '{}': CONFIG SET {} "
      "gives all nodes another value{}",
      option.name, Shown(option, own), Shown(option, remembered), option.name,
      option.name == kFactorOption ? "" : forget);
}

// ---- Other nodes

void Settings::OnUp(transport::PeerLink& link) {
  link.Send(transport::ItemKind::kSettings, EncodeRevision(applied_), {});
}

void Settings::OnItem(transport::PeerLink& link, std::string_view bytes) {
  ByteReader reader(bytes);
  uint8_t version;
  uint64_t revision;
  if (!reader.ReadByte(&version) || version != kItemVersion || !reader.ReadFixed64(&revision) ||
      !reader.rest().empty()) {
    link.Close(Status::Corruption("an item about settings is malformed"));
    return;
  }
  uint64_t& known = others_[link.node()];
  known = std::max(known, revision);
  Answer();
}

bool Settings::IsEverywhere(uint64_t revision) const {
  if (applied_ < revision) return false;
  for (const transport::PeerStats& peer : core_->transport()->Stats()) {
    if (cluster_->view(*core_).Find(peer.id) == nullptr) continue;  // it is about to join
    const transport::PeerLink* link = core_->transport()->Link(peer.id);
    if (link == nullptr) continue;
    const auto it = others_.find(peer.id);
    if (it == others_.end() || it->second < revision) return false;
  }
  return true;
}

// ---- Changing

void Settings::Change(const std::vector<std::string>& words, Done done) {
  if (waiting_.size() + self_->pending() >= kMaxSettingChanges) {
    done("ERR too many changes of options are under way");
    return;
  }
  std::vector<std::string> args = {"CLUSTER", "SETOPTION"};
  args.insert(args.end(), words.begin(), words.end());
  // By an internal call, since CLIENT PAUSE would hold up a client's request.
  self_->CallOn(engine_->map().meta().id, *change_, args,
                [this, done = std::move(done)](const resp::Reply& reply) mutable {
                  if (reply.is_error()) {
                    done(reply.string);
                    return;
                  }
                  waiting_.push_back({static_cast<uint64_t>(reply.integer),
                                      core_->clock().MonotonicMs() + kMaxWaitMs, std::move(done)});
                  Answer();
                });
}

void Settings::Await(uint64_t revision, Done done) {
  waiting_.push_back({revision, core_->clock().MonotonicMs() + kMaxWaitMs, std::move(done)});
  Answer();
}

void Settings::Answer() {
  if (waiting_.empty()) return;
  const int64_t now_ms = core_->clock().MonotonicMs();
  std::vector<Waiting> over;
  for (size_t i = 0; i < waiting_.size();) {
    if (!stopped_ && !IsEverywhere(waiting_[i].revision) && waiting_[i].until_ms > now_ms) {
      ++i;
      continue;
    }
    over.push_back(std::move(waiting_[i]));
    waiting_.erase(waiting_.begin() + static_cast<std::ptrdiff_t>(i));
  }
  for (Waiting& change : over) {
    const bool here = applied_ >= change.revision;
    change.done(here ? std::string()
                     : "INDOUBT options of the whole cluster were changed, but this node has not "
                       "learned of it yet; its own were not changed");
  }
}

void Settings::Stop() {
  stopped_ = true;
  Answer();
}

}  // namespace holdfast::cluster
