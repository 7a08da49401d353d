#include "engine/client/waiting_messages.h"

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "engine/client/client.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "request/errors.h"
#include "resp/writer.h"

namespace holdfast::engine {
namespace {

// More is freed when no message waits.
constexpr size_t kMostIdleTextBytes = size_t{4} << 10;
constexpr size_t kMostIdleMessages = 64;

}  // namespace

void WaitingMessages::Add(uint64_t slot, const transport::Publication& publication) {
  const auto& [is_sharded, channel, text] = publication;
  messages_.push_back({slot, texts_.size(), channel.size(), text.size(), is_sharded});
  texts_.append(channel).append(text);
}

transport::Publication WaitingMessages::PublicationOf(const Message& message) const {
  const char* const channel = texts_.data() + message.begin;
  return {message.is_sharded,
          {channel, message.channel_bytes},
          {channel + message.channel_bytes, message.text_bytes}};
}

bool WaitingMessages::IsDue(Client* client) const {
  return client->replies.FirstUnsettled() == messages_[next_].slot;
}

void WaitingMessages::PublishDue(Client* client) {
  Core* const core = client->core;
  for (; !empty() && IsDue(client); ++next_) {
    const Message& message = messages_[next_];
    const ReplyAddress place{core->number(), client->id, message.slot};
    const auto answer = [core, &place] { return core->pubsub().AnswerAt(place); };
    client->replies.Settle(place.slot);
    const std::optional<int64_t> receivers = core->pubsub().Publish(PublicationOf(message), answer);
    if (!receivers.has_value()) continue;
    std::string reply;
    resp::Writer(&reply).Integer(*receivers);
    client->ReplyArrived(place.slot, reply);
  }
  if (!empty()) return;
  next_ = 0;
  messages_.clear();
  texts_.clear();
  if (texts_.capacity() > kMostIdleTextBytes) texts_.shrink_to_fit();
  if (messages_.capacity() > kMostIdleMessages) messages_.shrink_to_fit();
}

void WaitingMessages::CloseSubscribers(Core* core) const {
  transport::Envelope lost{.kind = transport::Envelope::Kind::kLoss};
  for (const Message& message : std::span(messages_).subspan(next_)) {
    lost.loss.Add(message.is_sharded, PublicationOf(message).channel);
  }
  core->Publish(std::move(lost), /*age_ms=*/0);
}

void WaitingMessages::Bequeath(Client* client) {
  Core* const core = client->core;
  if (empty() || !core->loop().is_running()) return;
  if (core->draining()) return CloseSubscribers(core);
  struct Estate {
    WaitingMessages left;
    size_t missing = 1;
    bool has_failed = false;  // the writes may have, too
  };
  const auto estate = std::make_shared<Estate>(std::exchange(*this, {}));
  const auto count = [core, estate] {
    if (--estate->missing > 0) return;
    if (estate->has_failed) return estate->left.CloseSubscribers(core);
    for (WaitingMessages& left = estate->left; !left.empty(); ++left.next_) {
      const auto ignore = []() -> PubSub::Done { return [](int64_t) {}; };
      (void)core->pubsub().Publish(left.PublicationOf(left.messages_[left.next_]), ignore);
    }
  };
  // This read follows the client's requests in their lane, and waits for all entries so far.
  constexpr std::string_view kFence[] = {"dbsize"};
  for (const uint32_t id : client->open.partitions.ids()) {
    if (!core->engine().map().Serves(id)) continue;
    ++estate->missing;
    core->forwarding().Ask(id, kFence, [core, estate, count](PeerReply reply) {
      const bool is_sealed = reply.error == kReshaped;
      estate->has_failed |= !is_sealed && reply.TakeBytes().starts_with('-');
      core->Post(core->number(), count);
    });
  }
  core->Post(core->number(), count);
}

}  // namespace holdfast::engine
