// The headers that the folders from `engine` on share. The Makefile precompiles them.
#pragma once

#include "engine/core.h"
#include "engine/engine.h"
#include "partition/context.h"
#include "partition/partition.h"
#include "request/row.h"
#include "utils/precompiled/libraries.h"
