#include "data/store/list_items.h"

namespace holdfast::data {
namespace {

// Takes at least so many items and bytes from an end of `rest`, whose bound is then the position of
// its next item. It begins at the bound, since beyond that may lie millions of deleted items.
Status TakeListEnd(ElementWalk* stored, bool backwards, uint64_t items, size_t bytes,
                   ListMiddle* rest, ListObject* list) {
  if (items == 0 || rest->count == 0) return Status::Ok();
  int64_t* const bound = backwards ? &rest->last : &rest->first;
  const std::string begin = ListObject::EncodePosition(*bound);
  backwards ? stored->SeekBackwards(begin) : stored->Seek(begin);
  for (; stored->Valid(); stored->Next()) {
    const std::string_view element = stored->name();
    int64_t position;
    if (!ListObject::DecodePosition(element, &position) || !rest->Has(position)) break;
    *bound = position;
    if (list->size() >= items && list->MemoryBytes() >= bytes) return Status::Ok();
    list->Put(element, stored->value(), {});
    if (--rest->count == 0) return Status::Ok();
  }
  RETURN_IF_ERROR(stored->status());
  return Status::Corruption("a list's items are not those that it had");
}

}  // namespace

Status ReadListEnds(ElementWalk* stored, const ListRead& read, ListObject* list) {
  ListMiddle rest = read.middle;
  ListObject back;
  RETURN_IF_ERROR(
      TakeListEnd(stored, /*backwards=*/false, read.front, read.least_bytes, &rest, list));
  RETURN_IF_ERROR(
      TakeListEnd(stored, /*backwards=*/true, read.back, read.least_bytes, &rest, &back));
  if (rest.count > 0) {
    const uint64_t item_bytes = read.middle.bytes > 0 ? read.middle.bytes / read.middle.count
                                                      : (list->MemoryBytes() + back.MemoryBytes()) /
                                                            (read.middle.count - rest.count);
    rest.bytes = rest.count * item_bytes;
    list->MakeRuns().SetMiddle(rest, list->size());
  }
  back.ForEach(
      [list](std::string_view element, std::string_view value) { list->Put(element, value, {}); });
  return Status::Ok();
}

}  // namespace holdfast::data
