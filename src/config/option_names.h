// Names of options as people write them, in files, variables and flags. CONFIG takes only the names
// of the table. Any thread.
#pragma once

#include <string>
#include <string_view>

#include "config/config.h"

namespace holdfast::engine {

// As FindOption, and "log_level" is log-level.
const Option* FindWrittenOption(std::string_view name);

// What to use instead of a directive that Redis or Valkey has and Holdfast doesn't ("use cores");
// empty when it is none.
std::string_view InsteadOf(std::string_view redis_directive);

// The value that switches such a directive off, where any other asks for a protection that Holdfast
// can't give, and so ends the start. Empty when all values are harmless.
std::string_view OnlyValueOf(std::string_view redis_directive);

// The hint at etcd-port for a usual option of etcd; empty for other names.
std::string HintForEtcds(std::string_view name);

// The option that somebody may have meant by a name that is none; null when nothing is near.
const Option* NearestOption(std::string_view name);

// What to tell who has used a name that is none: "did you mean --maxmemory?", "use cores", or
// nothing. `spell`: how the place of the fault writes an option's name.
std::string HintFor(std::string_view name, std::string (*spell)(std::string_view option_name));

}  // namespace holdfast::engine
