#include "tools/import/import_times.h"

#include <algorithm>
#include <memory>
#include <vector>

#include "base/numbers.h"
#include "rdb/dump_read.h"
#include "rdb/expiring_dump.h"
#include "resp/request_writer.h"

namespace holdfast::server {
namespace {

// Redis takes no time of a field from 2^46 on.
constexpr int64_t kPutOffMs = int64_t{1} << 45;
constexpr int64_t kLastMs = int64_t{1} << 44;

// A command that has a time as its second argument.
struct TimedCommand {
  std::string_view name;
  bool in_seconds;
  std::string_view in_ms;  // what does the same with milliseconds
  bool TimesPutOff::*of;
};
constexpr TimedCommand kTimed[] = {{"pexpireat", false, "PEXPIREAT", &TimesPutOff::any},
                                   {"expireat", true, "PEXPIREAT", &TimesPutOff::any},
                                   {"hpexpireat", false, "HPEXPIREAT", &TimesPutOff::of_fields},
                                   {"hexpireat", true, "HPEXPIREAT", &TimesPutOff::of_fields},
                                   {"spexpireat", false, "SPEXPIREAT", &TimesPutOff::of_members},
                                   {"sexpireat", true, "SPEXPIREAT", &TimesPutOff::of_members}};

// A command that may have PXAT or EXAT among its options, and where these begin.
struct CommandWithOptions {
  std::string_view name;
  size_t options;
  bool TimesPutOff::*of;
};
constexpr CommandWithOptions kWithOptions[] = {
    {"set", 3, &TimesPutOff::any},          {"getex", 2, &TimesPutOff::any},
    {"increx", 2, &TimesPutOff::any},       {"hsetex", 2, &TimesPutOff::of_fields},
    {"hgetex", 2, &TimesPutOff::of_fields}, {"saddex", 2, &TimesPutOff::of_members}};

// The command's words with times put off, and the texts that these refer to.
class Rewritten {
 public:
  Rewritten(std::span<const std::string_view> words, TimesPutOff* put_off)
      : words_(words.begin(), words.end()) {
    if (words.size() < 3) return;
    for (const TimedCommand& command : kTimed) {
      if (!EqualsIgnoreCase(words[0], command.name)) continue;
      PutOffAt(2, command.in_seconds);
      words_[0] = command.in_ms;
      put_off->*command.of |= changed();
    }
    for (const CommandWithOptions& command : kWithOptions) {
      if (!EqualsIgnoreCase(words[0], command.name)) continue;
      LookAtOptions(command.options);
      put_off->*command.of |= changed();
    }
    uint64_t keys;
    if (EqualsIgnoreCase(words[0], "msetex") && ParseUint64(words[1], &keys) &&
        keys < words.size()) {
      LookAtOptions(2 + 2 * static_cast<size_t>(keys));
    }
    if (EqualsIgnoreCase(words[0], "restore") && words.size() > 3) LookAtRestore(put_off);
    put_off->any |= changed();
  }

  bool changed() const { return !number_.empty() || !payload_.empty(); }
  const std::vector<std::string_view>& words() const { return words_; }

 private:
  void LookAtRestore(TimesPutOff* put_off) {
    const auto is_absolute = [](std::string_view word) { return EqualsIgnoreCase(word, "absttl"); };
    if (std::any_of(words_.begin() + 4, words_.end(), is_absolute)) PutOffAt(2, false);
    std::string_view body;
    uint16_t version;
    if (!data::CheckDumpFooter(words_[3], &body, &version).ok() || body.empty()) return;
    payload_ =
        PayloadWithTimesPutOff(static_cast<uint8_t>(body[0]), version, body.substr(1), put_off);
    if (!payload_.empty()) words_[3] = payload_;
  }

  void LookAtOptions(size_t first) {
    for (size_t i = first; i + 1 < words_.size(); ++i) {
      if (EqualsIgnoreCase(words_[i], "fields")) return;  // their names follow
      uint64_t members;
      if (EqualsIgnoreCase(words_[i], "members")) {
        if (!ParseUint64(words_[i + 1], &members) || members > words_.size()) return;
        i += 1 + static_cast<size_t>(members);
        continue;
      }
      const bool seconds = EqualsIgnoreCase(words_[i], "exat");
      if (!seconds && !EqualsIgnoreCase(words_[i], "pxat")) continue;
      words_[i] = "PXAT";
      return PutOffAt(i + 1, seconds);
    }
  }

  void PutOffAt(size_t i, bool seconds) {
    int64_t at;
    if (!ParseInt64(words_[i], &at) ||
        (seconds && __builtin_mul_overflow(at, int64_t{1000}, &at))) {
      return;  // the server says what is wrong
    }
    number_ = std::to_string(PutOff(at));
    words_[i] = number_;
  }

  std::vector<std::string_view> words_;
  std::string number_;
  std::string payload_;
};

}  // namespace

int64_t PutOff(int64_t at_ms) {
  // It would be taken for one that was put off: such a key ends in 3084, up to 557 years early.
  if (TimeBefore(at_ms) != 0) return kPutOffMs;
  return at_ms <= 0 || at_ms >= kLastMs ? at_ms : at_ms + kPutOffMs;
}

int64_t TimeBefore(int64_t put_off_ms) {
  const int64_t at_ms = put_off_ms - kPutOffMs;
  return at_ms <= 0 || at_ms >= kLastMs ? 0 : at_ms;
}

bool AppendWithTimesPutOff(std::span<const std::string_view> words, std::string* out,
                           TimesPutOff* put_off) {
  const Rewritten rewritten(words, put_off);
  if (rewritten.changed()) resp::AppendRequest(out, rewritten.words());
  return rewritten.changed();
}

std::string PayloadWithTimesPutOff(uint8_t type, uint16_t version, std::string_view bytes,
                                   TimesPutOff* put_off) {
  data::DumpedValue value;
  if (!data::IsExpiringDump(type, version) || !data::ReadValue(type, version, bytes, &value).ok()) {
    return {};
  }
  const std::unique_ptr<data::Collection> all = data::NewCollection(value.type, {});
  const Status read =
      data::ForEachChange(value.elements.bytes(), [&all](const data::ElementChange& change) {
        if (change.expire_at_ms.has_value()) {
          all->SetExpiry(change.element, PutOff(*change.expire_at_ms), {});
        } else {
          all->Put(change.element, change.value, {});
        }
        return Status::Ok();
      });
  if (!read.ok() || all->expiries() == nullptr) return {};
  put_off->any = true;
  (value.type == data::ObjectType::kSet ? put_off->of_members : put_off->of_fields) = true;
  std::string payload;
  data::AppendExpiring(
      value.type, *all, [] {}, &payload);
  data::AppendDumpFooter(&payload);
  return payload;
}

}  // namespace holdfast::server
