// Reads the ends of a list from its records. Blocks on the disk: never on a core's loop.
#pragma once

#include <string>

#include "base/status.h"
#include "data/objects/list_object.h"
#include "storage/store/store.h"

namespace holdfast::data {

// Makes the empty `list` one of the items of read.middle; those that aren't asked for become its
// own middle. `prefix`: what the keys of their records begin with. Corruption: items are missing.
Status ReadListEnds(storage::StoreIterator* records, const std::string& prefix,
                    const ListRead& read, ListObject* list);

}  // namespace holdfast::data
