// What subscribers are to get, on its way to other nodes: item kPublish of a peer link.
//
//   u8 version (2) | varint number | varint age in ms | Envelope::Fields | message, to the end
//   u8 version (1) | u8 flags (1: sharded) | varint length, channel | message, to the end
//
// Version 1 is for nodes of 0.5.0. Version 2 is also stored, in notes of the log.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "base/status.h"

namespace holdfast::transport {

// Views: the bytes have to outlive it.
struct Publication {
  bool sharded = false;  // by SPUBLISH, for clients that have used SSUBSCRIBE
  std::string_view channel;
  std::string_view message;
};

// The channels of messages that can't be delivered. Its size is bounded: beyond that it names more
// channels than were added.
struct Loss {
  bool everything = false;
  bool key_events = false;  // all channels of keyspace notifications
  std::vector<std::pair<bool, std::string>> channels = {};  // sorted, with Publication::sharded

  void Add(bool sharded, std::string_view channel);
  void Add(const Loss& other);
  bool HasChannel(bool sharded, std::string_view channel) const;
  // Whether the pattern may match one of the channels.
  bool MayMatch(std::string_view pattern) const;
  static auto Fields(auto& self) {
    return std::tie(self.everything, self.key_events, self.channels);
  }
};

// Names what a leader has published, so that its successor can repeat that, and each node takes it
// once (partition/reply/logged_messages.h).
struct LogPlace {
  uint32_t partition = 0;
  uint64_t term = 0;  // 0: no log has it
  // The numbers are the indexes of entries, whose key events are meant. Otherwise they count the
  // term's messages, from 1 on.
  bool of_events = false;
  uint64_t first = 0;
  uint64_t last = 0;
  bool is_repeated = false;

  static auto Fields(auto& self) {
    return std::tie(self.partition, self.term, self.of_events, self.first, self.last,
                    self.is_repeated);
  }
};

struct Envelope {
  // The numbers are stored, and sent to peers; never renumber.
  enum class Kind : uint8_t {
    kMessage = 0,
    kLoss = 1,      // the subscribers of `loss` are to be closed
    kProgress = 2,  // the key events up to `place` are published
    kReceived = 3,  // an answer: all items up to this one's number have arrived
    kLast = kReceived,
  };

  Kind kind = Kind::kMessage;
  bool sharded = false;
  std::string channel = {};
  std::string message = {};
  Loss loss = {};
  LogPlace place = {};

  static Envelope Of(const Publication& publication) {
    return {.sharded = publication.sharded,
            .channel = std::string(publication.channel),
            .message = std::string(publication.message)};
  }
  Publication publication() const { return {sharded, channel, message}; }
  // Memory held, roughly.
  size_t bytes() const;
  // Adds the channels whose subscribers need it.
  void AddTo(Loss* lost) const;
  // All but the message.
  static auto Fields(auto& self) {
    return std::tie(self.kind, self.sharded, self.channel, self.loss, self.place);
  }
};

// An envelope as a link has carried it.
struct NumberedEnvelope {
  uint64_t number = 0;  // rises with each item of the sending core; 0: that is of 0.5.0
  uint64_t age_ms = 0;  // since it was published, without the time on the link
  Envelope envelope;
};

// These return all of the item but the message, so that a large one need not be copied to be sent
// (PeerLink::Send takes both).
std::string EncodeEnvelopeHead(uint64_t number, uint64_t age_ms, const Envelope& envelope);
std::string EncodePublicationHead(const Publication& publication);  // version 1
// Reads all of `bytes`, of either version. Corruption for anything that those don't write,
// Unsupported for another version. REQUIRES: `item` is as it was made.
Status DecodeEnvelope(std::string_view bytes, NumberedEnvelope* item);

}  // namespace holdfast::transport
