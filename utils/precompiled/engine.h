// The headers that the folders from `engine` on share. The Makefile precompiles them.
#pragma once

#include "engine/core.h"
#include "engine/engine.h"
#include "utils/precompiled/partition.h"
