#include "rdb/passed_on.h"

#include <algorithm>

#include "base/numbers.h"

namespace holdfast::data {
namespace {

using Words = std::span<const std::string_view>;

// How many words the option at the beginning has; 0: it is none.
size_t LengthOfOption(Words words) {
  const auto is = [&words](std::string_view name) { return EqualsIgnoreCase(words[0], name); };
  if (is("NOMKSTREAM") || is("KEEPREF") || is("DELREF") || is("ACKED")) return 1;
  if (is("LIMIT") || is("IDMPAUTO")) return 2;
  if (is("IDMP")) return 3;
  if (!is("MAXLEN") && !is("MINID")) return 0;
  return words.size() > 1 && (words[1] == "~" || words[1] == "=") ? 3 : 2;
}

// "_FT._CREATEIFNX" gives "FT.CREATE". Empty: it is no command of search.
std::string PlainSearchName(std::string_view name) {
  if (name.starts_with('_')) name.remove_prefix(1);
  if (!EqualsIgnoreCase(name.substr(0, 3), "FT.")) return {};
  std::string plain = ToUpper(name);
  if (plain[3] == '_') plain.erase(3, 1);
  for (const std::string_view ending : {"IFNX", "IFX"}) {
    if (plain.ends_with(ending)) plain.erase(plain.size() - ending.size());
  }
  return plain;
}

}  // namespace

bool OnlyDefinesIndex(Words command) {
  const std::string name = PlainSearchName(command[0]);
  return name == "FT.CREATE" || name == "FT.ALTER" || name.starts_with("FT.ALIAS") ||
         name.starts_with("FT.SYN") || name.starts_with("FT.DICT") ||
         (name == "FT.DROPINDEX" && (command.size() < 3 || !EqualsIgnoreCase(command[2], "DD")));
}

std::optional<std::vector<std::vector<std::string>>> AsClientsSend(Words command) {
  if (std::string name = PlainSearchName(command[0]); !name.empty()) {
    std::vector<std::string> plain(command.begin(), command.end());
    plain[0] = std::move(name);
    // Whatever else a Redis adds, the index is gone there.
    if (plain[0] == "FT.DROPINDEX" && plain.size() > 2 && OnlyDefinesIndex(command))
      plain.resize(2);
    return std::vector<std::vector<std::string>>{std::move(plain)};
  }
  const bool adds = EqualsIgnoreCase(command[0], "XADD");
  if ((!adds && !EqualsIgnoreCase(command[0], "XTRIM")) || command.size() < 3) return std::nullopt;
  std::vector<std::string> same(command.begin(), command.begin() + 2);
  Words limit;
  Words request;
  bool by_nodes = false;
  Words rest = command.subspan(2);
  while (!rest.empty()) {
    const size_t length = LengthOfOption(rest);
    if (length == 0) break;
    if (length > rest.size()) return std::nullopt;
    const Words option = rest.first(length);
    rest = rest.subspan(length);
    if (EqualsIgnoreCase(option[0], "LIMIT")) {
      limit = option;
    } else if (option[0].size() >= 4 && EqualsIgnoreCase(option[0].substr(0, 4), "IDMP")) {
      request = option;
    } else {
      by_nodes |= length == 3 && option[1] == "~";
      same.insert(same.end(), option.begin(), option.end());
    }
  }
  if (by_nodes) same.insert(same.end(), limit.begin(), limit.end());
  if (request.empty() && (limit.empty() || by_nodes)) return std::nullopt;
  if (!request.empty() && (rest.empty() || rest[0] == "*"))
    return std::vector<std::vector<std::string>>();
  same.insert(same.end(), rest.begin(), rest.end());
  std::vector<std::vector<std::string>> commands = {std::move(same)};
  if (request.size() == 3) {
    const std::string_view record[] = {"XIDMPRECORD", command[1], request[1], request[2], rest[0]};
    commands.emplace_back(std::begin(record), std::end(record));
  }
  return commands;
}

}  // namespace holdfast::data
