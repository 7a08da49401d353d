#include "cluster/meta/reading.h"

#include <absl/strings/str_split.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/sha256.h"
#include "cluster/meta/settings.h"
#include "cluster/meta/view.h"
#include "storage/identity.h"

namespace holdfast::cluster {
namespace {

constexpr const char* kReadingFile = "/reading";
constexpr std::string_view kReadingOfRestored = "restored\n";

std::string FirstLineOfReading(uint64_t node_id) { return "1 " + FormatId(node_id); }

}  // namespace

Reading::Reading(const engine::CommandTable& table, const engine::Config& config,
                 const UserMap& users) {
  SetUsers(table, users);
  SetOptions(config);
}

void Reading::SetUsers(const engine::CommandTable& table, const UserMap& users) {
  std::erase_if(digests_, [](const auto& one) { return one.first.starts_with(kUserPrefix); });
  for (const auto& [name, user] : users) digests_[UserKey(name)] = Sha256Hex(user->Describe(table));
}

void Reading::SetOptions(const engine::Config& config) {
  std::erase_if(digests_, [](const auto& one) { return one.first.starts_with(kSettingPrefix); });
  const engine::Config defaults;
  for (const engine::Option& option : engine::Options()) {
    if (!option.is_set_everywhere()) continue;
    const std::string value = engine::GetOption(config, option);
    if (value == engine::GetOption(defaults, option)) continue;
    digests_[SettingKey(option.name)] = Sha256Hex(value);
  }
}

std::string_view Reading::DigestOf(std::string_view key) const {
  const auto it = digests_.find(key);
  return it == digests_.end() ? std::string_view() : it->second;
}

std::optional<Reading> Reading::StoredIn(const std::string& directory) {
  storage::FileSystem* const fs = storage::PosixFileSystem();
  const Result<std::string> text = storage::ReadFile(fs, directory + kReadingFile);
  const Result<std::string> bytes = storage::ReadFile(fs, directory + "/identity");
  if (!text.ok() || !bytes.ok()) return std::nullopt;
  const Result<storage::Identity> identity = storage::DecodeIdentity(bytes.value());
  const std::vector<std::string> lines = absl::StrSplit(text.value(), '\n', absl::SkipEmpty());
  // An empty directory may have been given to another node since.
  if (!identity.ok() || lines.empty() || lines[0] != FirstLineOfReading(identity.value().node_id)) {
    return std::nullopt;
  }
  Reading reading;
  for (const std::string& line : std::span(lines).subspan(1)) {
    const size_t blank = line.find(' ');
    if (blank == std::string::npos) return std::nullopt;
    reading.digests_[line.substr(blank + 1)] = line.substr(0, blank);
  }
  return reading;
}

Status Reading::StoreIn(const std::string& directory, uint64_t node_id) const {
  std::string text = FirstLineOfReading(node_id) + '\n';
  for (const auto& [key, digest] : digests_) text += digest + ' ' + key + '\n';
  return storage::WriteFileAtomically(storage::PosixFileSystem(), directory + kReadingFile, text);
}

bool Reading::TellsOfDatabases(const std::string& directory) {
  const auto text = storage::ReadFile(storage::PosixFileSystem(), directory + kReadingFile);
  return (text.ok() && text.value() == kReadingOfRestored) || StoredIn(directory).has_value();
}

Status Reading::NoteRestored(storage::FileSystem* fs, const std::string& directory) {
  return storage::WriteFileAtomically(fs, directory + kReadingFile, kReadingOfRestored);
}

Status CheckRequirepass(const engine::Config& config, const UserMap& users) {
  const auto line = users.find("default");
  if (config.requirepass.empty() || line == users.end()) return Status::Ok();
  const engine::AclUser& user = *line->second;
  const std::string hash = Sha256Hex(config.requirepass);
  if (!user.on() || std::ranges::contains(user.passwords(), hash)) return Status::Ok();
  const std::optional<Reading> last = Reading::StoredIn(config.dir);
  const bool is_old = last.has_value() && last->DigestOf(SettingKey("requirepass")) == hash;
  if (is_old && !user.nopass()) return Status::Ok();
  return Status::InvalidArgument(fmt::format(
      "requirepass wouldn't count, since the line for the user default in {} {}: put the password "
      "into that line, or remove one of the two",
      config.aclfile.empty() ? "users" : config.aclfile,
      user.nopass() ? "says nopass" : "doesn't have it"));
}

}  // namespace holdfast::cluster
