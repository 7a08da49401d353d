#include "base/clock.h"

#include <absl/time/time.h>

#include <ctime>

namespace holdfast {
namespace {

int64_t Read(clockid_t id) {
  timespec ts;
  clock_gettime(id, &ts);
  return static_cast<int64_t>(ts.tv_sec) * 1'000'000'000 + ts.tv_nsec;
}

class RealClock final : public Clock {
 public:
  int64_t WallMs() const override { return Read(CLOCK_REALTIME) / 1'000'000; }
  int64_t WallUs() const override { return Read(CLOCK_REALTIME) / 1000; }
  int64_t MonotonicNs() const override { return Read(CLOCK_MONOTONIC); }
};

constinit RealClock real_clock;

}  // namespace

Clock* SystemClock() { return &real_clock; }

std::string UtcTime(int64_t ms) {
  const auto seconds = static_cast<std::time_t>(ms / 1000);
  std::tm utc{};
  gmtime_r(&seconds, &utc);
  char text[32];
  std::strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S", &utc);
  return text;
}

bool ParseTime(std::string_view text, int64_t* ms) {
  // Abseil also takes "infinite-future", and a year of two digits as one of the first century.
  constexpr absl::Time kEnd = absl::FromUnixSeconds(253'402'300'800);  // of the year 9999
  for (const char* const format : {"%Y-%m-%d %H:%M:%E*S", "%Y-%m-%d %H:%M:%E*S %Ez",
                                   "%Y-%m-%dT%H:%M:%E*S", "%Y-%m-%dT%H:%M:%E*S %Ez"}) {
    absl::Time time;
    if (!absl::ParseTime(format, std::string(text), &time, nullptr)) continue;
    if (time < absl::UnixEpoch() || time >= kEnd) return false;
    *ms = absl::ToUnixMillis(time) + (text.contains('.') ? 0 : 999);
    return true;
  }
  return false;
}

}  // namespace holdfast
