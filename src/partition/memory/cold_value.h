// Names a key whose value is in the store only (data/keyspace.h), to have the value loaded.
#pragma once

#include <cstdint>
#include <string>

#include "data/objects/list_middle.h"

namespace holdfast::engine {

struct ColdValue {
  std::string record_key;           // of its meta record
  uint64_t created = 0;             // the key's generation
  uint64_t revision = 0;            // of its last change
  uint64_t ends = data::kAllItems;  // of a list: the items that are needed at each end
  data::ListRead list = {};         // those that memory lacks
  bool by_follower = false;         // see ColdValues::WantWhileFollowing
};

}  // namespace holdfast::engine
