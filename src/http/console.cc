#include "http/console.h"

#include <absl/strings/escaping.h>
#include <absl/strings/str_replace.h>

#include <string>
#include <string_view>

#include "base/sha256.h"

// The files of console/ become part of the program. The Makefile knows that they are needed.
#define EMBED(name, file)                                                  \
  asm(".pushsection .rodata\n.globl " #name "\n" #name ": .incbin \"" file \
      "\"\n"                                                               \
      ".byte 0\n.popsection\n");                                           \
  extern "C" const char name[]

EMBED(holdfast_console_page, "src/http/console/page.html");
EMBED(holdfast_console_style, "src/http/console/style.css");
EMBED(holdfast_console_cluster, "src/http/console/cluster.js");
EMBED(holdfast_console_locks, "src/http/console/locks.js");
EMBED(holdfast_console_histories, "src/http/console/histories.js");
EMBED(holdfast_console_partitions, "src/http/console/partitions.js");
EMBED(holdfast_console_script, "src/http/console/script.js");

namespace holdfast::http {
namespace {

std::string ConsoleScript() {
  return std::string(holdfast_console_histories) + holdfast_console_cluster +
         holdfast_console_locks + holdfast_console_partitions + holdfast_console_script;
}

// Nothing runs in the page but this script, and it gets nothing from elsewhere, whatever clients
// have written into keys and names.
std::string ConsolePolicy() {
  const std::string hash = absl::Base64Escape(Sha256(ConsoleScript()));
  return "default-src 'none'; script-src 'sha256-" + hash +
         "'; style-src 'unsafe-inline'; img-src data:; connect-src 'self'; base-uri 'none'; "
         "form-action 'none'; frame-ancestors 'none'";
}

std::string ConsolePage() {
  return absl::StrReplaceAll(holdfast_console_page,
                             {{"@STYLE@", holdfast_console_style}, {"@SCRIPT@", ConsoleScript()}});
}

}  // namespace

void AnswerConsole(Response* response) {
  static const std::string kPage = ConsolePage();
  static const std::string kPolicy = ConsolePolicy();
  response->AddHeader("Content-Security-Policy", kPolicy);
  response->AddHeader("Referrer-Policy", "no-referrer");
  response->SetBody(kPage, "text/html; charset=utf-8");
}

}  // namespace holdfast::http
