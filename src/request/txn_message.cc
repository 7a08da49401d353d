#include "request/txn_message.h"

#include <algorithm>

#include "base/fields.h"
#include "data/store/record.h"

namespace holdfast::engine {
namespace {

const data::WriteSet* WriteSetIn(const TxnMessage& message) {
  if (const auto* prepare = std::get_if<TxnPrepare>(&message.step)) return &prepare->write_set;
  const auto* commit = std::get_if<TxnCommit>(&message.step);
  return commit == nullptr ? nullptr : &commit->write_set;
}

bool HaveDatabases(const auto& all) {
  return std::ranges::all_of(all, [](const auto& one) { return one.db < data::kLogicalDatabases; });
}

// REQUIRES: nothing else follows in `in`.
template <typename More>
bool ReadMore(ByteReader* in, std::optional<More>* more) {
  return in->empty() || ReadFields(in, &more->emplace(More()));
}

}  // namespace

size_t TxnMessage::MemoryBytes() const {
  size_t bytes = sizeof(TxnMessage);
  if (const data::WriteSet* const write_set = WriteSetIn(*this)) bytes += write_set->effects.size();
  if (const auto* latch = std::get_if<TxnLatch>(&step)) {
    for (const TxnKey& key : latch->keys) bytes += sizeof key + key.name.size();
  }
  if (const auto* commit = std::get_if<TxnCommit>(&step)) {
    for (const TxnNote& note : commit->notes) {
      for (const std::string& reply : note.replies) bytes += reply.size();
    }
  }
  return bytes;
}

void AppendTxnMessage(std::string* out, const TxnMessage& message) {
  AppendFields(out, message);
  const auto* const latch = std::get_if<TxnLatch>(&message.step);
  if (latch != nullptr && latch->more.has_value()) AppendFields(out, *latch->more);
  const auto* const commit = std::get_if<TxnCommit>(&message.step);
  if (commit != nullptr && !commit->notes.empty()) AppendFields(out, commit->notes);
}

bool ReadTxnMessage(ByteReader* in, TxnMessage* message) {
  if (!ReadFields(in, message)) return false;
  if (auto* const commit = std::get_if<TxnCommit>(&message->step); commit && !in->empty()) {
    if (!ReadFields(in, &commit->notes) || commit->notes.empty()) return false;
  }
  if (const data::WriteSet* const write_set = WriteSetIn(*message)) {
    return HaveDatabases(write_set->renewals) && HaveDatabases(write_set->events);
  }
  if (auto* const latch = std::get_if<TxnLatch>(&message->step)) {
    if (!ReadMore(in, &latch->more)) return false;
    const auto& whole = latch->whole;
    if (whole.has_value() && (whole->db >= data::kLogicalDatabases || whole->args.empty()))
      return false;
    return HaveDatabases(latch->keys) && HaveDatabases(latch->watched);
  }
  const auto* wait = std::get_if<TxnWait>(&message->step);
  return wait == nullptr || wait->db < data::kLogicalDatabases;
}

std::string EncodeTxnAnswer(const TxnAnswer& answer) {
  std::string bytes;
  AppendFields(&bytes, answer);
  if (answer.more.has_value()) AppendFields(&bytes, *answer.more);
  return bytes;
}

bool DecodeTxnAnswer(std::string_view bytes, TxnAnswer* answer) {
  ByteReader in(bytes);
  *answer = {};
  return ReadFields(&in, answer) && ReadMore(&in, &answer->more) && in.empty() &&
         HaveDatabases(answer->histories) && HaveDatabases(answer->keys);
}

}  // namespace holdfast::engine
