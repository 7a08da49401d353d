// Effects of the log (data/effect.h) as requests that do the same to a Redis: the stream that its
// replicas get. Each step (txn/merged_log.h) becomes one transaction.
//
// A Redis replays requests without asking what is there, so most effects have one that fits. Items
// in the middle of a list have no names in Redis: what changes there is told by its index, which
// follows from positions that are kept here (list_positions.h). Some requests are scripts, because
// no single command does what the effect did; all go by what the Redis holds, so that no value has
// to be read here.
//
// What Redis lacks becomes strings (rdb/plain_value.h). One thread at a time.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <initializer_list>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "data/effect.h"
#include "data/objects/list_object.h"
#include "data/store/record.h"
#include "redis/list_positions.h"
#include "txn/merged_log.h"

namespace holdfast::redis {

class EffectRequests {
 public:
  // Which databases each partition has where the stream begins.
  explicit EffectRequests(const std::map<uint32_t, data::DatabaseMap>& databases);
  // An item of a list that is there where the stream begins, by the database's number.
  void NoteItem(uint32_t partition, uint32_t db, data::Generation generation, int64_t position,
                bool is_first);

  // Appends the requests for a step; none when it changes no client's data. Corruption when a
  // payload can't be read. Unsupported, and the stream can't go on, when databases are emptied or
  // exchanged in some partitions only: the others did it before the stream began, or do it in steps
  // of their own (partition/txn/coordinator.h), or keep the keys of an etcd.
  Status Append(const txn::MergedLog::Step& step, int64_t now_ms, std::string* out);
  // Appends the requests for definitions of indexes that the Redis hasn't been told. They are in no
  // transaction, which a Redis without search would skip as a whole.
  void AppendIndexes(std::string* out);
  // The types of the modules whose commands were sent so far.
  const std::set<data::ObjectType>& module_types() const { return module_types_; }
  // The bits of data::Loss, for all keys that were written so far.
  uint32_t losses() const { return losses_; }

 private:
  using Words = std::initializer_list<std::string_view>;
  // Of elements that are changed by one command: HSET key field value [field value ...].
  class Gathered;
  struct Partition {
    data::DatabaseMap databases;
    // By physical database, which vanishes with FLUSHDB.
    absl::flat_hash_map<uint32_t, absl::flat_hash_map<data::Generation, ListPositions>> lists;
  };
  struct Switch {
    Partition* partition;
    data::DatabaseMap next;
  };

  void Ask(Words words);
  bool Select(uint32_t physical);
  void SwitchDatabases(const std::vector<Switch>& switches);
  Status Take(const data::Effect& effect);
  void PutString(const data::Effect& effect);
  void Set(std::string_view key, std::string_view value, int64_t expire_at_ms);
  // As Set, but the key doesn't expire sooner than it would have.
  void Prolong(std::string_view key, std::string_view value, int64_t expire_at_ms);
  void Copy(const data::Effect& effect);
  Status ChangeElements(const data::Effect& effect);
  void ChangeJournal(const data::Effect& effect, const std::vector<data::ElementChange>& changes);
  void ChangeHash(const data::Effect& effect, const std::vector<data::ElementChange>& changes);
  void ChangeMembers(const data::Effect& effect, const std::vector<data::ElementChange>& changes);
  // When an element expires.
  void SetExpiry(const data::Effect& effect, const data::ElementChange& change);
  void ChangeList(const data::Effect& effect, const std::vector<data::ElementChange>& changes);
  void ChangeStream(const data::Effect& effect, const std::vector<data::ElementChange>& changes);
  void PutStreamElement(const data::Effect& effect, const data::ElementChange& change);

  std::map<uint32_t, Partition> partitions_;  // by id
  Partition* at_ = nullptr;                   // whose effects are taken
  uint32_t db_ = UINT32_MAX;                  // that the stream has selected
  std::set<data::ObjectType> module_types_;
  uint32_t losses_ = 0;
  decltype(data::DatabaseMap::indexes) told_indexes_;
  int64_t now_ms_ = 0;
  std::string body_;  // of the step
  size_t count_ = 0;  // its requests
};

}  // namespace holdfast::redis
