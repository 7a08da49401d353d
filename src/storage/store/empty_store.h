// What a group has in place of its damaged store.
#pragma once

#include <memory>

#include "storage/store/store.h"

namespace holdfast::storage {

// It has no records and no files, and refuses writes.
std::unique_ptr<Store> NewEmptyStore();

}  // namespace holdfast::storage
