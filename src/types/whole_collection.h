// A collection that a command makes of its result, to put it under a key as one change. While it is
// being made others may run (ExecContext::GiveWay), and see nothing of it.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "data/objects/collection.h"
#include "partition/context.h"

namespace holdfast::commands {

class WholeCollection {
 public:
  // Of so many elements, whose names and values are so long together.
  WholeCollection(engine::ExecContext& ctx, data::ObjectType type, size_t elements, size_t bytes);

  // Of these changes, which put elements and set their times.
  WholeCollection(engine::ExecContext& ctx, data::ObjectType type, data::ElementChanges changes);

  // REQUIRES: there is no such element yet.
  void Put(std::string_view element, std::string_view value);
  // When the element expires. REQUIRES: it was put.
  void SetExpiry(std::string_view element, int64_t at_ms);
  // Gives a missing key the collection. `head`: see data::Collection::Head; that of the elements
  // alone when it isn't given. REQUIRES: this is the last call; the collection may be like that.
  void Store(engine::Key* key, std::string_view head = {});

 private:
  engine::ExecContext& ctx_;
  const data::ObjectType type_;
  const data::CollectionOptions options_;
  std::unique_ptr<data::Collection> collection_;
  data::ElementChanges changes_;  // that make it
};

}  // namespace holdfast::commands
