// What a node reads of its own copy of a keyspace, whoever leads: by RANGE … REV.
#include <xxhash.h>

#include <optional>
#include <utility>
#include <vector>

#include "cluster/shape_policy.h"
#include "engine/engine.h"
#include "etcd/port.h"
#include "etcd/rights.h"
#include "etcd/services.h"

namespace holdfast::etcd {
namespace {

constexpr int64_t kHashedAtOnce = 64;

std::vector<std::string> PastRangeOf(const Call& call, const pb::RangeRequest& range) {
  data::NameRange names = NamesOf(call.prefix(), range);
  return {"RANGE", call.prefix(),        "FROM", std::move(names.from),
          "TO",    std::move(*names.to), "REV",  std::to_string(range.revision())};
}

// Without `count`, unless that comes with the keys: then it is not negative.
void ReadPastKeys(Call& call, const pb::RangeRequest& range,
                  absl::AnyInvocable<void(pb::RangeResponse&)> done) {
  std::vector<std::string> command = PastRangeOf(call, range);
  const Scan scan = ScanOf(range);
  command.emplace_back("WITHSESSION");
  if (scan.reverse) command.emplace_back("REVERSE");
  if (scan.most != UINT64_MAX) command.insert(command.end(), {"LIMIT", std::to_string(scan.most)});
  if (range.keys_only() && range.sort_target() != pb::RangeRequest::VALUE)
    command.emplace_back("NOVALUES");
  call.Ask(
      std::move(command), [&call, range, done = std::move(done)](const resp::Reply& reply) mutable {
        std::vector<data::Change> keys;
        for (const resp::Reply& key : reply.elements[2].elements) {
          keys.push_back(ReadKey(key.elements[0], std::span(key.elements).subspan(1)));
        }
        pb::RangeResponse response;
        response.set_count(reply.elements[1].integer == 0 ? static_cast<int64_t>(keys.size()) : -1);
        if (Select(call.prefix(), range, std::move(keys), &response) >
            MostResponseBytes(call.core().config())) {
          return call.Finish(ErrorOf(engine::kReplyTooLong));
        }
        done(response);
      });
}

void HashFrom(Call& call, int64_t now, pb::RangeRequest range, uint64_t hash) {
  ReadPastKeys(call, range, [&call, now, range, hash](pb::RangeResponse& page) mutable {
    for (const pb::KeyValue& key : page.kvs()) {
      const std::string bytes = key.SerializeAsString();
      hash = XXH3_64bits_withSeed(bytes.data(), bytes.size(), hash);
    }
    if (page.more()) {
      range.set_key(page.kvs().rbegin()->key() + '\0');
      return HashFrom(call, now, std::move(range), hash);
    }
    // Not before: a node that had no copy has borrowed one for the reads.
    FindOwnCopy(call, [&call, now, hash](const OwnCopy& copy) {
      pb::HashResponse response;
      response.set_hash(static_cast<uint32_t>(hash));
      response.set_compact_revision(copy.compacted == 0 ? -1 : copy.compacted);
      call.Answer(now, response);
    });
  });
}

}  // namespace

void ReadPast(Call& call, const pb::RangeRequest& range,
              absl::AnyInvocable<void(pb::RangeResponse&)> done) {
  auto count = [&call, command = PastRangeOf(call, range),
                done = std::move(done)](pb::RangeResponse& keys) mutable {
    if (keys.count() >= 0) return done(keys);
    command.emplace_back("COUNT");
    call.Ask(std::move(command),
             [keys = std::move(keys), done = std::move(done)](const resp::Reply& reply) mutable {
               keys.set_count(reply.elements[1].integer);
               done(keys);
             });
  };
  if (!range.count_only()) return ReadPastKeys(call, range, std::move(count));
  pb::RangeResponse no_keys;
  no_keys.set_count(-1);
  count(no_keys);
}

void FindOwnCopy(Call& call, absl::AnyInvocable<void(const OwnCopy&)> done) {
  engine::Engine& engine = call.core().engine();
  const auto look = [id = engine.map().OfKey(call.prefix()).id,
                     prefix = call.prefix()](engine::Core& core) -> std::optional<OwnCopy> {
    engine::Partition* const partition = core.FindPartition(id);
    if (partition == nullptr || !partition->has_copy()) return std::nullopt;
    OwnCopy copy{.bytes = cluster::BytesOf(*partition),
                 .committed = partition->commit_index(),
                 .applied = std::min(partition->applied_index(), partition->commit_index()),
                 .has_no_room = core.DiskIsFull() || !core.evictor().MayWrite()};
    if (const auto history = partition->histories().recent().Find(0, prefix)) {
      copy.revision = static_cast<int64_t>(history->last);
      copy.compacted = CompactedBy(history->begin);
      copy.bytes += partition->histories().PastBytes(history->history.id);
    }
    return copy;
  };
  engine.Gather<std::optional<OwnCopy>>(
      call.core(), look,
      call.WhileAlive(
          [done = std::move(done)](const std::vector<std::optional<OwnCopy>>& all) mutable {
            const auto it = std::ranges::find_if(all, &std::optional<OwnCopy>::has_value);
            done(it == all.end() ? OwnCopy() : **it);
          }));
}

void AnswerAsOfOwnCopy(Call& call, const google::protobuf::MessageLite& response) {
  FindOwnCopy(call, [&call, bytes = response.SerializeAsString()](const OwnCopy& copy) {
    call.Answer(std::max<int64_t>(copy.revision, 1), bytes);
  });
}

void HashKeys(Call& call, pb::AtRevision& request) {
  pb::RangeRequest all;
  all.set_key(kToTheEnd);
  all.set_range_end(kToTheEnd);
  all.set_limit(kHashedAtOnce);
  all.set_revision(request.revision());
  if (!Allows(call, all)) return Deny(call);
  call.AwaitRoom(call.port().room(), [&call, all] {
    FindRevision(call, [&call, all = all](int64_t now) mutable {
      if (all.revision() <= 0) all.set_revision(now);
      HashFrom(call, now, std::move(all), 0);
    });
  });
}

}  // namespace holdfast::etcd
