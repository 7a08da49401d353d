// Search indexes and their commands. README.md is the tour.
#pragma once

#include "request/module.h"

namespace holdfast::search {

engine::Module MakeModule();

}  // namespace holdfast::search
