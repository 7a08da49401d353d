// The elements of a collection as data::ElementChanges, from which another node makes a copy.
//
// A *partial copy* has the elements of a KeyPart, and at least one more, so that no command finds
// it empty. Commands see it as a shorter collection, and the workspace adds the number of absent
// elements to the sizes in their replies and effects.
#pragma once

#include <cstddef>
#include <optional>
#include <string>

#include "data/objects/collection.h"
#include "request/key_part.h"

namespace holdfast::engine {

std::string CopyElements(const data::Collection& collection);

// Whether a partial copy of the object is possible, and worth a script's second run.
// REQUIRES: its value is in memory.
bool HasPartialCopies(const data::Object& object);
// Nullopt: the copy has more than `most_bytes`. REQUIRES: HasPartialCopies, and the part's elements
// are sorted.
std::optional<std::string> CopyPart(const data::Object& object, const KeyPart& part,
                                    size_t most_bytes);

}  // namespace holdfast::engine
