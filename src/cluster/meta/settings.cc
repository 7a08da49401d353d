#include "cluster/meta/settings.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/cluster.h"
#include "cluster/meta/users.h"
#include "config/config.h"
#include "config/redact.h"
#include "transport/hello.h"
#include "transport/transport.h"

namespace holdfast::cluster {
namespace {

constexpr std::string_view kSettingFormat = "1 ";
constexpr uint8_t kItemVersion = 1;
// How long a client waits for slow nodes.
constexpr int64_t kMaxWaitMs = 1000;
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
    : WritableMetaTable(engine, "SETOPTION", kMaxWaitMs), cluster_(cluster), own_(core_->config()) {
  Follow(engine->meta());
}

// ---- What the meta group knows

// A node that doesn't know an option, since it is older, goes on without it.
void Settings::Take(std::string_view name, std::string_view record, engine::Config* config) const {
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
  const bool is_founding = (option->flags & engine::kFounding) != 0;
  const std::string own =
      is_founding ? std::string(option->default_value) : engine::GetOption(own_, *option);
  if (engine::GetOption(*config, *option) == own) return;
  const Status status = engine::SetOption(config, *option, own);
  if (!status.ok()) Fatal("the node's own " + std::string(name) + ": " + status.message());
  if (is_founding) return;
  LogNotice("{} is '{}' again, as this node's configuration says", name, Shown(*option, own));
}

bool Settings::Covers(std::string_view key) const {
  return key.starts_with(kSettingPrefix) || key == kDefaultUserKey;
}

void Settings::OnReset(const data::Keyspace& keyspace) {
  engine::Config* const config = &next_.emplace(core_->config());
  for (const engine::Option& option : engine::Options()) {
    if ((option.flags & engine::kShared) != 0) Forget(option.name, config);
  }
  if (!HasMetaRecord(keyspace, kDefaultUserKey)) Forget("requirepass", config);
}

void Settings::OnChange(const MetaChange& change) {
  const bool is_user = change.key == kDefaultUserKey;
  if (is_user && !change.is_deleted) return;
  engine::Config* const config = next_.has_value() ? &*next_ : &next_.emplace(core_->config());
  // Users reports this revision, when all cores have its part of the change, too.
  if (is_user) return Forget("requirepass", config);
  changed_ = std::max(changed_, change.revision);
  const std::string_view name = change.key.substr(kSettingPrefix.size());
  if (change.is_deleted) return Forget(name, config);
  Take(name, change.value, config);
  // Its first record may come after this node's start.
  if (name == kFactorOption && change.is_created) WarnOfOwn(*engine::FindOption(name), *config);
}

void Settings::OnRead(const Batch& batch) {
  if (!next_.has_value()) return;
  const uint64_t changed = std::exchange(changed_, 0);
  Distribute(batch.is_keyspace ? batch.revision : std::max(changed, applied()),
             [config = *std::exchange(next_, std::nullopt)](engine::Core& core) {
               core.SetConfig(config);
             });
}

void Settings::OnApplied(uint64_t) {
  core_->transport()->Broadcast(transport::ItemKind::kSettings, kMaxPendingBytes,
                                EncodeRevision(applied()), {});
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
  // The founder is about to record it.
  if ((option.flags & engine::kFounding) != 0 && cluster_->view(*core_).nodes.empty()) return;
  const std::string forget =
      fmt::format(", CONFIG FORGET {} lets the configuration count", option.name);
  LogWarning(
      "{} '{}' of the configuration is not used, since the cluster remembers '{}': CONFIG SET {} "
      "gives all nodes another value{}",
      option.name, Shown(option, own), Shown(option, remembered), option.name,
      option.name == kFactorOption || (option.flags & engine::kFounding) != 0 ? "" : forget);
}

// ---- Other nodes

void Settings::OnUp(transport::PeerLink& link) {
  link.Send(transport::ItemKind::kSettings, EncodeRevision(applied()), {});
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
  EndWaits();
}

bool Settings::HasArrived(uint64_t revision) const {
  if (applied() < revision) return false;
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
  if (is_full()) return done("ERR too many changes of options are under way");
  ChangeAndWait(words, [done = std::move(done)](const resp::Reply& reply, bool is_applied) mutable {
    if (reply.is_error()) return done(reply.string);
    done(is_applied ? std::string()
                    : "INDOUBT options of the whole cluster were changed, but this node has not "
                      "learned of it yet; its own were not changed");
  });
}

}  // namespace holdfast::cluster
