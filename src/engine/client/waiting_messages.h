// The messages that a client has published behind requests which aren't settled. Each leaves when
// these are, so that a subscriber finds what they have written. The client goes on meanwhile.
//
// Loop thread of the client's core only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "request/command.h"
#include "transport/publication.h"

namespace holdfast::engine {

class Client;
class Core;

class WaitingMessages {
 public:
  bool empty() const { return next_ == messages_.size(); }
  size_t bytes() const { return texts_.size() + messages_.size() * sizeof(Message); }
  // Otherwise the request that publishes has to wait itself.
  bool HasRoomFor(Args args) const {
    return bytes() + args[1].size() + args[2].size() <= kMostBytes;
  }
  // `slot`: the place of its reply.
  void Add(uint64_t slot, const transport::Publication& publication);
  // Whether the first one has nothing to wait for. REQUIRES: !empty().
  bool IsDue(Client* client) const;
  // Publishes all for which that holds, and answers them. Not inside a partition's Execute.
  void PublishDue(Client* client);
  // The client is gone. They leave when its partitions have committed what they have. If
  // that can't be found out, their subscribers are closed.
  void Bequeath(Client* client);

 private:
  static constexpr size_t kMostBytes = size_t{256} << 10;

  struct Message {
    uint64_t slot = 0;
    size_t begin = 0;  // in texts_, where its text follows its channel
    size_t channel_bytes = 0;
    size_t text_bytes = 0;
    bool is_sharded = false;
  };

  transport::Publication PublicationOf(const Message& message) const;
  void CloseSubscribers(Core* core) const;

  std::vector<Message> messages_;
  size_t next_ = 0;
  std::string texts_;
};

}  // namespace holdfast::engine
