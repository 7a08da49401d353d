#include "server/faults.h"

#include "base/text_file.h"
#include "config/config_start.h"

namespace holdfast::server {

Status ApplyOption(engine::Config* config, const std::string& where, const engine::Option& option,
                   std::string_view value, Faults* faults) {
  faults->NoteGiven(option.name, value);
  // Clients that send the password in UTF-8 would be locked out.
  if (option.name == "requirepass" && !IsUtf8(value)) {
    return Status::InvalidArgument(
        where +
        ": 'requirepass' isn't UTF-8, so clients that send it as text couldn't log in. Write it in "
        "UTF-8: save a file in that encoding. For clients that send exactly these bytes, give "
        "their SHA-256 in place of requirepass: user default on #<hash> ~* &* +@all");
  }
  std::string note;
  const Status status = engine::TakeOption(config, option, value, &note);
  if (!note.empty()) faults->Remark(where + ": " + note);
  if (status.ok() && !IsUtf8(value)) {
    faults->Remark(where +
                   ": the value isn't UTF-8, and taken byte by byte. Save the file in UTF-8");
  }
  if (status.ok()) return status;
  std::string what = where + ": '" + std::string(option.name) + "': ";
  // A password that is wrongly quoted must not end up in a log.
  if ((option.flags & engine::kSecret) == 0) what += "'" + std::string(value) + "': ";
  return Status::InvalidArgument(what + status.message());
}

}  // namespace holdfast::server
