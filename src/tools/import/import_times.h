// When the keys of an append-only file, and elements of them, expire. While its commands run,
// nothing may expire: a later command may give it another time, or change what is there, and Redis
// writes a DEL where something has really ended. So each time in the file is put off by a thousand
// years, and set right when all commands have run (import_feed.cc).
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace holdfast::server {

// Milliseconds since 1970, put off; what lies many centuries ahead stays as it is, and so does 0.
int64_t PutOff(int64_t at_ms);
// The time that was put off, or 0 when it is another one.
int64_t TimeBefore(int64_t put_off_ms);

// Which times were put off.
struct TimesPutOff {
  bool any = false;
  bool of_fields = false;   // of hashes
  bool of_members = false;  // of sets
};

// Appends the command to `out` with the times in it put off; false, and nothing is appended, when
// it has none. Redis writes all times as points in time.
[[nodiscard]] bool AppendWithTimesPutOff(std::span<const std::string_view> words, std::string* out,
                                         TimesPutOff* put_off);

// A value (rdb/dump_read.h) as RESTORE takes it, with the times of its elements put off. Empty: it
// has none.
std::string PayloadWithTimesPutOff(uint8_t type, uint16_t version, std::string_view bytes,
                                   TimesPutOff* put_off);

}  // namespace holdfast::server
