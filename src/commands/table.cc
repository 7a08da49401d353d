#include "commands/table.h"

#include <algorithm>
#include <array>
#include <deque>
#include <map>
#include <string_view>
#include <utility>
#include <vector>

#include "admin/rows.h"
#include "base/check.h"
#include "base/numbers.h"
#include "bloom/module.h"
#include "etcd/handlers.h"
#include "json/module.h"
#include "redis/source_changes.h"
#include "request/module.h"
#include "search/module.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using engine::Command;

constexpr size_t kMaxName = 64;

// Commands that share a group of COMMAND DOCS and ACL categories, unless their rows say otherwise.
// A subcommand belongs to the family of its container, in whichever file its row stands.
struct Family {
  std::string_view group;
  uint32_t acl;
  std::vector<Rows> files;
};

// The table has the families in this order, and the commands of each by name. Clients see that
// order in COMMAND, ACL CAT and INFO commandstats.
std::vector<Family> Families() {
  std::vector<Family> families = {
      {"string", kAclString, {StringRows(), IncrexRows(), LcsRows()}},
      {"bitmap", kAclBitmap, {BitopRows(), BitfieldRows()}},
      {"hash", kAclHash, {HashRows(), HashFieldRows(), HimportRows()}},
      {"list", kAclList, {ListRows(), ListMoveRows()}},
      {"set", kAclSet, {SetRows(), SetMemberRows()}},
      {"sorted-set",
       kAclSortedSet,
       {SortedSetMoveRows(), SortedSetPopRows(), SortedSetRows(), SortedSetRangeRows(),
        SortedSetAlgebraRows()}},
      {"geo", kAclGeo, {GeoRows()}},
      {"stream",
       kAclStream,
       {StreamGroupRows(), StreamReferenceRows(), StreamRows(), StreamRequestRows(),
        StreamInfoRows(), StreamNackRows(), StreamReadRows()}},
      {"hyperloglog", kAclHyperloglog, {HyperloglogRows(), PfselftestRows()}},
      {"generic",
       kAclKeyspace,
       {BlessRows(), KeyRows(), DumpRestoreRows(), ExpiryRows(), ObjectRows()}},
      {"generic", kAclKeyspace, {DatabaseRows(), SortRows()}},
      {"string", kAclString, {CasRows(), GetrevRows()}},
      {"lock", kAclLock, {LockRows()}},
      {"lock", kAclLock, {SessionRows()}},
      {"sequence", kAclSequence, {SequenceRows()}},
      {"connection",
       kAclConnection,
       {ConnectionRows(), ClientRows(), ClientTrackingRows(), ClientAdminRows()}},
      {"server",
       0,
       {SaveRows(), CommandRows(), ConfigRows(), DebugRows(), HotKeyRows(), InfoCommandRows(),
        LatencyRows(), ServerRows(), MemoryRows(), MonitorRows(), SlowlogRows(), CommandDocRows()}},
      {"server", 0, {ReplicaofRows(), ReplicationRows()}},
      {"transactions", kAclTransaction, {TransactionRows()}},
      {"pubsub", kAclPubsub, {PubsubRows()}},
      {"scripting", kAclScripting, {ScriptingRows()}},
      {"scripting", kAclScripting, {FcallRows(), FunctionRows()}},
      {"cluster",
       0,
       {ClusterSlotRows(), ClusterRows(), ReadonlyRows(), ClusterPlaceRows(), ClusterShapeRows(),
        redis::SourceChangeRows(), ReadyRows(), MayStopRows(), ClusterCheckRows(),
        ClusterStatsRows(), ClusterUserRows()}},
      {"sentinel", 0, {SentinelRows()}},
      {"server", 0, {AclRows()}},
      {"server", 0, {BackupRows()}},
      {"history", 0, {HistoryReaderRows(), HistoryRows()}},
      {"history", 0, {etcd::KeyRows(), etcd::LeaseRows(), etcd::ImportRows()}},
  };
  for (const engine::Module& one : engine::Modules()) {
    families.push_back({one.group, one.acl, one.rows});
  }
  return families;
}

// Categories that follow from the flags, as Redis derives them.
uint32_t ImpliedCategories(const Command& command) {
  uint32_t acl = 0;
  if (command.has(engine::kWrite)) acl |= engine::kAclWrite;
  if (command.has(engine::kReadonly) && (command.acl & engine::kAclScripting) == 0 &&
      command.route != engine::Route::kSession) {
    acl |= engine::kAclRead;
  }
  if (command.has(engine::kAdmin)) acl |= engine::kAclAdmin | engine::kAclDangerous;
  if (command.has(engine::kBlocking)) acl |= engine::kAclBlocking;
  acl |= command.has(engine::kFast) ? engine::kAclFast : engine::kAclSlow;
  return acl;
}

// The row's name in its container, or its whole name.
std::string_view OwnName(const Row& row) {
  const std::string_view name = row.command().name;
  return name.substr(name.find('|') + 1);
}

// The name of the row's container; empty: it is no subcommand.
std::string_view ParentName(const Row& row) {
  const std::string_view name = row.command().name;
  const size_t bar = name.find('|');
  return bar == std::string_view::npos ? "" : name.substr(0, bar);
}

Command MakeCommand(const Row& row, const Family& family) {
  Command command = row.command();
  command.name = OwnName(row);
  command.parent = ParentName(row);
  if (command.group.empty()) command.group = family.group;
  if (!row.has_own_acl()) command.acl = family.acl;
  command.acl |= ImpliedCategories(command);
  if (command.has(kShowsHelp)) command.session = ContainerHelp;
  CHECK_MSG(command.data != nullptr || command.session != nullptr || !command.help.empty(),
            "a row has no handler");
  CHECK_MSG(
      command.session != nullptr || command.data == nullptr || command.route != Route::kSession,
      "a row without keys lacks RunsOn");
  return command;
}

std::vector<Command> MakeSorted(std::vector<const Row*> rows, const Family& family) {
  std::ranges::sort(rows, {}, [](const Row* row) {
    const bool follows = !row->listed_after().empty();
    return std::pair(follows ? row->listed_after() : OwnName(*row), follows);
  });
  std::vector<Command> commands;
  for (const Row* row : rows) commands.push_back(MakeCommand(*row, family));
  return commands;
}

class JoinedTable final : public engine::CommandTable {
 public:
  JoinedTable() {
    engine::SetModules({json::MakeModule(), search::MakeModule(), bloom::MakeModule()});
    Join(Families());
    for (Command& command : commands_) {
      const Command*& place = by_name_[PlaceOf(command.name)];
      CHECK(place == nullptr && commands_.size() < kPlaces / 2);
      place = &command;
      Number(&command);
    }
    for (std::vector<Command>& siblings : subcommands_) {
      for (Command& subcommand : siblings) Number(&subcommand);
    }
  }

  const Command* Find(std::string_view name) const override {
    return name.size() > kMaxName ? nullptr : by_name_[PlaceOf(name)];
  }

  const Command* FindSubcommand(const Command& container, std::string_view name) const override {
    for (const Command& subcommand : container.subcommands) {
      if (EqualsIgnoreCase(subcommand.name, name)) return &subcommand;
    }
    return nullptr;
  }

  std::span<const Command> commands() const override { return commands_; }
  uint32_t size() const override { return static_cast<uint32_t>(by_id_.size()); }
  const Command& ById(uint32_t id) const override { return *by_id_[id]; }

 private:
  static constexpr size_t kPlaces = 2048;

  // Where the command of this name is in by_name_, or would be. Each request asks, and a hash map
  // would need a copy of the name in lower case.
  size_t PlaceOf(std::string_view name) const {
    size_t place = 0;
    for (const char c : name) place = place * 33 + (static_cast<uint8_t>(c) | 0x20);
    for (place %= kPlaces; by_name_[place] != nullptr; place = (place + 1) % kPlaces) {
      if (EqualsIgnoreCase(by_name_[place]->name, name)) break;
    }
    return place;
  }

  void Join(const std::vector<Family>& families) {
    std::vector<std::vector<const Row*>> top_rows(families.size());
    std::map<std::string_view, std::vector<const Row*>> by_container;
    for (size_t i = 0; i < families.size(); ++i) {
      for (const Rows rows : families[i].files) {
        for (const Row& row : rows) {
          const std::string_view parent = ParentName(row);
          (parent.empty() ? top_rows[i] : by_container[parent]).push_back(&row);
        }
      }
    }
    for (size_t i = 0; i < families.size(); ++i) {
      for (Command& command : MakeSorted(top_rows[i], families[i])) {
        if (auto rows = by_container.extract(command.name)) {
          subcommands_.push_back(MakeSorted(std::move(rows.mapped()), families[i]));
          for (Command& subcommand : subcommands_.back()) {
            subcommand.flags |= command.flags & kAsksLeaders;
            subcommand.traits = subcommand.traits | command.traits;
          }
          command.subcommands = subcommands_.back();
        }
        commands_.push_back(command);
      }
    }
    CHECK_MSG(by_container.empty(), "a subcommand's row names no container");
  }

  void Number(Command* command) {
    command->id = static_cast<uint32_t>(by_id_.size());
    command->table = this;
    by_id_.push_back(command);
  }

  std::vector<Command> commands_;
  std::array<const Command*, kPlaces> by_name_{};
  std::deque<std::vector<Command>> subcommands_;  // of each container, which points at them
  std::vector<const Command*> by_id_;
};

}  // namespace

const engine::CommandTable& Table() {
  static const JoinedTable table;
  return table;
}

}  // namespace holdfast::commands
