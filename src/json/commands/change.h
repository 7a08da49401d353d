// What a command does to one document. Its edits are collected and checked first, and become one
// effect at the end, so that a command that fails has nothing to undo. Functions throw Error.
#pragma once

#include <absl/container/inlined_vector.h>
#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "json/commands/call.h"

namespace holdfast::json {

// The matches in the order in which they have to be edited (document/edit.h), each value once.
// kOutermost leaves out those inside another one.
enum class Nested : uint8_t { kAll, kOutermost };
using Targets = absl::InlinedVector<const Match*, 1>;
Targets InEditOrder(const Matches& matches, Nested nested, Work* work);

class Change {
 public:
  Change(Call* call, std::string_view key);

  bool exists() const { return bytes_ > 0; }
  // Sees the edits so far, and invalidates earlier matches. It is an error if the key is missing.
  Matches Locate(std::span<const Segment> segments);

  // ---- Edits. Texts are canonical, and the caller checks their nesting.

  void SetRoot(std::string text);
  void Set(const Match& match, std::string_view text);
  // REQUIRES: the object has no such member.
  void AddMember(const Match& object, std::string_view name, std::string_view text);
  // `items`: `count` values with commas between them.
  void Insert(const Match& array, size_t index, std::string_view items, size_t count);
  void Append(const Match& string, std::string_view quoted);
  // REQUIRES: it isn't the root.
  void Remove(const Match& match);
  // REQUIRES: it is one item, or they are at an end of the array and leave some.
  void RemoveItems(const Match& array, size_t index, size_t count);

  // ---- The end. Only Prepare may throw, so several documents are all prepared first.

  void Prepare();
  // The event has the command's name unless one is given.
  void Commit(std::string_view event = {});
  void DeleteKey();

 private:
  void Add(const Edit& edit, size_t added, size_t removed);

  Call& call_;
  engine::Key key_;
  const Document* const document_;
  data::JournalChange journal_;
  // The document's size with the edits so far, but for some commas; 0: there is none.
  int64_t bytes_;
  bool was_too_large_ = false;  // between two edits
  std::optional<data::JournalChange::Elements> prepared_;
};

// The matches of a write on values of one kind, each edited once by `edit`. Returns those that the
// reply is about: all, or of an older path the last one of that kind.
Matches EditEach(Call& call, Change* change, const Path& path, Kind kind,
                 absl::FunctionRef<void(Change&, const Match&)> edit);

// A whole command of that form on args[1]. `write` replies for a value as it was before its edit.
void ChangeEach(Call& call, const Path& path, Kind kind,
                absl::FunctionRef<void(Change&, const Match&)> edit,
                absl::FunctionRef<void(Value)> write);

}  // namespace holdfast::json
