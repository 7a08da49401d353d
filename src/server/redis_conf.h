// A redis.conf as the configuration file: "name value" lines, with quotes as in Redis, comments on
// lines of their own, and `include`. Flags are taken as such lines.
//
//   maxmemory 2gb                  taken: the option has the same name
//   user alice on >secret ~* +get  taken: one of `users`
//   appendfsync everysec           taken as config/config_start.h says
//   io-threads 4                   has no effect; one remark names all of these, and what to use
//   replicaof 10.0.0.1 6379        an error: the node would serve other data than it should
//
// Main thread; blocks on the disk.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "base/status.h"
#include "config/config.h"
#include "server/command_line.h"
#include "server/faults.h"

namespace holdfast::server {

// Whether a redis.conf may have a line of this name.
bool IsDirective(std::string_view name);

// Whether the text is a redis.conf, and not YAML. The first line that is clearly either decides.
bool IsRedisConf(std::string_view text);

// Applies the directives of `text`, the content of `file`. Errors begin with "file:line: ".
Status ApplyRedisConf(std::string_view text, const std::string& file, engine::Config* config,
                      Faults* faults);

// Applies flags in their order. Errors begin with "flag --name: ".
Status ApplyFlags(std::span<const GivenFlag> flags, engine::Config* config, Faults* faults);

}  // namespace holdfast::server
