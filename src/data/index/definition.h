// What is stored of a search index (search/README.md). Definitions are a part of the map of
// databases (data/store/record.h), and change with it in all partitions at once.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

namespace holdfast::data {

struct IndexDefinition {
  std::string name;
  // The arguments of FT.CREATE after the name, followed by the fields that FT.ALTER has added.
  std::vector<std::string> words;
  std::vector<std::string> aliases;
  uint64_t id = 0;  // the revision of its creation, which tells it from others of its name
  // Of the sketches of vectors (search/index/sketches.h), by the position of their field. A field
  // beyond the end has none, like one with an empty string. Stored apart from the other members.
  std::vector<std::string> centres = {};

  std::string_view CentreOf(size_t field) const {
    return field < centres.size() ? centres[field] : std::string_view();
  }
  static auto Fields(auto& self) { return std::tie(self.name, self.words, self.aliases, self.id); }
  bool operator==(const IndexDefinition&) const = default;
};
// Those of one database, in the order of their creation.
using IndexDefinitions = std::vector<IndexDefinition>;

}  // namespace holdfast::data
