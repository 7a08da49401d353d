// Reads the ends of a list from its records. Blocks on the disk: never on a core's loop.
#pragma once

#include "base/status.h"
#include "data/objects/list_object.h"
#include "data/store/element_walk.h"

namespace holdfast::data {

// Makes the empty `list` one of the items of read.middle; those that aren't asked for become its
// own middle. Corruption: items are missing.
Status ReadListEnds(ElementWalk* stored, const ListRead& read, ListObject* list);

}  // namespace holdfast::data
