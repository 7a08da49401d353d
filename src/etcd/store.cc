#include "etcd/store.h"

#include "base/numbers.h"
#include "etcd/handlers.h"
#include "request/history_request.h"
#include "request/key_events.h"

namespace holdfast::etcd {

bool Store::Open(google::protobuf::MessageLite* request, int64_t least_revision) {
  if (!request->ParseFromArray(ctx.args[3].data(), static_cast<int>(ctx.args[3].size()))) {
    Fail(kUnreadable);
    return false;
  }
  parts_ = commands::FindHistory(ctx, prefix);
  if (parts_.empty()) return false;
  if (!index().history.is_numbered || !index().history.has_past()) {
    ctx.Error("ERR the history '" + index().history.prefix + "' has the keys of etcd, and needs " +
              (index().history.is_numbered
                   ? "a past: give HISTORY KEEP a time"
                   : "to go: theirs has the prefix " + std::string(prefix)));
    return false;
  }
  // After a flush or restore. Reads don't wait for a leader or for room because of that.
  const bool lacks_first = least_revision > 0 && revision() < first_revision() &&
                           partition().leadership().leads() &&
                           ctx.WhyRefused(engine::kWrite | engine::kDenyOom).empty();
  if (revision() >= least_revision && !lacks_first) return true;
  ctx.Error(kNotMade);
  return false;
}

void Store::Reply(const google::protobuf::MessageLite& response, bool lacks_past) {
  ctx.reply.Array(3);
  ctx.reply.Integer(revision());
  ctx.reply.Bulk(response.SerializeAsString());
  ctx.reply.Integer(lacks_past ? 1 : 0);
  (void)ctx.ReplyTooLong(UINT64_MAX);
}

int64_t Store::begin() const {
  return static_cast<int64_t>(partition().keyspace().marks().BeginOf(index().history));
}

int64_t Store::FindCompacted() {
  const std::string name = NameBeside(prefix, "compacted");
  const engine::Key key = ctx.Peek(name);
  // After a start with little resident-memory. A request that has written can't wait for it.
  if (key && key.object->cold()) return CompactedBy(static_cast<uint64_t>(begin()));
  int64_t revision = 0;
  return key.Is(data::ObjectType::kString) && ParseInt64(key.object->value(), &revision) ? revision
                                                                                         : 0;
}

void Store::PutBeside(std::string_view name, std::string_view value) {
  const std::string whole_name = NameBeside(prefix, name);
  engine::Key key = ctx.FindForWrite(whole_name);
  ctx.Put(&key, data::ObjectType::kString, value, engine::Expiry::Clear());
  if (key && !key.object->blessed()) ctx.Bless(&key, true);
}

void Store::Compact(int64_t revision) {
  PutBeside("compacted", std::to_string(revision));
  ctx.TrimHistory(&partition(), index().history, static_cast<uint64_t>(revision - 1));
}

void Store::DeleteExpired() {
  if (index().expiring.empty()) return;
  commands::DeleteExpiredIn(ctx, parts_, data::NameRange::OfPrefix(prefix));
  partition().histories().EndTransaction();
}

void Store::DeleteExpiredOf(const pb::PutRequest& put) {
  commands::DeleteExpiredIn(ctx, parts_, NamesOf(prefix, put.key(), {}));
}

void Store::DeleteExpiredOf(const pb::TxnRequest& txn) {
  for (const pb::Compare& compare : txn.compare()) DeleteExpiredOf(compare);
  for (const Operations* const list : {&txn.success(), &txn.failure()}) {
    for (const pb::Operation& operation : *list) {
      if (operation.has_request_range()) DeleteExpiredOf(operation.request_range());
      if (operation.has_request_put()) DeleteExpiredOf(operation.request_put());
      if (operation.has_request_delete_range()) DeleteExpiredOf(operation.request_delete_range());
      if (operation.has_request_txn()) DeleteExpiredOf(operation.request_txn());
    }
  }
}

engine::Key Store::FindLease(int64_t id) {
  lease_name_ = LeaseName(prefix, id);
  const data::HashedKey hashed = partition().keyspace().Hash(lease_name_);
  const data::Object* const object = database().table.Find(hashed);
  if (object == nullptr || object->type() != data::ObjectType::kSession ||
      data::ChosenNumberOf(lease_name_, object->value()) == 0) {
    return {};
  }
  const engine::Key lease = ctx.Peek(lease_name_);
  // It has just run out. The revision of the reply that says so has to be that of its keys' end.
  if (!lease)
    partition().sessions().EndKeysOf({static_cast<uint64_t>(id), hashed.slot}, ctx.now_ms());
  return lease;
}

bool Store::PutLease(int64_t id, int64_t seconds, bool may_exist) {
  const bool exists = static_cast<bool>(FindLease(id));
  const std::string& name = lease_name_;
  engine::Key key = ctx.FindForWrite(name);
  const data::SessionId session{static_cast<uint64_t>(id), key.hashed.slot};
  const bool is_taken = key || partition().keyspace().Session(
                                   session.created(), {session.slot, session.slot}) != nullptr;
  if (exists ? !may_exist : is_taken) return false;
  const data::LockValue value{static_cast<uint64_t>(seconds) * 1000,
                              std::string_view(name).substr(name.rfind(':') + 1)};
  ctx.Put(&key, data::ObjectType::kSession, data::EncodeLock(value), engine::Expiry::Clear());
  if (!exists) ctx.Notify(key, engine::kGenericEvents, "open");
  return true;
}

engine::Expiry Store::EndWith(int64_t lease) const {
  return lease == 0 ? engine::Expiry::Clear()
                    : engine::Expiry::WithSession({static_cast<uint64_t>(lease), KeySlot(prefix)});
}

}  // namespace holdfast::etcd
