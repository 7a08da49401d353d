#include "base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <spdlog/pattern_formatter.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <mutex>
#include <vector>

#include "base/clock.h"

namespace holdfast {
namespace {

constexpr int64_t kComplainEveryMs = 60'000;

spdlog::level::level_enum ToSpdlog(LogLevel level) {
  switch (level) {
    case LogLevel::kDebug:
      return spdlog::level::trace;
    case LogLevel::kVerbose:
      return spdlog::level::debug;
    case LogLevel::kNotice:
      return spdlog::level::info;
    case LogLevel::kWarning:
      return spdlog::level::warn;
    case LogLevel::kNothing:
      return spdlog::level::off;
  }
  return spdlog::level::info;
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

  void Write(std::string_view kind, LogLevel level, std::string text) {
    const std::lock_guard lock(mutex_);
    std::vector<RepeatedLines::Line> lines;
    repeated_.Take(SystemClock()->MonotonicMs(), kind, {level, std::move(text)}, &lines);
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
    const int fd = ::open(path_.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0666);
    if (fd < 0) return Status::FromErrno("log-file " + path_, errno);
    if (fd_ > STDERR_FILENO) ::close(fd_);
    fd_ = fd;
    return Status::Ok();
  }

  // Whoever moves the file away, as logrotate does, or deletes it wants further lines in a new one.
  bool WasMoved() const {
    struct stat present {};
    struct stat named {};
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
        WriteLine(LogLevel::kWarning, "the log stays in the file that was moved away: " +
                                          std::string(opened.message()));
      }
    }
    for (const RepeatedLines::Line& line : lines) WriteLine(line.level, line.text);
  }

  void WriteLine(LogLevel level, const std::string& text) {
    if (lost_ > 0) {
      const std::string lost = std::to_string(lost_) + " lines of this log were lost: " + why_lost_;
      if (!WriteBytes(LogLevel::kWarning, lost)) {
        ++lost_;
        return;
      }
      lost_ = 0;
    }
    if (WriteBytes(level, text)) return;
    ++lost_;
    why_lost_ = Status::FromErrno("write", errno).message();
  }

  // False, with errno, when the line isn't there as a whole.
  bool WriteBytes(LogLevel level, const std::string& text) {
    bytes_.clear();
    formatter_.format(spdlog::details::log_msg("", ToSpdlog(level), text), bytes_);
    size_t written = 0;
    while (written < bytes_.size()) {
      const ssize_t n = ::write(fd_, bytes_.data() + written, bytes_.size() - written);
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
  spdlog::pattern_formatter formatter_{"%Y-%m-%dT%H:%M:%S.%e%z %P %L %v"};
  spdlog::memory_buf_t bytes_;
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

// Of one line, which may have what clients have sent.
constexpr size_t kMostBytes = 16 * 1024;

// What clients, files and other machines have written may be in a line. It must neither begin a
// line of its own, which looks like the server's, nor command the terminal of whoever reads the
// log.
std::string OneLine(std::string text) {
  const auto is_control = [&text](size_t i) {
    const auto is_second_set = [&text](size_t at) {  // C2 80 to C2 9F in UTF-8
      return at + 1 < text.size() && text[at] == '\xc2' &&
             (static_cast<unsigned char>(text[at + 1]) & 0xe0) == 0x80;
    };
    const auto byte = static_cast<unsigned char>(text[i]);
    return (byte < ' ' && byte != '\t') || byte == 0x7f || is_second_set(i) ||
           (i > 0 && is_second_set(i - 1));
  };
  size_t i = 0;
  while (i < text.size() && !is_control(i)) ++i;
  if (i == text.size()) return text;
  std::string line = text.substr(0, i);
  for (; i < text.size(); ++i) {
    if (text[i] == '\n') {
      line += "\\n";
    } else if (is_control(i)) {
      line += fmt::format("\\x{:02x}", static_cast<unsigned char>(text[i]));
    } else {
      line += text[i];
    }
  }
  return line;
}

}  // namespace

Status OpenLog(LogLevel level, const std::string& file) {
  RETURN_IF_ERROR(TheOutput().Open(file));
  SetLogLevel(level);
  return Status::Ok();
}

Status ReopenLog() { return TheOutput().Reopen(); }

void SetLogLevel(LogLevel level) { least_level.store(level, std::memory_order_relaxed); }

void TickLog() { TheOutput().WriteLeftOut(/*all=*/false); }

void FlushLog() { TheOutput().WriteLeftOut(/*all=*/true); }

namespace log_internal {

bool Enabled(LogLevel level) { return level >= least_level.load(std::memory_order_relaxed); }

void Write(LogLevel level, std::string_view kind, fmt::string_view format, fmt::format_args args) {
  std::string text = fmt::vformat(format, args);
  if (text.size() > kMostBytes) {
    const size_t more = text.size() - kMostBytes;
    text.resize(kMostBytes);
    text += "... (" + std::to_string(more) + " more bytes)";
  }
  text = OneLine(std::move(text));
  const std::string own_kind = kind.empty() ? text : std::string(kind);
  TheOutput().Write(own_kind, level, std::move(text));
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
