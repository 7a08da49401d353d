#include "base/clock.h"

#include <charconv>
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

namespace {

// Takes a zone off the end of the text. `*ms`: how far its clocks are ahead of UTC.
bool TakeZone(std::string_view* text, int64_t* ms) {
  *ms = 0;
  if (text->ends_with('Z')) {
    text->remove_suffix(1);
    return true;
  }
  // Behind the date, which has dashes of its own.
  const size_t at = text->find_first_of("+-", std::string_view("2026-12-20").size());
  if (at == std::string_view::npos) return true;
  std::string zone(text->substr(at + 1));
  if (zone.size() == 5 && zone[2] == ':') zone.erase(2, 1);
  unsigned number = 0;
  const char* const end = zone.data() + zone.size();
  if (zone.size() != 4 || std::from_chars(zone.data(), end, number).ptr != end) return false;
  const int64_t minutes = number / 100 * 60 + number % 100;
  if (number % 100 >= 60 || minutes > 14 * 60) return false;
  *ms = minutes * ((*text)[at] == '+' ? 60'000 : -60'000);
  *text = text->substr(0, at);
  if (text->ends_with(' ')) text->remove_suffix(1);
  return true;
}

}  // namespace

bool ParseTime(std::string_view text, int64_t* ms) {
  constexpr size_t kToSecond = 19;
  int64_t ahead_ms;
  if (text.size() < kToSecond || !TakeZone(&text, &ahead_ms)) return false;
  std::string second(text.substr(0, kToSecond));
  if (second.size() == kToSecond && second[10] == 'T') second[10] = ' ';
  std::tm utc{};
  const char* const end = strptime(second.c_str(), "%Y-%m-%d %H:%M:%S", &utc);
  if (end == nullptr || *end != '\0' || second.size() != kToSecond) return false;
  int64_t rest = 999;
  const std::string_view fraction = text.substr(kToSecond);
  if (!fraction.empty()) {
    const char* const behind = fraction.data() + fraction.size();
    if (fraction.size() != 4 || fraction[0] != '.') return false;
    if (std::from_chars(fraction.data() + 1, behind, rest).ptr != behind) return false;
  }
  *ms = static_cast<int64_t>(timegm(&utc)) * 1000 + rest - ahead_ms;
  return true;
}

}  // namespace holdfast
