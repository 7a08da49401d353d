// Definitions of search indexes as requests, for another server or from one. Any thread.
#pragma once

#include <string>
#include <vector>

#include "data/index/definition.h"
#include "resp/reply_parser.h"

namespace holdfast::redis {

// The requests that turn a database's definitions `from` into `to`.
std::vector<std::vector<std::string>> IndexRequests(const data::IndexDefinitions& from,
                                                    const data::IndexDefinitions& to);

// The definition that FT.INFO has shown in RESP2; Redis's files have it in no documented form. What
// Holdfast lacks stays in it, so that FT.CREATE refuses it by name. Redis shows no aliases.
// Valkey Search's form of the reply is read, too.
data::IndexDefinition DefinitionFromInfo(std::string name, const resp::Reply& info);

}  // namespace holdfast::redis
