// simdjson without its assertions, which are in the innermost loops. They also change the layout of
// its classes, so every source has to include it in this way.
#pragma once

#pragma push_macro("NDEBUG")
#undef NDEBUG
#define NDEBUG
#include <simdjson.h>
#pragma pop_macro("NDEBUG")
