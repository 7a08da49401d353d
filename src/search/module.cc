#include "search/module.h"

#include "search/commands/rows.h"
#include "search/index/index.h"

namespace holdfast::search {

engine::Module MakeModule() {
  return {.name = "search",
          .group = "search",
          .heading = "Indexes and search",
          .type = nullptr,
          .rows = {DefinitionRows(), InfoRows(), SearchRows(), AggregationRows()},
          .make_index = Index::Make};
}

}  // namespace holdfast::search
