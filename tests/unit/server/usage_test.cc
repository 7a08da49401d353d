#include "server/usage.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <sstream>
#include <string>

#include "config/config.h"
#include "tests/unit/server/has.h"

namespace holdfast::server {
namespace {

TEST_CASE("--help fits one screen, and names every tool") {
  const std::string screen = Help("").value();
  CHECK(std::ranges::count(screen, '\n') <= 60);
  std::istringstream lines(screen);
  for (std::string line; std::getline(lines, line);) CHECK_MESSAGE(line.size() <= 80, line);
  for (const Form& form : Forms()) {
    CAPTURE(form.syntax);
    const std::string flag(form.syntax.substr(0, form.syntax.find(' ')));
    CHECK((Has(screen, " " + flag + " ") || Has(screen, " " + flag + ",")));
    CHECK(Has(Help(flag).value(), std::string(form.syntax)));
    CHECK(Has(Help("all").value(), std::string(form.syntax)));
  }
}

TEST_CASE("--help NAME knows each option by all its names, and the flags of tools") {
  for (const engine::Option& option : engine::Options()) {
    CAPTURE(option.name);
    const std::string text = Help(option.name).value();
    CHECK(text.starts_with("--" + std::string(option.name) + "\n"));
    if (!option.alias.empty()) CHECK(Help(option.alias).value() == text);
  }
  CHECK(
      Has(Help("LOG_LEVEL").value(),
          "  Default: notice\n  Values: debug, verbose, notice, warning, nothing\n"
          "  CONFIG SET: for one node\n  Also named: loglevel\n  Variable: HOLDFAST_LOG_LEVEL\n"));
  CHECK(Has(Help("maxmemory").value(), "CONFIG SET: for the whole cluster\n"));
  CHECK(Has(Help("cores").value(), "Values: 0 to 1024\n  Unit: threads\n  CONFIG SET: no\n"));
  CHECK(Has(Help("since").value(), "--backup HOST:PORT DIR [--since DIR]"));
  CHECK_FALSE(Has(Help("import").value(), "--import-etcd"));
  CHECK(Has(Help("io-threads").status().message(), "use cores"));
  CHECK(Has(Help("cluster").value(), "cluster-port, cluster-secret,"));
  CHECK(Has(Help("include").status().message(), "a directive of redis.conf"));
  CHECK_FALSE(Help("--").ok());
}

}  // namespace
}  // namespace holdfast::server
