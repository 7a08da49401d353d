// The edits of a document's journal (data/objects/journal.h). They are stored: never change what
// one means.
//
//   edit       kind(byte) length location count(varint) text
//   location   the steps from the root to a value; none for the root
//   step       0(byte) index(u32 BE), or a name as a canonical string, with its quotes
//
// A location begins with those of its ancestors. In descending order of their bytes, deeper values
// and later items come first, so that no edit moves the location of the next. Any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "json/text/text.h"

namespace holdfast::json {

// Names a child of a container.
struct Step {
  std::string_view name = {};  // with its quotes; empty: `index` counts
  size_t index = 0;

  void AppendTo(std::string* location) const;
  // Takes the first step of a location. False: there is none.
  [[nodiscard]] bool TakeFrom(std::string_view* location);
  // Moves a new cursor to that child. False: there is none.
  [[nodiscard]] bool Seek(Children* children) const;
};

// The location of a child.
std::string Below(std::string location, const Step& step);
// Of the root: one without a name.
Step LastStep(std::string_view location);

struct Edit {
  enum class Kind : char {
    kSet = 's',     // `text` replaces the child, or becomes a new last member
    kInsert = 'i',  // `count` items, with commas between them, go before the item, or at the end
    kRemove = 'r',  // the child goes, or from it on `count` items at an end of their array
    kAppend = 'a',  // `text` is a string, whose characters extend that string
    // Only inverses have these, which are never stored.
    kPutBefore = 'b',  // `text` is a member with its name, which goes before that member
    kCut = 'c',        // the string loses its last `count` bytes
  };

  Kind kind = Kind::kSet;
  std::string_view location = {};  // the root only with kAppend and kCut
  std::string_view text = {};
  uint64_t count = 1;

  std::string Encode() const;
  // The views point into `bytes`.
  [[nodiscard]] bool Decode(std::string_view bytes);
};

// Applies an edit to canonical text. Its location is `first`, and then `edit.location`.
// `is_single`: see Children. False, with nothing changed, when it doesn't fit.
[[nodiscard]] bool EditText(std::string* text, bool is_single, Step first, Edit edit);

}  // namespace holdfast::json
