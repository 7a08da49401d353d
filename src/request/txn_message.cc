#include "request/txn_message.h"

#include <algorithm>

#include "base/fields.h"
#include "data/store/record.h"

namespace holdfast::engine {
namespace {

const data::FarPart* PartIn(const FarMessage& message) {
  if (const auto* prepare = std::get_if<FarPrepare>(&message.step)) return &prepare->part;
  const auto* decide = std::get_if<FarDecide>(&message.step);
  return decide == nullptr ? nullptr : &decide->part;
}

bool HaveDatabases(const auto& all) {
  return std::ranges::all_of(all, [](const auto& one) { return one.db < data::kLogicalDatabases; });
}

}  // namespace

size_t FarMessage::MemoryBytes() const {
  size_t bytes = sizeof(FarMessage);
  if (const data::FarPart* const part = PartIn(*this)) bytes += part->effects.size();
  if (const auto* hold = std::get_if<FarHold>(&step)) {
    for (const FarKey& key : hold->keys) bytes += sizeof key + key.name.size();
  }
  return bytes;
}

void AppendFarMessage(std::string* out, const FarMessage& message) { AppendFields(out, message); }

bool ReadFarMessage(ByteReader* in, FarMessage* message) {
  if (!ReadFields(in, message)) return false;
  if (const data::FarPart* const part = PartIn(*message)) {
    return HaveDatabases(part->renewals) && HaveDatabases(part->events);
  }
  if (const auto* hold = std::get_if<FarHold>(&message->step)) {
    const auto& whole = hold->whole;
    if (whole.has_value() && (whole->db >= data::kLogicalDatabases || whole->args.empty()))
      return false;
    return HaveDatabases(hold->keys) && HaveDatabases(hold->watched);
  }
  const auto* wait = std::get_if<FarWait>(&message->step);
  return wait == nullptr || wait->db < data::kLogicalDatabases;
}

std::string EncodeFarAnswer(const FarAnswer& answer) {
  std::string bytes;
  AppendFields(&bytes, answer);
  return bytes;
}

bool DecodeFarAnswer(std::string_view bytes, FarAnswer* answer) {
  ByteReader in(bytes);
  *answer = {};
  return ReadFields(&in, answer) && in.empty() && HaveDatabases(answer->histories) &&
         HaveDatabases(answer->keys);
}

}  // namespace holdfast::engine
