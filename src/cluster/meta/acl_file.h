// The file of ACL LOAD and SAVE. These functions block: never call them on a loop's thread.
#pragma once

#include <string>
#include <string_view>

#include "base/status.h"

namespace holdfast::cluster {

// The file as PlainText gives it. InvalidArgument if that refuses it, or if it has over 64 MiB.
Result<std::string> ReadAclText(const std::string& path);
// Puts a new file, durably, in the place of the present one; only its owner may read it. On failure
// the present one is as it was.
Status ReplaceAclText(const std::string& path, std::string_view text);

}  // namespace holdfast::cluster
