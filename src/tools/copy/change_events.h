// Names of the keys that change at a Redis, by its keyspace events. One thread.
#pragma once

#include <memory>
#include <string>

#include "redis/server_client.h"
#include "tools/copy/key_copier.h"

namespace holdfast::server {

class ChangeEvents {
 public:
  // `client` is the events' own from now on. `asks` may be used otherwise, too; it sets the option
  // notify-keyspace-events if that is needed. `is_set`: it is known to be, even if the server
  // doesn't tell. False: there are no events.
  Result<bool> Begin(std::unique_ptr<redis::ServerClient> client, redis::ServerClient* asks,
                     bool is_set);
  // They don't tell everything.
  void End() { client_.reset(); }
  // Ends them if the option was changed since Begin, as another copy does at its end, or if
  // databases were swapped, of which no event tells. `asks` as for Begin.
  Status Check(redis::ServerClient* asks);

  // False also when the server has closed the connection, as it does when too many events wait.
  bool complete() const { return client_ != nullptr; }
  // Notes the keys of all events that have come. Expiry is no change, since copies expire as well.
  void Take(KeyCopier* copier);
  // The same when everything has come that happened before.
  void CatchUp(KeyCopier* copier);

  // The option as it was; nullptr: it wasn't changed.
  const std::string* setting_before() const { return was_set_ ? &before_ : nullptr; }

 private:
  // False: the message is no event.
  static bool Note(const resp::Reply& message, KeyCopier* copier);

  std::unique_ptr<redis::ServerClient> client_;
  std::string before_;
  bool was_set_ = false;
  std::string swaps_;  // how often there was SWAPDB when it began, as INFO tells
};

inline constexpr std::string_view kEventsOption = "notify-keyspace-events";

}  // namespace holdfast::server
