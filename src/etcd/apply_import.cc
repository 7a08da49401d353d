// ETCD IMPORT: changes that an etcd has made, with its revisions.
#include <algorithm>
#include <string>
#include <utility>

#include "base/hash.h"
#include "etcd/handlers.h"
#include "etcd/store.h"
#include "request/key_events.h"

namespace holdfast::etcd {
namespace {

// Far from the end of 64 bits, and of what clients in JavaScript and Lua can count.
constexpr int64_t kHighestImported = int64_t{1} << 46;

Error CheckImport(const pb::ImportRequest& request) {
  const auto is_revision = [](int64_t number) { return number >= 0 && number <= kHighestImported; };
  const auto is_event = [&is_revision](const pb::Event& event) {
    const pb::KeyValue& key = event.kv();
    const bool is_whole = key.version() > 0 && key.create_revision() > 0 && key.lease() >= 0;
    return !key.key().empty() && is_revision(key.mod_revision()) &&
           (is_whole || event.type() != pb::Event::PUT);
  };
  const auto is_lease = [](const pb::GrantRequest& lease) {
    return lease.id() > 0 && lease.ttl() > 0;
  };
  const auto is_large = [](const pb::Event& event) {
    return event.kv().value().size() > data::kMaxHistoryValue;
  };
  // Before a revision is drawn.
  if (std::ranges::any_of(request.events(), is_large)) {
    return {Code::kInvalidArgument, "an import has a value of more than 2 MB"};
  }
  const bool is_well = is_revision(request.revision()) &&
                       std::ranges::all_of(request.events(), is_event) &&
                       std::ranges::all_of(request.leases(), is_lease);
  return is_well ? Error()
                 : Error{Code::kInvalidArgument,
                         "an import has a key, revision or lease that can't be"};
}

// What changes from now on has this revision, or the next one if that is higher.
void BeginRevision(Store& store, int64_t revision) {
  engine::Histories& histories = store.partition().histories();
  histories.EndTransaction();
  if (revision > store.revision())
    histories.NoteChange(store.index().history.id, static_cast<uint64_t>(revision));
}

void ImportEvent(Store& store, const pb::Event& event, int64_t* in_revision) {
  const pb::KeyValue& given = event.kv();
  const std::string name = std::string(store.prefix).append(given.key());
  engine::Key key = store.ctx.FindForWrite(name);
  const bool is_put = event.type() == pb::Event::PUT;
  // A revision is drawn only for a change.
  if (!is_put && !key) return;
  if (std::exchange(*in_revision, given.mod_revision()) != given.mod_revision())
    BeginRevision(store, *in_revision);
  if (is_put) {
    const auto version = static_cast<uint32_t>(std::min<int64_t>(given.version(), UINT32_MAX));
    store.ctx.PutFromElsewhere(&key, given.value(), store.EndWith(given.lease()),
                               static_cast<uint64_t>(given.create_revision()), version);
  } else {
    store.ctx.Delete(&key);
  }
  store.ctx.Notify(key, is_put ? engine::kStringEvents : engine::kGenericEvents,
                   is_put ? "set" : "del");
}

// A revision is that of a change. This one is of the name that is no key of etcd.
void Advance(Store& store, int64_t revision) {
  engine::Key key = store.ctx.FindForWrite(store.prefix);
  BeginRevision(store, revision);
  if (!key) store.ctx.Put(&key, data::ObjectType::kString, "", engine::Expiry::Clear());
  store.ctx.Delete(&key);
}

// Stands for the request together with the keyspace's present revision.
std::string ImportMarkOf(const Store& store) {
  return std::to_string(Hash64(store.ctx.args[3], static_cast<uint64_t>(store.revision())));
}

// Also what gives a keyspace its first revision: an empty etcd is at 1.
void ApplyImport(engine::ExecContext& ctx) {
  Store store(ctx);
  pb::ImportRequest request;
  if (!store.Open(&request, /*least_revision=*/0)) return;
  if (const Error error = CheckImport(request)) return store.Fail(error);
  store.DeleteExpired();
  const std::string mark_name = NameBeside(store.prefix, "imported");
  if (request.after() != 0 && request.after() != store.revision()) {
    // It comes again when its answer was lost.
    const engine::Key mark = ctx.Peek(mark_name);
    if (mark.Is(data::ObjectType::kString) && !mark.object->cold() &&
        mark.object->value() == ImportMarkOf(store)) {
      return store.Reply(pb::Done());
    }
    return store.Fail(
        {Code::kFailedPrecondition, "something else has changed the keyspace meanwhile"});
  }
  // Before any key, so that none has changed if one can't be had.
  for (const pb::GrantRequest& lease : request.leases()) {
    if (!store.PutLease(lease.id(), std::min(lease.ttl(), kLongestLeaseS), /*may_exist=*/true))
      return store.Fail(kLeaseExists);
  }
  for (const pb::Event& event : request.events()) {
    const int64_t id = event.kv().lease();
    if (id <= 0 || store.FindLease(id)) continue;
    if (!store.PutLease(id, kLongestLeaseS, /*may_exist=*/false)) return store.Fail(kLeaseExists);
  }
  int64_t in_revision = -1;
  for (const pb::Event& event : request.events()) ImportEvent(store, event, &in_revision);
  const int64_t revision = request.revision() == 1 ? store.first_revision() : request.revision();
  if (revision > store.revision()) Advance(store, revision);
  if (request.after() != 0) {
    if (request.after() != store.revision()) {
      store.PutBeside("imported", ImportMarkOf(store));
    } else if (engine::Key mark = ctx.FindForWrite(mark_name)) {
      ctx.Delete(&mark);  // by the empty request at the switch
    }
  }
  store.Reply(pb::Done());
}

constexpr commands::Row kImportRows[] = {
    EtcdRow("etcd|import", engine::kWrite | engine::kDenyOom, ApplyImport,
            "Takes over changes of an etcd"),
};

}  // namespace

commands::Rows ImportRows() { return kImportRows; }

}  // namespace holdfast::etcd
