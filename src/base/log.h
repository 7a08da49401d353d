// The server's own log: one line an event, to standard output or a file. Any thread.
//
//   2026-03-01T14:05:09.123+01:00 4711 W no room on the disk of /data: …
//
// is the time with its offset from UTC, the process, the level and the text; the other formats give
// these names. A line that repeats is written once a second, with the number of times. A file that
// was moved away or deleted is opened anew by the next line.
#pragma once

#include <fmt/format.h>

#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "base/repeated_lines.h"
#include "base/status.h"

namespace holdfast {

enum class LogFormat { kLegacy, kLogfmt, kJson };

// Opens the log. `file` empty: standard output. The file is appended to.
Status OpenLog(LogLevel level, const std::string& file);
void SetLogLevel(LogLevel level);
void SetLogFormat(LogFormat format);
// Opens the file anew, by its name. It stays as it is when that fails, and with standard output.
Status ReopenLog();
// Writes repeated lines whose second is over; to be called every second or so. Any line does it,
// too.
void TickLog();
// Writes all repeated lines; call before the process ends.
void FlushLog();

namespace log_internal {
bool Enabled(LogLevel level);
// `kind` empty: the text itself.
void Write(LogLevel level, std::string_view kind, fmt::string_view format, fmt::format_args args);
}  // namespace log_internal

// LogNotice("partition {} loaded {} keys", id, n): the arguments are formatted by fmt, and only
// when the level is enabled.
template <typename... Args>
void Log(LogLevel level, fmt::format_string<Args...> format, Args&&... args) {
  if (log_internal::Enabled(level)) {
    log_internal::Write(level, {}, format, fmt::make_format_args(args...));
  }
}
// The same for lines that repeat each other whatever they name, because anybody in the network can
// cause them. `kind`: what they have in common.
template <typename... Args>
void LogAlike(LogLevel level, std::string_view kind, fmt::format_string<Args...> format,
              Args&&... args) {
  if (log_internal::Enabled(level)) {
    log_internal::Write(level, kind, format, fmt::make_format_args(args...));
  }
}
template <typename... Args>
void LogDebug(fmt::format_string<Args...> format, Args&&... args) {
  Log(LogLevel::kDebug, format, std::forward<Args>(args)...);
}
template <typename... Args>
void LogVerbose(fmt::format_string<Args...> format, Args&&... args) {
  Log(LogLevel::kVerbose, format, std::forward<Args>(args)...);
}
template <typename... Args>
void LogNotice(fmt::format_string<Args...> format, Args&&... args) {
  Log(LogLevel::kNotice, format, std::forward<Args>(args)...);
}
template <typename... Args>
void LogWarning(fmt::format_string<Args...> format, Args&&... args) {
  Log(LogLevel::kWarning, format, std::forward<Args>(args)...);
}

// Writes a line of the audit log. These have a level of their own, which no text of a client or
// script can imitate. SetLogLevel doesn't stop them; only a log that was opened with kNothing has
// none. `kind`: as for LogAlike; empty: the line is written however often it comes.
void LogAudit(std::string_view kind, LogFields fields, std::string text);

// Logs `why` as a warning, flushes and ends the process with exit code 1, without running
// destructors: for failures after which going on could lose data (docs/pitfalls.md P40, P52).
[[noreturn]] void Fatal(std::string_view why);
// Has Fatal call `hook` after logging, on one thread at a time. Null: nothing.
void BeforeFatalExit(std::function<void()> hook);

}  // namespace holdfast
