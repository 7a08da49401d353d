#include "redis/effect_requests.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"
#include "data/objects/hash_object.h"
#include "data/objects/journal.h"
#include "data/objects/sorted_set_object.h"
#include "data/store/stream_record.h"
#include "rdb/module_dump.h"
#include "rdb/plain_value.h"
#include "redis/feed_scripts.h"
#include "redis/index_requests.h"
#include "resp/request_writer.h"

namespace holdfast::redis {
namespace {

using data::Effect;
using data::EffectKind;
using data::ElementChange;
using data::ObjectType;

// Stands for an item of a list while the list is changed around it.
constexpr std::string_view kMark = "holdfast:8f3c1e5a-77d2-4be0-a1c9-2f64d0b7e913";

std::string ScoreOf(std::string_view value) {
  double score;
  CHECK(data::SortedSetObject::DecodeScore(value, &score));
  return FormatDouble(score);
}

}  // namespace

class EffectRequests::Gathered {
 public:
  Gathered(EffectRequests* to, std::string_view key) : to_(*to), key_(key) {}
  ~Gathered() { Send(); }

  void Add(std::string_view command, std::initializer_list<std::string> words) {
    if (command != command_ || words_.size() >= kMost) {
      Send();
      command_ = command;
    }
    words_.insert(words_.end(), words.begin(), words.end());
  }
  void Send() {
    if (words_.empty()) return;
    std::vector<std::string_view> request = {command_, key_};
    request.insert(request.end(), words_.begin(), words_.end());
    resp::AppendRequest(&to_.body_, request);
    ++to_.count_;
    words_.clear();
  }

 private:
  static constexpr size_t kMost = 1000;
  EffectRequests& to_;
  const std::string_view key_;
  std::string_view command_;
  std::vector<std::string> words_;
};

EffectRequests::EffectRequests(const std::map<uint32_t, data::DatabaseMap>& databases) {
  for (const auto& [id, map] : databases) partitions_[id].databases = map;
}

void EffectRequests::NoteItem(uint32_t partition, uint32_t db, data::Generation generation,
                              int64_t position, bool is_first) {
  Partition& there = partitions_.at(partition);
  ListPositions& positions = there.lists[there.databases.physical[db]][generation];
  if (is_first) positions = {};
  positions.Insert(position);
}

Status EffectRequests::Append(const txn::MergedLog::Step& step, int64_t now_ms, std::string* out) {
  now_ms_ = now_ms;
  body_.clear();
  count_ = 0;
  std::vector<std::vector<Effect>> effects(step.size());
  for (size_t i = 0; i < step.size(); ++i) {
    // A parent may commit here between the arrival of its children and the switch to them.
    if (!partitions_.contains(step[i].partition)) {
      return Status::Unsupported("a partition was split or merged while its snapshot was made");
    }
    RETURN_IF_ERROR(
        data::ForEachEffect(*step[i].payload, [&own = effects[i]](const Effect& effect) {
          own.push_back(effect);
          return Status::Ok();
        }));
  }
  // Databases change everywhere at once: everything in front of that comes first.
  std::vector<size_t> next(step.size(), 0);
  bool has_switched = false;
  while (true) {
    std::vector<Switch> switches;
    for (size_t i = 0; i < step.size(); ++i) {
      at_ = &partitions_.at(step[i].partition);
      for (; next[i] < effects[i].size(); ++next[i]) {
        const Effect& effect = effects[i][next[i]];
        if (effect.kind == EffectKind::kDatabases) {
          switches.push_back({at_, {}});
          CHECK(data::ParseDatabaseMap(effect.value, &switches.back().next).ok());
          ++next[i];
          break;
        }
        RETURN_IF_ERROR(Take(effect));
      }
    }
    if (switches.empty()) break;
    const auto moves_keys = [](const Switch& one) {
      return one.next.physical != one.partition->databases.physical;
    };
    if (switches.size() != partitions_.size() && std::ranges::any_of(switches, moves_keys)) {
      return Status::Unsupported(
          "databases were emptied or exchanged at several leaders, or while its snapshot was made");
    }
    // A flush begins each history anew, but that of an etcd, whose keys stay in their partition.
    const auto spares_etcd = [](const Switch& one) {
      const data::DatabaseMap& old = one.partition->databases;
      return std::ranges::any_of(one.next.histories.all, [&](const data::History& history) {
        return one.next.physical[history.db] != old.physical[history.db] &&
               std::ranges::contains(old.histories.all, history.id, &data::History::id);
      });
    };
    if (std::ranges::any_of(switches, spares_etcd)) {
      return Status::Unsupported("a database was emptied, except for the keys of an etcd");
    }
    SwitchDatabases(switches);
    has_switched = true;
  }
  if (count_ > 1) {
    body_.insert(0, "*1\r\n$5\r\nMULTI\r\n");
    resp::AppendRequest(&body_, {"EXEC"});
  }
  // A large value isn't copied.
  if (out->empty()) {
    out->swap(body_);
  } else {
    out->append(body_);
  }
  if (has_switched) AppendIndexes(out);
  return Status::Ok();
}

// With several leaders the partitions change in steps of their own, so only one of them counts.
void EffectRequests::AppendIndexes(std::string* out) {
  const auto& indexes = partitions_.begin()->second.databases.indexes;
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    for (const auto& request : IndexRequests(told_indexes_[db], indexes[db])) {
      if (std::exchange(db_, db) != db) resp::AppendRequest(out, {"SELECT", std::to_string(db)});
      resp::AppendRequest(out, request);
    }
  }
  told_indexes_ = indexes;
}

void EffectRequests::Ask(Words words) {
  resp::AppendRequest(&body_, words);
  ++count_;
}

// False for a database that no number of SELECT means.
bool EffectRequests::Select(uint32_t physical) {
  const auto& all = at_->databases.physical;
  const auto at = std::find(all.begin(), all.end(), physical);
  if (at == all.end()) return false;
  const auto db = static_cast<uint32_t>(at - all.begin());
  if (std::exchange(db_, db) != db) Ask({"SELECT", std::to_string(db)});
  return true;
}

// FLUSHDB and FLUSHALL give numbers a new database where there are keys, SWAPDB exchanges those of
// two in all partitions.
void EffectRequests::SwitchDatabases(const std::vector<Switch>& switches) {
  for (uint32_t i = 0; i < data::kLogicalDatabases; ++i) {
    const auto& old = switches[0].partition->databases.physical;
    const auto from = std::find(old.begin(), old.end(), switches[0].next.physical[i]);
    if (from == old.end() || from == old.begin() + i) continue;
    const auto other = static_cast<uint32_t>(from - old.begin());
    Ask({"SWAPDB", std::to_string(i), std::to_string(other)});
    std::swap(told_indexes_[i], told_indexes_[other]);
    for (const Switch& one : switches) {
      auto& physical = one.partition->databases.physical;
      std::swap(physical[i], physical[other]);
    }
  }
  for (uint32_t i = 0; i < data::kLogicalDatabases; ++i) {
    const bool is_emptied = std::any_of(switches.begin(), switches.end(), [i](const Switch& one) {
      return one.partition->databases.physical[i] != one.next.physical[i];
    });
    if (!is_emptied) continue;
    if (std::exchange(db_, i) != i) Ask({"SELECT", std::to_string(i)});
    Ask({"FLUSHDB"});
    told_indexes_[i].clear();
  }
  for (const Switch& one : switches) {
    one.partition->databases = one.next;
    absl::erase_if(one.partition->lists, [&one](const auto& of_database) {
      return std::ranges::count(one.next.physical, of_database.first) == 0;
    });
  }
}

Status EffectRequests::Take(const Effect& effect) {
  if (!Select(effect.database)) return Status::Ok();
  losses_ |= data::LossesOf(effect.meta);
  switch (effect.kind) {
    case EffectKind::kRemove:
      at_->lists[effect.database].erase({effect.slot, effect.meta.created});
      [[fallthrough]];
    case EffectKind::kDelete:
      Ask({"DEL", effect.key});
      return Status::Ok();
    case EffectKind::kPut:
      PutString(effect);
      return Status::Ok();
    case EffectKind::kPatch:
      Ask({"SETRANGE", effect.key, std::to_string(effect.offset), effect.value});
      return Status::Ok();
    case EffectKind::kMeta:
      if (effect.meta.expire_at_ms > 0) {
        Ask({"PEXPIREAT", effect.key, std::to_string(effect.meta.expire_at_ms)});
      } else {
        Ask({"PERSIST", effect.key});
      }
      return Status::Ok();
    case EffectKind::kCopy:
      Copy(effect);
      return Status::Ok();
    case EffectKind::kElements:
      return ChangeElements(effect);
    case EffectKind::kDatabases:
      break;
  }
  return Status::Ok();
}

void EffectRequests::PutString(const Effect& effect) {
  data::PlainValue plain{{}, std::max<int64_t>(effect.meta.expire_at_ms, 0)};
  std::string_view value = effect.value;
  if (!data::RedisHas(effect.meta.type)) {
    plain = data::ToPlainValue(effect.meta, effect.value, now_ms_);
    value = plain.text;
  }
  Set(effect.key, value, plain.expire_at_ms);
}

void EffectRequests::Set(std::string_view key, std::string_view value, int64_t expire_at_ms) {
  if (expire_at_ms > 0) {
    Ask({"SET", key, value, "PXAT", std::to_string(expire_at_ms)});
  } else {
    Ask({"SET", key, value});
  }
}

void EffectRequests::Prolong(std::string_view key, std::string_view value, int64_t expire_at_ms) {
  if (expire_at_ms == 0) return Ask({"SET", key, value});
  const std::string end = std::to_string(expire_at_ms);
  Ask({"SET", key, value, "XX", "KEEPTTL"});
  Ask({"SET", key, value, "NX", "PXAT", end});
  Ask({"PEXPIREAT", key, end, "GT"});
}

void EffectRequests::Copy(const Effect& effect) {
  uint16_t slot;
  uint32_t physical;
  std::string_view name;
  CHECK(data::ParseMetaKey(effect.source, &slot, &physical, &name));
  const uint32_t to = db_;
  if (!Select(physical)) return;
  Ask({"COPY", name, effect.key, "DB", std::to_string(to), "REPLACE"});
  const auto& lists = at_->lists[physical];
  if (const auto source = lists.find({slot, effect.generation}); source != lists.end()) {
    ListPositions positions = source->second;
    at_->lists[effect.database][{effect.slot, effect.meta.created}] = std::move(positions);
  }
}

Status EffectRequests::ChangeElements(const Effect& effect) {
  std::vector<ElementChange> changes;
  RETURN_IF_ERROR(data::ForEachChange(effect.changes, [&changes](const ElementChange& change) {
    changes.push_back(change);
    return Status::Ok();
  }));
  if (data::IsJournal(effect.meta.type)) {
    ChangeJournal(effect, changes);
    return Status::Ok();
  }
  switch (effect.meta.type) {
    case ObjectType::kHash:
      ChangeHash(effect, changes);
      break;
    case ObjectType::kList:
      ChangeList(effect, changes);
      break;
    case ObjectType::kStream:
      ChangeStream(effect, changes);
      return Status::Ok();  // an empty one stays
    case ObjectType::kSet:
    case ObjectType::kSortedSet:
    case ObjectType::kSharedLock:
      ChangeMembers(effect, changes);
      break;
    default:
      return Status::Corruption("elements of a value that has none");
  }
  // A Redis deletes what has lost all its elements, and its time with it, even if others follow.
  const bool may_have_gone =
      std::any_of(changes.begin(), changes.end(), [](const auto& one) { return one.is_delete; });
  if (may_have_gone && effect.meta.expire_at_ms > 0) {
    Ask({"PEXPIREAT", effect.key, std::to_string(effect.meta.expire_at_ms)});
  }
  return Status::Ok();
}

void EffectRequests::ChangeJournal(const Effect& effect,
                                   const std::vector<ElementChange>& changes) {
  const data::ValueType& type = *data::FindValueType(effect.meta.type);
  module_types_.insert(type.type);
  for (const ElementChange& change : changes) {
    if (change.is_delete || change.value.empty()) continue;
    uint32_t number;
    CHECK(data::DecodeJournalElement(change.element, &number));
    if (number == 0 && type.request_for_base == nullptr) {
      Ask({"RESTORE", effect.key, "0", data::DumpOfBase(type, change.value), "REPLACE"});
      if (effect.meta.expire_at_ms > 0) {
        Ask({"PEXPIREAT", effect.key, std::to_string(effect.meta.expire_at_ms)});
      }
      continue;
    }
    const auto words =
        (number == 0 ? type.request_for_base : type.request_for_edit)(effect.key, change.value);
    resp::AppendRequest(&body_, std::vector<std::string_view>(words.begin(), words.end()));
    ++count_;
  }
}

void EffectRequests::ChangeHash(const Effect& effect, const std::vector<ElementChange>& changes) {
  data::ElementsHead head;
  CHECK(data::DecodeElementsHead(effect.value, &head));
  // What else happens to fields here: their times are said, or they go.
  absl::flat_hash_map<std::string_view, bool> timed;
  absl::flat_hash_map<std::string_view, bool> gone;
  for (const ElementChange& change : changes) {
    if (change.expire_at_ms.has_value()) timed[change.element] = true;
    gone[change.element] = change.is_delete;
  }
  Gathered gathered(this, effect.key);
  absl::flat_hash_map<std::string_view, bool> set;
  for (const ElementChange& change : changes) {
    if (change.is_delete) {
      gathered.Add("HDEL", {std::string(change.element)});
    } else if (change.expire_at_ms.has_value()) {
      // HSET has taken the time already.
      if (gone[change.element] || (*change.expire_at_ms == 0 && set.contains(change.element))) {
        continue;
      }
      gathered.Send();
      SetExpiry(effect, change);
    } else if (head.expiring > 0 && !timed.contains(change.element)) {
      gathered.Send();
      Ask({"EVAL", kSetField, "1", effect.key, change.element, change.value});
    } else {
      set[change.element] = true;
      gathered.Add("HSET", {std::string(change.element), std::string(change.value)});
    }
  }
}

void EffectRequests::SetExpiry(const Effect& effect, const ElementChange& change) {
  const bool is_set = effect.meta.type == ObjectType::kSet;
  const std::string_view block = is_set ? "MEMBERS" : "FIELDS";
  if (*change.expire_at_ms == 0) {
    Ask({"EVAL", kTry, "1", effect.key, is_set ? "SPERSIST" : "HPERSIST", block, "1",
         change.element});
  } else {
    Ask({"EVAL", kTry, "1", effect.key, is_set ? "SPEXPIREAT" : "HPEXPIREAT",
         std::to_string(*change.expire_at_ms), block, "1", change.element});
  }
}

void EffectRequests::ChangeMembers(const Effect& effect,
                                   const std::vector<ElementChange>& changes) {
  Gathered gathered(this, effect.key);
  for (size_t i = 0; i < changes.size(); ++i) {
    const ElementChange& change = changes[i];
    const std::string element(change.element);
    if (effect.meta.type == ObjectType::kSharedLock) {
      if (change.is_delete) continue;  // the last one takes the lock with it
      const data::PlainValue plain =
          data::HolderToPlainValue(change.element, change.value, now_ms_);
      Prolong(effect.key, plain.text, plain.expire_at_ms);
    } else if (change.expire_at_ms.has_value()) {
      if (i + 1 < changes.size() && changes[i + 1].is_delete) continue;  // it goes with its time
      gathered.Send();
      SetExpiry(effect, change);
    } else if (effect.meta.type == ObjectType::kSet) {
      gathered.Add(change.is_delete ? "SREM" : "SADD", {element});
    } else if (change.is_delete) {
      gathered.Add("ZREM", {element});
    } else {
      gathered.Add("ZADD", {ScoreOf(change.value), element});
    }
  }
}

void EffectRequests::ChangeList(const Effect& effect, const std::vector<ElementChange>& changes) {
  ListPositions& list = at_->lists[effect.database][{effect.slot, effect.meta.created}];
  Gathered gathered(this, effect.key);
  for (const ElementChange& change : changes) {
    if (change.trimmed > 0) {
      list.Trim(change.is_back, change.trimmed);
      gathered.Send();
      const uint64_t first = change.is_back ? 0 : change.trimmed;
      const uint64_t from_end = change.is_back ? change.trimmed + 1 : 1;
      Ask({"LTRIM", effect.key, std::to_string(first), "-" + std::to_string(from_end)});
      continue;
    }
    int64_t position;
    CHECK(data::ListObject::DecodePosition(change.element, &position));
    const ListPositions::Rank place = list.Find(position);
    const std::string index = std::to_string(place.index);
    if (change.is_delete) {
      CHECK(place.taken);
      list.Erase(position);
      gathered.Send();
      if (place.index == 0) {
        Ask({"LPOP", effect.key});
      } else if (place.index == list.size()) {
        Ask({"RPOP", effect.key});
      } else {
        Ask({"LSET", effect.key, index, kMark});
        Ask({"LREM", effect.key, "1", kMark});
      }
    } else if (place.taken) {
      gathered.Send();
      Ask({"LSET", effect.key, index, change.value});
    } else {
      list.Insert(position);
      if (place.index + 1 == list.size()) {
        gathered.Add("RPUSH", {std::string(change.value)});
      } else if (place.index == 0) {
        gathered.Add("LPUSH", {std::string(change.value)});
      } else {
        gathered.Send();
        Ask({"EVAL", kInsertItem, "1", effect.key, index, kMark, change.value});
      }
    }
  }
}

void EffectRequests::PutStreamElement(const Effect& effect, const ElementChange& change) {
  data::StreamElement element;
  CHECK(data::DecodeStreamElement(change.element, &element));
  const std::string id = element.id.Text();
  switch (element.kind) {
    case data::StreamKind::kEntry: {
      std::vector<std::string_view> request = {"XADD", effect.key, id};
      std::vector<std::string_view> fields;
      CHECK(data::DecodeStreamFields(change.value, &fields));
      request.insert(request.end(), fields.begin(), fields.end());
      resp::AppendRequest(&body_, request);
      ++count_;
      return;
    }
    case data::StreamKind::kGroup: {
      data::StreamGroupValue group;
      CHECK(data::DecodeStreamGroup(change.value, &group));
      Ask({"EVAL", kSetGroup, "1", effect.key, element.group, group.last_id.Text(),
           std::to_string(group.entries_read)});
      return;
    }
    case data::StreamKind::kConsumer:
      Ask({"XGROUP", "CREATECONSUMER", effect.key, element.group, element.consumer});
      return;
    case data::StreamKind::kPending: {
      data::StreamPendingValue pending;
      CHECK(data::DecodeStreamPending(change.value, &pending));
      Ask({"XCLAIM", effect.key, element.group, pending.consumer, "0", id, "TIME",
           std::to_string(pending.delivered_ms), "RETRYCOUNT", std::to_string(pending.deliveries),
           "FORCE", "JUSTID"});
      return;
    }
    case data::StreamKind::kRequest:
      losses_ |= data::kLosesRequests;
      return;
    case data::StreamKind::kSettings:
      return;  // most of them can't take these
  }
}

void EffectRequests::ChangeStream(const Effect& effect, const std::vector<ElementChange>& changes) {
  const bool is_new = effect.meta.created == effect.meta.revision;
  if (is_new && changes.empty()) {
    // XSETID doesn't make a stream.
    Ask({"XGROUP", "CREATE", effect.key, kMark, "0", "MKSTREAM"});
    Ask({"XGROUP", "DESTROY", effect.key, kMark});
  }
  data::StreamHead head;
  CHECK(data::DecodeStreamHead(effect.value, &head));
  std::vector<std::string> deleted;
  data::StreamId last_deleted;
  bool has_trim = false;
  for (const ElementChange& change : changes) {
    has_trim |= change.trimmed > 0;
    data::StreamElement element;
    CHECK(data::DecodeStreamElement(change.trimmed > 0 ? change.value : change.element, &element));
    if (!change.is_delete) {
      PutStreamElement(effect, change);
      continue;
    }
    switch (element.kind) {
      case data::StreamKind::kEntry:
        deleted.push_back(element.id.Text());
        last_deleted = std::max(last_deleted, element.id);
        break;
      case data::StreamKind::kGroup:
        Ask({"XGROUP", "DESTROY", effect.key, element.group});
        break;
      case data::StreamKind::kConsumer:
        Ask({"XGROUP", "DELCONSUMER", effect.key, element.group, element.consumer});
        break;
      case data::StreamKind::kPending:
        Ask({"XACK", effect.key, element.group, element.id.Text()});
        break;
      case data::StreamKind::kSettings:
      case data::StreamKind::kRequest:
        break;
    }
  }
  // Only XDEL notes what it has deleted. XTRIM takes all entries from the front.
  if (has_trim || (!deleted.empty() && head.max_deleted < last_deleted)) {
    data::StreamId behind = last_deleted;
    if (behind.Increment()) {
      Ask({"XTRIM", effect.key, "MINID", "=", behind.Text()});
    } else {
      Ask({"XTRIM", effect.key, "MAXLEN", "=", "0"});
    }
  } else {
    Gathered gathered(this, effect.key);
    for (const std::string& id : deleted) gathered.Add("XDEL", {id});
  }
  if (!is_new && !changes.empty()) return;
  Ask({"XSETID", effect.key, head.last_id.Text(), "ENTRIESADDED",
       std::to_string(head.entries_added), "MAXDELETEDID", head.max_deleted.Text()});
}

}  // namespace holdfast::redis
