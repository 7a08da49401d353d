// Names of a database's keys, page by page, for tools. One thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "redis/server_client.h"

namespace holdfast::server {

struct ListedKey {
  std::string name;
  uint64_t bytes = 0;  // of memory, about; 0: it isn't known
};

// As much as one request may ask for: values may be large.
inline constexpr size_t kKeysOfBatch = 500;
inline constexpr uint64_t kBytesOfBatch = uint64_t{16} << 20;
// Names alone are smaller.
inline constexpr size_t kNamesOfPage = 5000;

class KeyLister {
 public:
  // `measures`: keys come with their sizes. The client asks for nothing else meanwhile.
  KeyLister(redis::ServerClient* client, bool measures) : client_(*client), measures_(measures) {}

  // Selects the database and begins at its front.
  Status Begin(uint64_t database);
  // The next keys; none when there are no more. A key that was there all the time comes at least
  // once. The next page is asked for meanwhile.
  Result<std::vector<ListedKey>> Next();

 private:
  // Takes SCAN's answer into next_, and asks for the sizes of these keys and for the next page.
  Status TakePage();

  void AskForPage(std::string_view cursor);

  redis::ServerClient& client_;
  const bool measures_;
  std::vector<ListedKey> next_;
  bool is_asked_ = false;  // for a page
};

// Asks for the sizes of these keys, and takes the answers. Redis before 4.0 and some services don't
// tell.
void AskForSizes(redis::ServerClient* client, const std::vector<ListedKey>& keys);
Status TakeSizes(redis::ServerClient* client, std::vector<ListedKey>* keys);

// The keys of the database that is selected.
Result<int64_t> CountKeys(redis::ServerClient* client);

// An error of the server as a status, with what to do about it.
Status CheckAnswer(const redis::ServerClient& client, const Result<resp::Reply>& reply);

}  // namespace holdfast::server
