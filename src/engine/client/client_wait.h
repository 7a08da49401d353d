// The request in which a client is blocked: it waits for something that may never come. CLIENT
// LIST, CLIENT UNBLOCK, lost rights, a disconnect and shutdown know only this interface. There are
// three kinds: keys (here), changes of a history (history/changes.cc) and the copies of WAIT
// (admin/cluster/replication.cc). Loop thread of the client's core only.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>

#include "request/command.h"
#include "request/owned_args.h"

namespace holdfast::engine {

class Client;

// Why a wait ends before it has what it waits for.
enum class WaitEnd : uint8_t {
  kTimeout,   // the client gets the reply of a wait whose time is up
  kError,     // the client gets Client::UnblockError()
  kShutdown,  // the connection is closed next; the client gets a reply only if one is due
};

class ClientWait {
 public:
  using Found = absl::AnyInvocable<void(bool found)>;

  // Asks the wait to end; its reply may come later, and may still be a success. `done` is called on
  // this core, with false if the request is not waiting anywhere just now. May be repeated.
  virtual void Unblock(WaitEnd why, Found done) = 0;
  // The client is gone, and has left this wait.
  virtual void Cancel() = 0;
  // The request's arguments, against which the user's rights are checked.
  virtual Args args() const = 0;

  uint64_t slot = 0;           // the place of the reply; 0: it has none yet
  bool reply_is_late = false;  // the reply is here, but held back (RouteHost::AfterCaches)
  bool is_brief = false;       // it usually ends in a moment, and the client's next request follows

 protected:
  ~ClientWait() = default;
};

// BLPOP, LOCK … WAIT and the like. Each client has one of these for all its waits, since most such
// requests find what they want at once.
class KeyWait final : public ClientWait {
 public:
  explicit KeyWait(Client* client) : client_(client) {}

  void Unblock(WaitEnd why, Found done) override;
  void Cancel() override;
  Args args() const override { return kept_args.args(); }

  OwnedArgs kept_args;

 private:
  Client* const client_;
};

}  // namespace holdfast::engine
