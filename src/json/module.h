// JSON documents and the commands JSON.*; README.md is the tour.
#pragma once

#include "request/module.h"

namespace holdfast::json {

engine::Module MakeModule();

}  // namespace holdfast::json
