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
  std::string input;  // beginning with the request that it moves for, if there is one
  engine::ClientProfile profile;
  engine::AclUserPtr user;
  bool authenticated = false;
  bool encrypted = false;
  SessionList* tied_at = nullptr;  // see Session
};

}  // namespace holdfast::server
