#include "tools/copy/change_events.h"

#include <utility>

#include "base/numbers.h"
#include "server/server_info.h"

namespace holdfast::server {
namespace {

// "__keyspace@0__:name"
bool ReadChannel(std::string_view channel, KeyPlace* place) {
  constexpr std::string_view kBegin = "__keyspace@";
  constexpr std::string_view kEnd = "__:";
  const size_t end = channel.find(kEnd);
  if (!channel.starts_with(kBegin) || end == std::string_view::npos ||
      !ParseUint64(channel.substr(kBegin.size(), end - kBegin.size()), &place->first)) {
    return false;
  }
  place->second = channel.substr(end + kEnd.size());
  return true;
}

// The option's value; nullopt when it isn't told.
Result<std::optional<std::string>> AskForSetting(redis::ServerClient* asks) {
  const Result<resp::Reply> reply = asks->Ask({"CONFIG", "GET", kEventsOption});
  RETURN_IF_ERROR(reply.status());
  if (reply.value().elements.size() != 2) return std::optional<std::string>();
  return std::optional<std::string>(reply.value().elements[1].string);
}

// Events of all changes, by the keys' names.
bool TellsAll(const std::string& setting) {
  return setting.find('K') != std::string::npos && setting.find('A') != std::string::npos;
}

// "calls=2"; empty when there was none, or when it isn't told.
Result<std::string> AskForSwaps(redis::ServerClient* asks) {
  const Result<resp::Reply> reply = asks->Ask({"INFO", "commandstats"});
  RETURN_IF_ERROR(reply.status());
  const std::string numbers = At(ReadInfo(reply.value().string), "cmdstat_swapdb");
  return numbers.substr(0, numbers.find(','));
}

}  // namespace

Result<bool> ChangeEvents::Begin(std::unique_ptr<redis::ServerClient> client,
                                 redis::ServerClient* asks, bool is_set) {
  Result<std::optional<std::string>> setting = AskForSetting(asks);
  RETURN_IF_ERROR(setting.status());
  if (!setting.value().has_value() && !is_set) return false;
  if (setting.value().has_value() && !TellsAll(*setting.value())) {
    before_ = *setting.value();
    const Result<resp::Reply> set = asks->Ask({"CONFIG", "SET", kEventsOption, before_ + "KA"});
    RETURN_IF_ERROR(set.status());
    was_set_ = !set.value().is_error();
    // Some services say OK and do nothing.
    setting = AskForSetting(asks);
    RETURN_IF_ERROR(setting.status());
    if (!setting.value().has_value() || !TellsAll(*setting.value())) return false;
  }
  const Result<resp::Reply> subscribed = client->Ask({"PSUBSCRIBE", "__keyspace@*__:*"});
  RETURN_IF_ERROR(subscribed.status());
  if (subscribed.value().is_error()) return false;
  Result<std::string> swaps = AskForSwaps(asks);
  RETURN_IF_ERROR(swaps.status());
  swaps_ = std::move(swaps).value();
  client_ = std::move(client);
  return true;
}

Status ChangeEvents::Check(redis::ServerClient* asks) {
  if (client_ == nullptr) return Status::Ok();
  const Result<std::optional<std::string>> setting = AskForSetting(asks);
  RETURN_IF_ERROR(setting.status());
  const Result<std::string> swaps = AskForSwaps(asks);
  RETURN_IF_ERROR(swaps.status());
  const bool was_changed = setting.value().has_value() && !TellsAll(*setting.value());
  if (was_changed || swaps.value() != swaps_) End();
  return Status::Ok();
}

bool ChangeEvents::Note(const resp::Reply& message, KeyCopier* copier) {
  const std::vector<resp::Reply>& parts = message.elements;  // pmessage, pattern, channel, event
  if (parts.size() != 4) return false;
  KeyPlace place;
  const std::string& event = parts[3].string;
  if (event != "expired" && event != "hexpired" && ReadChannel(parts[2].string, &place)) {
    copier->NoteChange(std::move(place));
  }
  return true;
}

void ChangeEvents::Take(KeyCopier* copier) {
  if (client_ == nullptr) return;
  while (const std::optional<resp::Reply> message = client_->Take()) Note(*message, copier);
  if (!client_->status().ok()) client_.reset();
}

void ChangeEvents::CatchUp(KeyCopier* copier) {
  if (client_ == nullptr) return;
  client_->Send({"PING"});
  while (true) {
    const Result<resp::Reply> message = client_->Receive();
    if (!message.ok()) return client_.reset();
    if (!Note(message.value(), copier)) return;  // the answer
  }
}

}  // namespace holdfast::server
