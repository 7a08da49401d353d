// This folder's exception, and the count of a search's work and memory.
#pragma once

#include <absl/functional/function_ref.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "base/fields.h"

namespace holdfast::search {

// Thrown for bad input and at limits, always before anything has changed. It doesn't leave the
// folder. The texts that programs match have no code in front, as in Redis.
struct Error {
  const std::string& Reply() const { return text; }

  std::string text;
};

// As much of a client's word as an error repeats.
inline std::string Shown(std::string_view word) { return std::string(word.substr(0, 200)); }

[[noreturn]] inline void ThrowUnsupported(std::string_view what) {
  throw Error{"ERR Holdfast doesn't support " + Shown(what)};
}

inline constexpr size_t kMostReplyBytes = size_t{128} << 20;

// For what a reply is made of. The reply itself has Work::HoldReply.
inline void CheckReplyBytes(size_t bytes) {
  if (bytes <= kMostReplyBytes) return;
  throw Error{
      "ERR the reply of a search may have 128 MB at most: ask for fewer fields with RETURN or "
      "LOAD, or lower LIMIT and its offset"};
}

// For the parts of a reply that other nodes send (commands/parts.h).
[[noreturn]] inline void ThrowDamagedPart() {
  throw Error{"ERR another node has sent a damaged part of the reply"};
}
template <typename T>
T TakeFromPart(ByteReader* part) {
  T value{};
  if (!ReadFields(part, &value)) ThrowDamagedPart();
  return value;
}

// A search that takes more steps starts over, and then gives way. About 0.3 ms.
inline constexpr uint64_t kStepsAtOnce = 4096;

// Counts steps: a row or a tag that is looked at, or 64 bytes.
class Work {
 public:
  // `look` gets the steps so far, every few hundred. It may let other requests run, and throw.
  // `most_reply_bytes`: what the client may have waiting.
  explicit Work(absl::FunctionRef<void(uint64_t steps)> look,
                size_t most_reply_bytes = kMostReplyBytes)
      : look_(look), most_reply_bytes_(most_reply_bytes) {}
  ~Work() {
    if (reserved_ > 0) reserved_by_all_ -= reserved_;
  }
  Work(const Work&) = delete;
  Work& operator=(const Work&) = delete;
  // A `look` for work that is done at once.
  static void Never(uint64_t) {}

  // One step, and those for so many bytes.
  void Step(size_t bytes = 0) { Add(1 + bytes / kBytesPerStep); }
  void Add(uint64_t steps) {
    if ((steps_ += steps) < next_look_) return;
    next_look_ = steps_ + kStepsPerLook;
    look_(steps_);
  }

  // About so many steps lie ahead. A search that will have to start over does that at once.
  void Expect(uint64_t steps) {
    if (steps >= kStepsAtOnce) Add(kStepsAtOnce);
  }

  // These count memory. They never give way.
  void Hold(size_t bytes) {
    if ((held_ += bytes) > reserved_ + kUnreservedBytes) Reserve();
  }
  void Free(size_t bytes) { held_ -= bytes; }
  // A part for another node, or the rows of a cursor, have so many bytes by now. The client gets
  // only some of these at a time.
  void HoldOutput(size_t bytes) {
    CheckReplyBytes(bytes);
    if (bytes <= output_bytes_) return;
    Hold(bytes - output_bytes_);
    output_bytes_ = bytes;
  }
  // The same for the client's reply, which has at least so many bytes.
  void HoldReply(size_t bytes) {
    HoldOutput(bytes);
    if (bytes <= most_reply_bytes_) return;
    throw Error{
        "ERR the reply would be longer than client-output-buffer-limit, or this server, allows: "
        "ask "
        "for fewer fields with RETURN or LOAD, or lower LIMIT"};
  }

 private:
  static constexpr uint64_t kStepsPerLook = 256;
  static constexpr uint64_t kBytesPerStep = 64;
  static constexpr size_t kUnreservedBytes = size_t{1} << 20;

  void Reserve() {
    if (held_ > size_t{512} << 20) {
      throw Error{
          "ERR a search may use 512 MB of memory at most: use a narrower query, or load less"};
    }
    if ((reserved_by_all_ += held_ - std::exchange(reserved_, held_)) > size_t{1} << 30) {
      throw Error{"TRYAGAIN the searches that run at this node may use 1 GB of memory together"};
    }
  }

  static inline std::atomic<size_t> reserved_by_all_ = 0;
  const absl::FunctionRef<void(uint64_t steps)> look_;
  const size_t most_reply_bytes_;
  size_t held_ = 0;
  size_t output_bytes_ = 0;  // a part of held_
  size_t reserved_ = 0;
  uint64_t steps_ = 0;
  uint64_t next_look_ = kStepsPerLook;
};

}  // namespace holdfast::search
