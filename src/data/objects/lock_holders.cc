#include "data/objects/lock_holders.h"

#include "base/bytes.h"
#include "base/check.h"
#include "data/store/record.h"

namespace holdfast::data {
namespace {

// What one holder takes in the maps, roughly.
constexpr size_t kHolderBytes = 160;

uint64_t TokenOf(std::string_view element) {
  uint64_t token = 0;
  for (const char byte : element) token = token << 8 | static_cast<uint8_t>(byte);
  return token;
}

}  // namespace

std::string EncodeToken(uint64_t token) {
  std::string element;
  AppendFixed64BE(&element, token);
  return element;
}

std::string EncodeHolder(const LockHolder& holder) {
  std::string value;
  AppendVarint(&value, holder.lease_ms);
  AppendVarint(&value, holder.limit);
  value.append(holder.owner);
  return value;
}

bool DecodeHolder(std::string_view element, std::string_view value, LockHolder* holder) {
  ByteReader in(value);
  if (element.size() != 8 || !in.ReadVarint(&holder->lease_ms) || !in.ReadVarint(&holder->limit)) {
    return false;
  }
  holder->token = TokenOf(element);
  holder->owner = in.rest();
  return holder->token > 0 && holder->lease_ms <= kMaxLeaseMs && holder->limit > 0;
}

size_t LockHolders::MemoryBytes() const {
  return sizeof *this + holders_.size() * kHolderBytes + owner_bytes_;
}

void LockHolders::Put(std::string_view element, std::string_view value,
                      const CollectionOptions& /*options*/) {
  LockHolder put;
  CHECK(DecodeHolder(element, value, &put));
  Delete(element);
  holders_[put.token] = {put.lease_ms, put.limit, std::string(put.owner), kNotBegun};
  tokens_[std::string(put.owner)] = put.token;
  ++limits_[put.limit];
  owner_bytes_ += 2 * put.owner.size();
  not_begun_.push_back(put.token);
}

bool LockHolders::Delete(std::string_view element) {
  const uint64_t token = TokenOf(element);
  const auto it = holders_.find(token);
  if (it == holders_.end()) return false;
  const Holder& holder = it->second;
  const auto limit = limits_.find(holder.limit);
  if (--limit->second == 0) limits_.erase(limit);
  ends_.erase({holder.end_ms, token});
  owner_bytes_ -= 2 * holder.owner.size();
  // An effect may give the owner another token before it takes the old one.
  const auto of_owner = tokens_.find(holder.owner);
  if (of_owner != tokens_.end() && of_owner->second == token) tokens_.erase(of_owner);
  holders_.erase(it);
  return true;
}

bool LockHolders::Contains(std::string_view element) const {
  return element.size() == 8 && holders_.contains(TokenOf(element));
}

void LockHolders::ForEach(
    const std::function<void(std::string_view element, std::string_view value)>& visit) const {
  for (const auto& [token, holder] : holders_) {
    visit(EncodeToken(token), EncodeHolder(Show(token, holder)));
  }
}

LockHolder LockHolders::OfOwner(std::string_view owner) const {
  const auto it = tokens_.find(std::string(owner));
  return it == tokens_.end() ? LockHolder() : OfToken(it->second);
}

LockHolder LockHolders::OfToken(uint64_t token) const {
  const auto it = holders_.find(token);
  return it == holders_.end() ? LockHolder() : Show(token, it->second);
}

std::vector<LockHolder> LockHolders::All() const {
  std::vector<LockHolder> all;
  all.reserve(holders_.size());
  for (const auto& [token, holder] : holders_) all.push_back(Show(token, holder));
  return all;
}

void LockHolders::SetEnd(uint64_t token, int64_t end_ms) {
  Holder& holder = holders_.at(token);
  ends_.erase({holder.end_ms, token});
  holder.end_ms = end_ms;
  ends_.insert({end_ms, token});
}

void LockHolders::StartLeases(int64_t now_ms) {
  for (const uint64_t token : not_begun_) {
    const auto it = holders_.find(token);
    if (it == holders_.end() || it->second.end_ms != kNotBegun) continue;
    SetEnd(token, now_ms + static_cast<int64_t>(it->second.lease_ms));
  }
  not_begun_.clear();
}

void LockHolders::RestartLeases(int64_t now_ms) {
  for (const auto& [token, holder] : holders_) {
    SetEnd(token, now_ms + static_cast<int64_t>(holder.lease_ms));
  }
}

}  // namespace holdfast::data
