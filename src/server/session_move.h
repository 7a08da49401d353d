// What a client takes along to another core.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "access/acl_table.h"
#include "engine/client/client.h"
#include "net/socket.h"
#include "net/tls.h"
#include "server/session.h"

namespace holdfast::server {

struct MovedSession {
  uint64_t id = 0;
  net::Socket socket;
  std::unique_ptr<net::TlsStream> tls;
  std::string input;  // beginning with the request that it moves for
  engine::AclUserPtr user;
  bool authenticated = false;
  std::string address;
  std::string local_address;
  bool by_http = false;
  uint32_t db = 0;
  int protocol = 2;
  std::string name;
  std::string lib_name;
  engine::LibraryKind library = engine::LibraryKind::kOther;
  std::string lib_version;
  bool no_evict = false;
  bool no_touch = false;
  bool readonly = false;
  engine::ReplyMode reply_mode = engine::ReplyMode::kOn;
  std::unique_ptr<engine::ReplicaState> replica;
  int64_t created_ms = 0;
};

}  // namespace holdfast::server
