// What a node reads of its own copy of a keyspace, whoever leads: by RANGE … REV.
#include <xxhash.h>

#include <optional>
#include <utility>
#include <vector>

#include "cluster/split/shape_policy.h"
#include "engine/engine.h"
#include "etcd/port.h"
#include "etcd/rights.h"
#include "etcd/services.h"

namespace holdfast::etcd {
namespace {

constexpr int64_t kHashedAtOnce = 64;
// See Port::counted_ranges.
constexpr size_t kMostCountedRanges = 64;
constexpr size_t kMostCountedRangeBytes = 8192;  // of its two names

using CountDone = absl::AnyInvocable<void(int64_t keys)>;

std::vector<std::string> PastRangeOf(const Call& call, data::NameRange names, int64_t revision) {
  return {"RANGE", call.prefix(),        "FROM", std::move(names.from),
          "TO",    std::move(*names.to), "REV",  std::to_string(revision)};
}

// Without `count`, unless that comes with the keys: then it is not negative.
void ReadPastKeys(Call& call, const pb::RangeRequest& range,
                  absl::AnyInvocable<void(pb::RangeResponse&)> done) {
  std::vector<std::string> command =
      PastRangeOf(call, NamesOf(call.prefix(), range), range.revision());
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

void CountPast(Call& call, data::NameRange names, int64_t revision, CountDone done) {
  std::vector<std::string> command = PastRangeOf(call, std::move(names), revision);
  command.emplace_back("COUNT");
  call.Ask(std::move(command), [done = std::move(done)](const resp::Reply& reply) mutable {
    done(reply.elements[1].integer);
  });
}

// Each page of a list tells how many keys are left. The past doesn't change, so that follows from
// what an earlier page has left, less the keys of the pages that other cores or nodes have answered
// since.
void CountRest(Call& call, const data::NameRange& names, int64_t revision, CountDone done) {
  std::vector<Port::CountedRange>& all = call.port().counted_ranges();
  auto nearest = all.end();
  for (auto it = all.begin(); it != all.end(); ++it) {
    const data::NameRange& wider = it->names;
    const bool goes_on = (wider.to == names.to && wider.from <= names.from) ||
                         (wider.from == names.from && wider.to >= names.to);
    if (it->revision == revision && goes_on && (nearest == all.end() || it->keys < nearest->keys))
      nearest = it;
  }
  if (nearest == all.end()) return CountPast(call, names, revision, std::move(done));
  const Port::CountedRange known = std::move(*nearest);
  all.erase(nearest);
  data::NameRange passed = known.names.to == names.to
                               ? data::NameRange{known.names.from, names.from}
                               : data::NameRange{*names.to, known.names.to};
  if (passed.from == *passed.to) return done(known.keys);
  CountPast(
      call, std::move(passed), revision,
      [before = known.keys, done = std::move(done)](int64_t keys) mutable { done(before - keys); });
}

// Notes what the page leaves for the next one. REQUIRES: it has a key, and its count.
void NoteRest(Call& call, const pb::RangeRequest& range, const pb::RangeResponse& page) {
  data::NameRange rest = NamesOf(call.prefix(), range);
  const std::string last = call.prefix() + page.kvs().rbegin()->key();
  if (ScanOf(range).reverse) {
    rest.to = last;
  } else {
    rest.from = last + '\0';
  }
  if (rest.from.size() + rest.to->size() > kMostCountedRangeBytes) return;
  std::vector<Port::CountedRange>& all = call.port().counted_ranges();
  if (all.size() == kMostCountedRanges) all.erase(all.begin());
  all.push_back({range.revision(), std::move(rest), page.count() - page.kvs_size()});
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
  if (range.count_only()) {
    return CountPast(call, NamesOf(call.prefix(), range), range.revision(),
                     [done = std::move(done)](int64_t keys) mutable {
                       pb::RangeResponse response;
                       response.set_count(keys);
                       done(response);
                     });
  }
  ReadPastKeys(
      call, range, [&call, range, done = std::move(done)](pb::RangeResponse& read) mutable {
        if (read.count() >= 0) return done(read);
        CountRest(
            call, NamesOf(call.prefix(), range), range.revision(),
            [&call, range, page = std::move(read), done = std::move(done)](int64_t keys) mutable {
              page.set_count(keys);
              NoteRest(call, range, page);
              done(page);
            });
      });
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
