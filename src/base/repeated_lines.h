// Keeps a log readable when one thing happens over and over: of lines of a kind, one a second is
// written, with the number of those that were left out. The caller sees to it that one thread at a
// time uses it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace holdfast {

enum class LogLevel { kDebug, kVerbose, kNotice, kWarning, kNothing };

// Names, which are literals, and their values.
using LogFields = std::vector<std::pair<std::string_view, std::string>>;

class RepeatedLines {
 public:
  struct Line {
    LogLevel level = LogLevel::kNotice;
    std::string text;
    LogFields audit = {};  // empty: it is no line of the audit log
  };

  // A line came; what is to be written now is added to `out`. `kind`: lines of the same kind repeat
  // each other, whatever their texts say. `now_ms`: monotonic.
  void Take(int64_t now_ms, std::string_view kind, Line line, std::vector<Line>* out);
  // Adds the lines that were left out and whose second is over, each kind's last one with their
  // number. `all`: also those whose second isn't.
  void TakeDue(int64_t now_ms, bool all, std::vector<Line>* out);

 private:
  static constexpr int64_t kOnceInMs = 1000;
  // With more kinds in one second lines are written as they come.
  static constexpr size_t kMostKinds = 256;

  struct Recent {
    int64_t written_ms = 0;
    uint64_t left_out = 0;  // since then
    Line last;              // of those
  };
  std::map<std::string, Recent, std::less<>> recent_;  // by kind; written within the last second
};

}  // namespace holdfast
