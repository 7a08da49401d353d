#include "config/option_text.h"

#include <doctest/doctest.h>

#include <fstream>
#include <sstream>

namespace holdfast::engine {

TEST_CASE("conf/holdfast.yaml is the table written out") {
  std::ifstream in("conf/holdfast.yaml");
  REQUIRE_MESSAGE(in.good(), "run from the top folder of the repository");
  std::stringstream content;
  content << in.rdbuf();
  CHECK_MESSAGE(content.str() == DocumentedFile(Config()), "run `make docs`");
}

TEST_CASE("--help and the file have every option of the table that isn't only Redis's") {
  const std::string help = HelpText();
  const std::string file = DocumentedFile(Config());
  for (const Option& option : Options()) {
    CAPTURE(option.name);
    const bool listed = (option.flags & kRedisOnly) == 0;
    const std::string name(option.name);
    CHECK((help.find("\n  --" + name + " ") != std::string::npos) == listed);
    CHECK((file.find("\n" + name + ": ") != std::string::npos) == listed);
  }
  CHECK(VariableName("client-query-buffer-limit") == "HOLDFAST_CLIENT_QUERY_BUFFER_LIMIT");
}

}  // namespace holdfast::engine
