#include "transport/publication.h"

#include <algorithm>
#include <functional>

#include "base/bytes.h"
#include "base/fields.h"
#include "base/glob.h"

namespace holdfast::transport {
namespace {

constexpr uint8_t kPlainPublication = 1;
constexpr uint8_t kNumberedPublication = 2;
constexpr uint8_t kShardedFlag = 1;

// Of one Loss.
constexpr size_t kMostLostChannels = 1024;
constexpr size_t kMostLostChannelBytes = 512;

// How the channels of keyspace notifications begin.
constexpr std::string_view kEventPrefixes[] = {"__key", "__subkey"};

bool IsOfKeyEvents(bool sharded, std::string_view channel) {
  const auto begins = [channel](std::string_view prefix) { return channel.starts_with(prefix); };
  return !sharded && std::ranges::any_of(kEventPrefixes, begins);
}

using ChannelName = std::pair<bool, std::string_view>;
ChannelName NameOfChannel(const std::pair<bool, std::string>& one) { return one; }

}  // namespace

void Loss::Add(bool sharded, std::string_view channel) {
  if (HasChannel(sharded, channel)) return;
  if (channels.size() < kMostLostChannels && channel.size() <= kMostLostChannelBytes) {
    const ChannelName name{sharded, channel};
    channels.emplace(std::ranges::lower_bound(channels, name, {}, NameOfChannel), name);
    return;
  }
  // Each key has channels of its own, so these are the first to lose their names.
  const auto is_event = [](const auto& one) { return IsOfKeyEvents(one.first, one.second); };
  const bool has_room = std::erase_if(channels, is_event) > 0;
  key_events |= has_room || IsOfKeyEvents(sharded, channel);
  if (has_room) return Add(sharded, channel);
  everything = !IsOfKeyEvents(sharded, channel);
}

void Loss::Add(const Loss& other) {
  everything |= other.everything;
  key_events |= other.key_events;
  for (const auto& [sharded, channel] : other.channels) Add(sharded, channel);
}

bool Loss::HasChannel(bool sharded, std::string_view channel) const {
  if (everything || (key_events && IsOfKeyEvents(sharded, channel))) return true;
  return std::ranges::binary_search(channels, ChannelName{sharded, channel}, {}, NameOfChannel);
}

bool Loss::MayMatch(std::string_view pattern) const {
  const std::string_view literal = pattern.substr(0, pattern.find_first_of("*?[\\"));
  const auto may_begin = [literal](std::string_view prefix) {
    return literal.starts_with(prefix) || prefix.starts_with(literal);
  };
  if (everything || (key_events && std::ranges::any_of(kEventPrefixes, may_begin))) return true;
  return std::ranges::any_of(channels, [pattern](const auto& one) {
    return !one.first && GlobMatch(pattern, one.second);
  });
}

size_t Envelope::bytes() const {
  size_t all = sizeof(Envelope) + channel.size() + message.size();
  for (const auto& one : loss.channels) all += sizeof one + one.second.size();
  return all;
}

void Envelope::AddTo(Loss* lost) const {
  kind == Kind::kMessage ? lost->Add(sharded, channel) : lost->Add(loss);
}

std::string EncodeEnvelopeHead(uint64_t number, uint64_t age_ms, const Envelope& envelope) {
  std::string head;
  head.reserve(envelope.channel.size() + 48);
  head.push_back(static_cast<char>(kNumberedPublication));
  AppendVarint(&head, number);
  AppendVarint(&head, age_ms);
  AppendFields(&head, envelope);
  return head;
}

std::string EncodePublicationHead(const Publication& publication) {
  std::string head;
  head.reserve(publication.channel.size() + 12);
  head.push_back(static_cast<char>(kPlainPublication));
  head.push_back(static_cast<char>(publication.sharded ? kShardedFlag : 0));
  AppendLengthPrefixed(&head, publication.channel);
  return head;
}

Status DecodeEnvelope(std::string_view bytes, NumberedEnvelope* item) {
  ByteReader reader(bytes);
  Envelope& envelope = item->envelope;
  uint8_t version;
  if (!reader.ReadByte(&version)) return Status::Corruption("publication: it is empty");
  bool is_whole = false;
  if (version == kPlainPublication) {
    uint8_t flags = 0;
    is_whole = reader.ReadByte(&flags) && (flags & ~kShardedFlag) == 0 &&
               ReadFields(&reader, &envelope.channel);
    envelope.sharded = flags != 0;
  } else if (version == kNumberedPublication) {
    is_whole = reader.ReadVarint(&item->number) && item->number != 0 &&
               reader.ReadVarint(&item->age_ms) && ReadFields(&reader, &envelope) &&
               std::ranges::is_sorted(envelope.loss.channels);
  } else {
    return Status::Unsupported("publication: format version " + std::to_string(version));
  }
  if (!is_whole) return Status::Corruption("publication: malformed");
  envelope.message = reader.rest();
  return Status::Ok();
}

}  // namespace holdfast::transport
