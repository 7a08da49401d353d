// A client that goes on at core 0: its socket, what it has set, and what it has sent.
#include "server/session_move.h"

#include <cstdint>
#include <utility>

#include "engine/engine.h"

namespace holdfast::server {

bool Session::MoveToFirstCore() {
  moves_ = true;
  MarkDirty();
  return true;
}

void Session::Move() {
  auto moved = std::make_unique<MovedSession>();
  moved->id = id;
  moved->socket = connection_.Release(&moved->tls);
  moved->input = input_.substr(consumed_);
  moved->user = user;
  moved->authenticated = authenticated;
  moved->address = address;
  moved->local_address = local_address;
  moved->by_http = by_http;
  moved->db = db;
  moved->protocol = protocol;
  moved->name = name;
  moved->lib_name = lib_name;
  moved->library = library;
  moved->lib_version = lib_version;
  moved->no_evict = no_evict;
  moved->no_touch = no_touch;
  moved->readonly = readonly;
  moved->reply_mode = reply_mode;
  moved->replica = std::move(replica);
  moved->created_ms = created_ms;
  SessionList* const first = list_->first();
  first->Expect();
  core->Post(0, [first, moved = std::move(moved)] { first->TakeOver(std::move(*moved)); });
  list_->Remove(this);
}

void Session::Continue(MovedSession moved) {
  address = std::move(moved.address);
  local_address = std::move(moved.local_address);
  by_http = moved.by_http;
  db = moved.db;
  protocol = moved.protocol;
  name = std::move(moved.name);
  lib_name = std::move(moved.lib_name);
  library = moved.library;
  lib_version = std::move(moved.lib_version);
  no_evict = moved.no_evict;
  no_touch = moved.no_touch;
  readonly = moved.readonly;
  reply_mode = moved.reply_mode;
  replica = std::move(moved.replica);
  created_ms = moved.created_ms;
  core->access().TakeOver(this, std::move(moved.user), moved.authenticated);
  input_ = std::move(moved.input);
  ProcessBuffered();
  NoteMemory();
}

void SessionList::TakeOver(MovedSession moved) {
  if (closed_ || !core_->engine().AdmitClient(INT64_MAX)) {
    expected_.fetch_sub(1, std::memory_order_relaxed);
    return;
  }
  const uint64_t id = moved.id;
  auto session =
      std::make_unique<Session>(core_, id, std::move(moved.socket), std::move(moved.tls), this);
  Session* const client = session.get();
  sessions_.emplace(id, std::move(session));
  client->Continue(std::move(moved));
}

}  // namespace holdfast::server
