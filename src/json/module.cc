#include "json/module.h"

#include "json/commands/rows.h"
#include "json/document/document_type.h"

namespace holdfast::json {

engine::Module MakeModule() {
  return {.name = "ReJSON",
          .group = "json",
          .heading = "JSON documents",
          .type = &kDocumentType,
          .rows = {ReadRows(), WriteRows(), ScalarRows(), ArrayRows()}};
}

}  // namespace holdfast::json
