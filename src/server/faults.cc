#include "server/faults.h"

#include "base/text_file.h"
#include "config/config_start.h"

namespace holdfast::server {

Status ApplyOption(engine::Config* config, const std::string& where, const engine::Option& option,
                   std::string_view value, Faults* faults) {
  faults->NoteGiven(option.name, value);
  std::string note;
  const Status status = engine::TakeOption(config, option, value, &note);
  if (!note.empty()) faults->Remark(where + ": " + note);
  if (status.ok() && !IsUtf8(value)) {
    faults->Remark(where + ": the value isn't UTF-8, and taken byte by byte" +
                   (option.name == "requirepass" ? "; as a password the text counts as well" : "") +
                   ". Save the file in UTF-8");
  }
  if (status.ok()) return status;
  std::string what = where + ": '" + std::string(option.name) + "': ";
  // A password that is wrongly quoted must not end up in a log.
  if ((option.flags & engine::kSecret) == 0) what += "'" + std::string(value) + "': ";
  return Status::InvalidArgument(what + status.message());
}

}  // namespace holdfast::server
