// Bloom filters and the commands BF.*; docs/bloom.md is the manual. filter.h has the value,
// filter_type.cc its forms for Redis, and commands.cc the handlers.
#pragma once

#include "request/module.h"

namespace holdfast::bloom {

engine::Module MakeModule();

}  // namespace holdfast::bloom
