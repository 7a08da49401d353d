// The headers that the folders from `partition` on share. The Makefile precompiles them.
#pragma once

#include "partition/context.h"
#include "partition/partition.h"
#include "request/row.h"
#include "utils/precompiled/libraries.h"
