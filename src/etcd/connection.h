// A connection at the etcd port. It is a client like any other in CLIENT LIST and under maxclients,
// but runs no command itself: each of its calls has a client for that, so none waits for another.
//
// Loop thread of its core only. Owned by the Port, which destroys it when it is closed.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "engine/client/client.h"
#include "etcd/errors.h"
#include "etcd/room.h"
#include "etcd/wire.h"
#include "net/connection.h"

namespace holdfast::etcd {

class Port;

class Connection final : public engine::Client, public net::ConnectionHandler {
 public:
  Connection(Port* port, net::Socket socket, std::unique_ptr<net::TlsStream> tls);
  ~Connection() override;

  // Once a second.
  void Tick(int64_t now_ms);
  // The node is about to end, or was removed: calls that last are finished, and it closes behind
  // the others.
  void End();

  // ---- For its calls
  Port& port() const { return *port_; }
  bool is_ending() const { return is_ending_ || close_after_reply; }
  void Add(Call* call) { calls_.insert(call); }
  void Remove(Call* call) { calls_.erase(call); }
  // Whether a login as this user counts. As in etcd it doesn't while authentication is off, unless
  // the default user has fewer rights or other keys.
  bool LoginMatters(std::string_view user_name) const;
  // The user of a token. Without one, that of the certificate, or else the default user.
  Error FindUser(const std::string& token, engine::AclUserPtr* found);
  // A call has begun. `of`: its user, or null.
  void NoteCall(const engine::AclUserPtr& of);
  void Wake(Call* call);
  // A call holds so many more bytes, modulo 2^64.
  void NoteBytes(size_t input, size_t output);
  // For reads of a key or two.
  Room* room() { return &room_; }
  // Observers keep their places for as long as the client leaves their streams unread.
  Room* observers_room() { return &observers_room_; }

  // ---- engine::Client
  void Flush() override;
  void Close(std::string_view why) override;
  void Resume() override {}
  size_t input_bytes() const override { return input_bytes_; }
  size_t output_bytes() const override { return unsent_bytes_ + socket_.pending_bytes(); }

  // ---- net::ConnectionHandler
  void OnData(std::string_view bytes) override;
  void OnDrained() override { MarkDirty(); }
  void OnEncrypted() override;
  void OnClosed(net::CloseReason reason) override;

 private:
  Port* const port_;
  net::Connection socket_;
  std::string first_bytes_;  // until they tell which protocol it speaks
  std::string out_;
  bool is_ending_ = false;
  size_t input_bytes_ = 0;
  size_t unsent_bytes_ = 0;
  Room room_;
  Room observers_room_;
  // The last token that was right, and for which rules of its user.
  std::string token_;
  engine::AclUserPtr token_user_;
  std::vector<std::string> certificate_names_;
  absl::flat_hash_set<Call*> calls_;
  std::unique_ptr<Wire> wire_;
};

}  // namespace holdfast::etcd
