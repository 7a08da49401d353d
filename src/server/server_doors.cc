// The ports and the Unix socket at which clients connect.
#include <algorithm>
#include <utility>

#include "base/log.h"
#include "net/address.h"
#include "net/socket_file.h"
#include "server/server.h"

namespace holdfast::server {

void Server::Assign(net::Socket socket, const net::TlsSlot* tls) {
  const uint32_t target = sides_[0].packer->CoreForNewClient();
  const uint64_t id = engine_->NextClientId();
  SessionList* const sessions = sides_[target].sessions.get();
  sessions->Expect();
  if (target == 0) return sessions->Accept(id, std::move(socket), tls);
  engine_->core(0).Post(target, [sessions, id, tls, socket = std::move(socket)]() mutable {
    sessions->Accept(id, std::move(socket), tls);
  });
}

uint32_t Server::CoresAt(const Door& door) const {
  return door.is_etcd && engine_ != nullptr ? engine_->cores() : 1;
}

std::vector<Server::Door> Server::DoorsOf(const engine::Config& config) {
  std::vector<Door> doors;
  for (const bool tls : {false, true}) {
    const auto port = static_cast<uint16_t>(tls ? config.tls_port : config.port);
    if (port == 0) continue;
    for (const std::string& host : config.bind) doors.push_back({host, port, tls});
  }
  if (config.etcd_port == 0) return doors;
  for (const std::string& host : config.bind) {
    doors.push_back({host, static_cast<uint16_t>(config.etcd_port), config.etcd_tls, true});
  }
  return doors;
}

Result<std::vector<Server::BoundDoor>> Server::Bind(const engine::Config& config,
                                                    bool listen) const {
  std::vector<BoundDoor> bound;
  for (const Door& door : DoorsOf(config)) {
    if (std::find(doors_.begin(), doors_.end(), door) != doors_.end()) continue;
    // A core's loop doesn't wait for a name server.
    if (listen && !net::ParseHost(door.host).ok()) {
      return Status::InvalidArgument("the name " + door.host +
                                     " is looked up at the start only: give its address");
    }
    Result<net::PortBinding> binding = net::PortBinding::Bind(door.host, door.port, CoresAt(door));
    // With any other port it works when just this one is taken.
    const bool left_out =
        !binding.ok() && config.MayLack(door.host) && !net::PortBinding::Bind(door.host, 0, 1).ok();
    if (left_out) continue;
    if (!binding.ok()) return binding.status();
    if (listen) {
      RETURN_IF_ERROR(binding.value().Listen(static_cast<int>(config.tcp_backlog)));
    }
    bound.push_back({door, std::move(binding).value()});
  }
  return bound;
}

Status Server::TryDoors(const engine::Config& config) const {
  const Result<std::vector<BoundDoor>> doors = Bind(config, false);
  RETURN_IF_ERROR(doors.status());
  if (doors.value().empty() && !DoorsOf(config).empty()) {
    return Status::InvalidArgument("this machine has none of the addresses of bind");
  }
  return Status::Ok();
}

Result<net::Socket> Server::ListenOnSocketFile(const engine::Config& config) {
  if (config.unixsocket.empty()) return net::Socket();
  Result<net::Socket> socket = net::ListenOnFile(config.unixsocket, config.unixsocket_mode,
                                                 static_cast<int>(config.tcp_backlog));
  if (socket.ok()) return socket;
  return Status::IoError("unixsocket: " + socket.status().message() +
                         ". Give it another path, or leave the option out");
}

void Server::OpenSocketFile(const engine::Config& config, net::Socket socket) {
  if (!socket) return;
  OnEveryCore([&](engine::Core& core, CoreSide&) {
    if (core.number() == 0) OpenDoor(0, {config.unixsocket}, std::move(socket));
  });
  LogNotice("ready to accept connections on {}", config.unixsocket);
}

void Server::TellOfDoors(const engine::Config& config, const std::vector<Door>& open) {
  for (const Door& door : DoorsOf(config)) {
    if (std::find(open.begin(), open.end(), door) == open.end()) {
      LogNotice("{} of bind is left out: this machine doesn't have it", door.host);
      continue;
    }
    LogNotice("ready to accept {} on {}:{}{}", door.is_etcd ? "clients of etcd" : "connections",
              door.host, door.port, door.tls ? " (TLS)" : "");
  }
}

void Server::OpenDoors(std::vector<BoundDoor> doors) {
  for (const BoundDoor& door : doors) doors_.push_back(door.door);
  OnEveryCore([this, &doors](engine::Core& core, CoreSide&) {
    for (BoundDoor& door : doors) {
      if (core.number() >= CoresAt(door.door)) continue;
      OpenDoor(core.number(), door.door, door.binding.Take());
    }
  });
}

void Server::OpenDoor(uint32_t core, const Door& door, net::Socket socket) {
  const net::TlsSlot* tls = door.tls ? &tls_ : nullptr;
  sides_[core].listeners.emplace_back(
      door, std::make_unique<net::Listener>(
                &engine_->core(core).loop(), std::move(socket),
                [this, core, tls, is_etcd = door.is_etcd](net::Socket client) {
                  is_etcd ? sides_[core].etcd->Accept(std::move(client), tls)
                          : Assign(std::move(client), tls);
                }));
}

Status Server::ChangeListeners(engine::Core& core, const engine::Config& config) {
  Result<std::vector<BoundDoor>> added = Bind(config, true);
  if (!added.ok()) return added.status();
  // From here on nothing can fail. Each core takes its sockets on its own thread, and closes those
  // that are no longer wanted: clients that are connected stay.
  doors_ = DoorsOf(config);
  auto shared = std::make_shared<std::vector<BoundDoor>>(std::move(added).value());
  auto mutex = std::make_shared<std::mutex>();
  for (uint32_t i = 0; i < engine_->cores(); ++i) {
    core.Post(i, [this, i, wanted = doors_, shared, mutex] {
      std::erase_if(sides_[i].listeners, [&](const auto& listener) {
        return listener.first.port != 0 && std::ranges::count(wanted, listener.first) == 0;
      });
      for (BoundDoor& door : *shared) {
        if (i >= CoresAt(door.door)) continue;
        net::Socket socket;
        {
          const std::lock_guard lock(*mutex);
          socket = door.binding.Take();
        }
        OpenDoor(i, door.door, std::move(socket));
      }
    });
  }
  return Status::Ok();
}

}  // namespace holdfast::server
