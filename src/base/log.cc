#include "base/log.h"

#include <absl/strings/str_replace.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utf8proc.h>

#include <atomic>
#include <ctime>
#include <mutex>
#include <vector>

#include "base/clock.h"

namespace holdfast {
namespace {

constexpr int64_t kComplainEveryMs = 60'000;

// By LogLevel.
constexpr std::string_view kLevelNames[] = {"debug", "verbose", "notice", "warning", "nothing"};
constexpr std::string_view kLevelLetters = "TDIWO";

std::atomic<LogFormat> log_format{LogFormat::kLegacy};

// What clients, files and other machines have written may be in a line. It must neither begin a
// line of its own, which looks like the server's, nor command the terminal of whoever reads the
// log. The result is UTF-8: other bytes are escaped, too.
std::string OneLine(std::string_view text) {
  std::string line;
  while (!text.empty()) {
    utf8proc_int32_t point = 0;
    const utf8proc_ssize_t size = utf8proc_iterate(
        reinterpret_cast<const utf8proc_uint8_t*>(text.data()), std::ssize(text), &point);
    const std::string_view bytes = text.substr(0, size < 0 ? 1 : static_cast<size_t>(size));
    text.remove_prefix(bytes.size());
    if (bytes == "\n") {
      line += "\\n";
    } else if (size < 0 || (utf8proc_category(point) == UTF8PROC_CATEGORY_CC && bytes != "\t")) {
      for (const char c : bytes) line += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
    } else {
      line += bytes;
    }
  }
  return line;
}

// A string of JSON. REQUIRES: it comes from OneLine.
std::string QuotedForLog(const std::string& text) {
  // Some readers end a line at the last two.
  return '"' +
         absl::StrReplaceAll(text, {{"\\", "\\\\"},
                                    {"\"", "\\\""},
                                    {"\t", "\\t"},
                                    {"\u2028", "\\u2028"},
                                    {"\u2029", "\\u2029"}}) +
         '"';
}

// "2026-03-01T14:05:09.123+01:00", in the machine's zone.
std::string TimeOfLogLine(int64_t ms) {
  const auto seconds = static_cast<std::time_t>(ms / 1000);
  std::tm local{};
  localtime_r(&seconds, &local);
  char second[32];
  std::strftime(second, sizeof second, "%Y-%m-%dT%H:%M:%S", &local);
  char zone[8];
  std::strftime(zone, sizeof zone, "%z", &local);
  return fmt::format("{}.{:03}{}", second, ms % 1000, std::string(zone).insert(3, ":"));
}

std::string FormatLine(std::string_view time, const RepeatedLines::Line& line) {
  const LogFormat format = log_format.load(std::memory_order_relaxed);
  const auto level = static_cast<size_t>(line.level);
  std::string fields;
  for (const auto& [name, value] : line.audit) {
    fields += format == LogFormat::kJson ? fmt::format("\"{}\":{},", name, QuotedForLog(value))
                                         : fmt::format("{}={} ", name, QuotedForLog(value));
  }
  if (format == LogFormat::kLegacy) {
    return fmt::format("{} {} {} {}{}\n", time, ::getpid(),
                       fields.empty() ? kLevelLetters[level] : 'A', fields, line.text);
  }
  const std::string_view name = fields.empty() ? kLevelNames[level] : "audit";
  const std::string text = QuotedForLog(line.text);
  if (format == LogFormat::kLogfmt) {
    return fmt::format("timestamp={} pid={} level={} {}message={}\n", time, ::getpid(), name,
                       fields, text);
  }
  return fmt::format(R"({{"timestamp":"{}","pid":{},"level":"{}",{}"message":{}}})", time,
                     ::getpid(), name, fields, text) +
         '\n';
}

// Where lines go, and how they look. Any thread.
class Output {
 public:
  Status Open(const std::string& path) {
    const std::lock_guard lock(mutex_);
    if (path.empty()) {
      fd_ = STDOUT_FILENO;
      return Status::Ok();
    }
    path_ = path;
    return OpenFile();
  }

  Status Reopen() {
    const std::lock_guard lock(mutex_);
    return path_.empty() ? Status::Ok() : OpenFile();
  }

  // `kind` empty: it repeats no other line.
  void Write(std::string_view kind, RepeatedLines::Line line) {
    const std::lock_guard lock(mutex_);
    if (kind.empty()) return WriteAll({line});
    std::vector<RepeatedLines::Line> lines;
    repeated_.Take(SystemClock()->MonotonicMs(), kind, std::move(line), &lines);
    WriteAll(lines);
  }

  void WriteLeftOut(bool all) {
    const std::lock_guard lock(mutex_);
    std::vector<RepeatedLines::Line> lines;
    repeated_.TakeDue(SystemClock()->MonotonicMs(), all, &lines);
    WriteAll(lines);
  }

 private:
  // The present file stays when this fails.
  Status OpenFile() {
    const int fd = ::open(path_.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) return Status::FromErrno("log-file " + path_, errno);
    if (fd_ > STDERR_FILENO) ::close(fd_);
    fd_ = fd;
    return Status::Ok();
  }

  // Whoever moves the file away, as logrotate does, or deletes it wants further lines in a new one.
  bool WasMoved() const {
    struct stat present{};
    struct stat named{};
    if (path_.empty() || ::fstat(fd_, &present) != 0) return false;
    if (::stat(path_.c_str(), &named) != 0) return errno == ENOENT;
    return present.st_ino != named.st_ino || present.st_dev != named.st_dev;
  }

  void WriteAll(const std::vector<RepeatedLines::Line>& lines) {
    if (lines.empty()) return;
    if (WasMoved()) {
      const Status opened = OpenFile();
      const int64_t now_ms = SystemClock()->MonotonicMs();
      if (!opened.ok() && now_ms >= complain_at_ms_) {
        complain_at_ms_ = now_ms + kComplainEveryMs;
        WriteLine({LogLevel::kWarning,
                   OneLine("the log stays in the file that was moved away: " + opened.message())});
      }
    }
    for (const RepeatedLines::Line& line : lines) WriteLine(line);
  }

  void WriteLine(const RepeatedLines::Line& line) {
    if (lost_ > 0) {
      const std::string lost = std::to_string(lost_) + " lines of this log were lost: " + why_lost_;
      if (!WriteBytes({LogLevel::kWarning, lost})) {
        ++lost_;
        return;
      }
      lost_ = 0;
    }
    if (WriteBytes(line)) return;
    ++lost_;
    why_lost_ = Status::FromErrno("write", errno).message();
  }

  // False, with errno, when the line isn't there as a whole.
  bool WriteBytes(const RepeatedLines::Line& line) {
    const std::string bytes = FormatLine(TimeOfLogLine(SystemClock()->WallMs()), line);
    size_t written = 0;
    while (written < bytes.size()) {
      const ssize_t n = ::write(fd_, bytes.data() + written, bytes.size() - written);
      if (n >= 0) {
        written += static_cast<size_t>(n);
      } else if (errno != EINTR) {
        return false;
      }
    }
    return true;
  }

  std::mutex mutex_;
  std::string path_;  // empty: a standard stream
  int fd_ = STDERR_FILENO;
  RepeatedLines repeated_;
  uint64_t lost_ = 0;  // lines that could not be written
  std::string why_lost_;
  int64_t complain_at_ms_ = 0;
};

// Never destroyed: threads may log until the very end of the process.
Output& TheOutput() {
  static auto* output = new Output;
  return *output;
}

std::atomic<LogLevel> least_level{LogLevel::kNotice};
std::atomic<bool> logs_audit{false};

// Of one line, which may have what clients have sent.
constexpr size_t kMostBytes = 16 * 1024;

std::string CutToOneLine(std::string text) {
  if (text.size() > kMostBytes) {
    const size_t more = text.size() - kMostBytes;
    text.resize(kMostBytes);
    text += "... (" + std::to_string(more) + " more bytes)";
  }
  return OneLine(text);
}

}  // namespace

Status OpenLog(LogLevel level, const std::string& file) {
  RETURN_IF_ERROR(TheOutput().Open(file));
  SetLogLevel(level);
  logs_audit = level != LogLevel::kNothing;
  return Status::Ok();
}

Status ReopenLog() { return TheOutput().Reopen(); }

void SetLogLevel(LogLevel level) { least_level.store(level, std::memory_order_relaxed); }

void SetLogFormat(LogFormat format) { log_format.store(format, std::memory_order_relaxed); }

void LogAudit(std::string_view kind, LogFields fields, std::string text) {
  if (!logs_audit) return;
  for (auto& [name, value] : fields) value = CutToOneLine(std::move(value));
  // No other kind has a line break, so no other line can take the place of this one.
  TheOutput().Write(kind.empty() ? std::string() : '\n' + std::string(kind),
                    {LogLevel::kNotice, CutToOneLine(std::move(text)), std::move(fields)});
}

void TickLog() { TheOutput().WriteLeftOut(/*all=*/false); }

void FlushLog() { TheOutput().WriteLeftOut(/*all=*/true); }

namespace log_internal {

bool Enabled(LogLevel level) { return level >= least_level.load(std::memory_order_relaxed); }

void Write(LogLevel level, std::string_view kind, fmt::string_view format, fmt::format_args args) {
  std::string text = CutToOneLine(fmt::vformat(format, args));
  const std::string own_kind = kind.empty() ? text : std::string(kind);
  TheOutput().Write(own_kind, {level, std::move(text)});
}

}  // namespace log_internal

namespace {

std::mutex fatal_mutex;
std::function<void()> fatal_hook;  // guarded by fatal_mutex

}  // namespace

void BeforeFatalExit(std::function<void()> hook) {
  const std::lock_guard lock(fatal_mutex);
  fatal_hook = std::move(hook);
}

void Fatal(std::string_view why) {
  LogWarning("{}", why);
  const std::lock_guard lock(fatal_mutex);
  if (fatal_hook) fatal_hook();
  FlushLog();
  _exit(1);
}

}  // namespace holdfast
