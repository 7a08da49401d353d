#include "server/import/import_report.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "base/clock.h"
#include "base/log.h"
#include "config/redact.h"
#include "data/store/record.h"

namespace holdfast::server {

void ImportReport::LeftOut(const std::string& why, std::string_view example) {
  constexpr size_t kLongestExample = 80;
  Reason& reason = left_out_[why];
  if (++reason.count == 1 && !example.empty()) {
    engine::AppendQuoted(example.substr(0, kLongestExample), &reason.example);
  }
}

uint64_t ImportReport::taken() const {
  uint64_t sum = 0;
  for (const auto& [type, count] : taken_) sum += count;
  return sum;
}

std::string ImportReport::Text() const {
  std::string text = "imported " + std::to_string(taken()) + (taken() == 1 ? " key" : " keys");
  std::string_view separator = ": ";
  for (const auto& [type, count] : taken_) {
    text.append(separator).append(std::to_string(count)).append(" ").append(type);
    separator = ", ";
  }
  if (commands_ > 0) text += "; ran " + std::to_string(commands_) + " commands";
  text += '\n';
  if (expired_ > 0) text += "left out " + std::to_string(expired_) + ": keys that have expired\n";
  return text + LeftOutText();
}

std::string ImportReport::LeftOutText() const {
  std::string text;
  for (const auto& [why, reason] : left_out_) {
    text += "left out " + std::to_string(reason.count) + ": " + why;
    if (!reason.example.empty()) text += ", such as " + reason.example;
    text += '\n';
  }
  return text;
}

std::string MissingDatabases(uint32_t databases) {
  return fmt::format(
      "databases above {}, which this Holdfast doesn't have (its option databases allows up to {})",
      databases - 1, data::kLogicalDatabases);
}

bool IsWanted(const data::RdbReader& part, int64_t now_ms, uint32_t databases,
              ImportReport* report) {
  if (part.expire_at_ms() != 0 && part.expire_at_ms() <= now_ms) {
    report->Expired();
    return false;
  }
  if (part.database() < databases) return true;
  report->LeftOut("keys of " + MissingDatabases(databases), part.key());
  return false;
}

void NoteIndexesLeftOut(const data::DatabaseMap& map, uint32_t databases, ImportReport* report) {
  for (uint32_t db = databases; db < data::kLogicalDatabases; ++db) {
    for (const data::IndexDefinition& index : map.indexes[db])
      report->LeftOut("indexes of " + MissingDatabases(databases), index.name);
  }
}

ImportProgress::ImportProgress()
    : is_terminal_(isatty(STDERR_FILENO) == 1), said_ms_(SystemClock()->MonotonicMs()) {}

void ImportProgress::At(uint64_t position, uint64_t size, uint64_t keys) {
  const int64_t now_ms = SystemClock()->MonotonicMs();
  if (now_ms - said_ms_ < (is_terminal_ ? 1000 : 10'000)) return;
  said_ms_ = now_ms;
  const uint64_t percent = size == 0 ? 0 : std::min(position, size) * 100 / size;
  std::string bar;
  if (is_terminal_) {
    bar = "\r[" + std::string(percent / 4, '#') + std::string(25 - percent / 4, ' ') + "] ";
  }
  std::fprintf(stderr, "%s%3llu %%, %llu keys%s", bar.c_str(),
               static_cast<unsigned long long>(percent), static_cast<unsigned long long>(keys),
               is_terminal_ ? "" : "\n");
  wrote_ = true;
}

void ImportProgress::End() const {
  if (is_terminal_ && wrote_) std::fputs("\n", stderr);
}

}  // namespace holdfast::server
