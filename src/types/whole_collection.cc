#include "types/whole_collection.h"

#include <string>
#include <utility>

#include "partition/partition.h"

namespace holdfast::commands {

WholeCollection::WholeCollection(engine::ExecContext& ctx, data::ObjectType type, size_t elements,
                                 size_t bytes)
    : ctx_(ctx),
      type_(type),
      options_(ctx.partition().keyspace().collection_options()),
      collection_(data::NewCollection(type, options_)) {
  changes_.Reserve(elements, bytes);
}

WholeCollection::WholeCollection(engine::ExecContext& ctx, data::ObjectType type,
                                 data::ElementChanges changes)
    : WholeCollection(ctx, type, 0, 0) {
  changes_ = std::move(changes);
  const Status status =
      data::ForEachChange(changes_.bytes(), [this](const data::ElementChange& change) {
        ctx_.GiveWay();
        if (change.expire_at_ms.has_value()) {
          collection_->SetExpiry(change.element, *change.expire_at_ms, options_);
        } else {
          collection_->Put(change.element, change.value, options_);
        }
        return Status::Ok();
      });
  CHECK(status.ok());
}

void WholeCollection::Put(std::string_view element, std::string_view value) {
  ctx_.GiveWay();
  collection_->Put(element, value, options_);
  changes_.Put(element, value);
  ctx_.CheckChanges(changes_);
}

void WholeCollection::SetExpiry(std::string_view element, int64_t at_ms) {
  collection_->SetExpiry(element, at_ms, options_);
  changes_.SetExpiry(element, at_ms);
}

void WholeCollection::Store(engine::Key* key, std::string_view head) {
  const std::string own = head.empty() ? collection_->Head() : std::string(head);
  ctx_.Change(key, type_, changes_, own, std::move(collection_));
}

}  // namespace holdfast::commands
