#include "tools/copy/key_lister.h"

#include <utility>

namespace holdfast::server {

Status CheckAnswer(const redis::ServerClient& client, const Result<resp::Reply>& reply) {
  RETURN_IF_ERROR(reply.status());
  if (!reply.value().is_error()) return Status::Ok();
  const std::string& error = reply.value().string;
  std::string text = client.address() + " answers: " + error;
  if (error.starts_with("NOPERM") || error.find("unknown command") != std::string::npos) {
    text += ". Copying needs SCAN, DUMP, PTTL, EXISTS and INFO there, and RESTORE and UNLINK here";
  } else if (error.starts_with("NOAUTH")) {
    text +=
        " The password of the source is in its URL or in SOURCE_AUTH, that of Holdfast in "
        "REDISCLI_AUTH";
  }
  return Status::IoError(text);
}

Result<int64_t> CountKeys(redis::ServerClient* client) {
  const Result<resp::Reply> size = client->Ask({"DBSIZE"});
  RETURN_IF_ERROR(CheckAnswer(*client, size));
  return size.value().integer;
}

void AskForSizes(redis::ServerClient* client, const std::vector<ListedKey>& keys) {
  for (const ListedKey& key : keys) client->Send({"MEMORY", "USAGE", key.name});
}

Status TakeSizes(redis::ServerClient* client, std::vector<ListedKey>* keys) {
  for (ListedKey& key : *keys) {
    const Result<resp::Reply> size = client->Receive();
    RETURN_IF_ERROR(size.status());
    key.bytes = static_cast<uint64_t>(size.value().integer);  // 0 for an error
  }
  return Status::Ok();
}

Status KeyLister::Begin(uint64_t database) {
  RETURN_IF_ERROR(CheckAnswer(client_, client_.Ask({"SELECT", std::to_string(database)})));
  AskForPage("0");
  next_.clear();
  return TakePage();
}

void KeyLister::AskForPage(std::string_view cursor) {
  client_.Send({"SCAN", cursor, "COUNT", std::to_string(measures_ ? kKeysOfBatch : kNamesOfPage)});
  is_asked_ = true;
}

Status KeyLister::TakePage() {
  while (is_asked_ && next_.empty()) {
    Result<resp::Reply> page = client_.Receive();
    RETURN_IF_ERROR(CheckAnswer(client_, page));
    std::vector<resp::Reply>& parts = page.value().elements;
    if (parts.size() != 2) return Status::IoError(client_.address() + " has no SCAN");
    for (resp::Reply& key : parts[1].elements) next_.push_back({std::move(key.string)});
    if (measures_) AskForSizes(&client_, next_);
    is_asked_ = false;
    if (parts[0].string != "0") AskForPage(parts[0].string);
    client_.Flush();
  }
  return Status::Ok();
}

Result<std::vector<ListedKey>> KeyLister::Next() {
  std::vector<ListedKey> keys = std::exchange(next_, {});
  if (measures_) RETURN_IF_ERROR(TakeSizes(&client_, &keys));
  RETURN_IF_ERROR(TakePage());
  return keys;
}

}  // namespace holdfast::server
