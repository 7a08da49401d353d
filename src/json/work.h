// The limits of this folder, its exception, and the count of a command's work.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace holdfast::json {

inline constexpr size_t kMostLevels = 128;  // arrays and objects inside each other
inline constexpr size_t kMostDocumentBytes = size_t{64} << 20;
inline constexpr size_t kMostMatches = 1'000'000;  // of one path

// Thrown for bad input and at limits, mostly from deep in a recursion, and always before a key has
// changed. Outside this folder only `search` sees it.
struct Error {
  std::string Reply() const { return std::string(code) + " " + text; }

  std::string text;
  std::string_view code = "ERR";
};

inline void CheckLevels(size_t levels) {
  if (levels > kMostLevels) throw Error{"a JSON document may be nested 128 levels deep at most"};
}

inline void CheckDocumentBytes(size_t bytes) {
  if (bytes > kMostDocumentBytes) throw Error{"a JSON document may have 64 MB at most"};
}

// Counts steps: a value that is visited, or 64 bytes. A path such as $..*..*..* takes time that no
// other limit bounds.
class Work {
 public:
  // `give_way` gets the steps since its last call. It may take its time, and throw.
  explicit Work(std::function<void(uint64_t steps)> give_way = [](uint64_t) {})
      : give_way_(std::move(give_way)) {}

  // Raises the limit for a document or argument of this size.
  void Allow(size_t bytes) { limit_ += kStepsPerByte * bytes; }
  // One step, and those for so many bytes.
  void Step(size_t bytes = 0) { Add(1 + bytes / kBytesPerStep); }
  void Add(uint64_t steps) {
    steps_ += steps;
    if (steps_ - reported_ >= kStepsPerReport) Report();
  }
  uint64_t steps() const { return steps_; }
  // For what is cached beyond this work: the steps mustn't depend on what has run before.
  bool IsFirstUse(const void* cached) { return used_.insert(cached).second; }

 private:
  static constexpr uint64_t kBytesPerStep = 64;
  static constexpr uint64_t kStepsPerByte = 32;
  static constexpr uint64_t kStepsPerReport = 256;

  [[gnu::noinline]] void Report() {
    if (steps_ > limit_) {
      throw Error{
          "a JSON command may take 5 million steps, and 32 more for each byte of its documents: "
          "use a narrower path"};
    }
    give_way_(steps_ - std::exchange(reported_, steps_));
  }

  const std::function<void(uint64_t steps)> give_way_;
  uint64_t steps_ = 0;
  uint64_t reported_ = 0;
  uint64_t limit_ = 5'000'000;
  std::set<const void*> used_;
};

}  // namespace holdfast::json
