// What is wrong with the configuration, and what else is to be said of it. Main thread.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "config/config.h"

namespace holdfast::server {

// A start ends with the first fault; --check-config goes on to find the others.
class Faults {
 public:
  explicit Faults(bool find_all) : find_all_(find_all) {}

  // Keeps a failure, and returns OK when the others are to be found as well; else the status.
  Status Note(const Status& status) {
    if (status.ok() || !find_all_) return status;
    lines_ += (lines_.empty() ? "" : "\n") + status.message();
    return Status::Ok();
  }
  // All faults that were kept, one a line; OK when there are none.
  Status All() const { return lines_.empty() ? Status::Ok() : Status::InvalidArgument(lines_); }
  // Something that doesn't end the start, but that people should know.
  void Remark(std::string remark) { remarks_.push_back(std::move(remark)); }
  std::vector<std::string> TakeRemarks() { return std::move(remarks_); }
  // The names of options and of Redis's directives that were given, in any place.
  void NoteGiven(std::string_view name, std::string_view value) {
    given_[std::string(name)] = value;
  }
  bool WasGiven(std::string_view name) const { return given_.contains(name); }
  // The value that counts; nullopt: there is none.
  std::optional<std::string> Given(std::string_view name) const {
    const auto it = given_.find(name);
    return it == given_.end() ? std::nullopt : std::optional(it->second);
  }

 private:
  const bool find_all_;
  std::string lines_;
  std::vector<std::string> remarks_;
  std::map<std::string, std::string, std::less<>> given_;
};

// Sets an option to what a person has written at `where` (a file and its line, a flag or a
// variable). The error doesn't show secrets; a remark says when the value isn't taken as it is.
Status ApplyOption(engine::Config* config, const std::string& where, const engine::Option& option,
                   std::string_view value, Faults* faults);

}  // namespace holdfast::server
