// The process's limit of open files. Clients mustn't use up the descriptors that log and stores
// need, because the process ends when these get none. So only as many clients are accepted as fit
// beside everything else.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/status.h"

namespace holdfast::engine {

struct Config;

// The limit, as far as the system allows it without privileges: the first call raises it. Any
// thread.
int64_t DescriptorLimit();

// How many tables all stores together may keep open (storage/store/table_files.h). Any thread.
size_t TableDescriptors();
// How many groups may have a store: those of a new directory, and what splits may add.
size_t MostStores(const Config& config);

// How many connections the HTTP port may have, each of which takes three descriptors. Any thread.
size_t HttpConnections();

// How many clients fit: maxclients, or fewer, or none (0 or negative). REQUIRES: `config` has the
// number of partitions that there are. Any thread.
int64_t ClientsThatFit(const Config& config);

// Lowers maxclients to what fits, and says so in the log; kInvalidArgument when none does.
Status MakeRoomForClients(Config* config);

}  // namespace holdfast::engine
