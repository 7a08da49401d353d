#include "config/redact.h"

#include "config/config.h"

namespace holdfast::engine {
namespace {

constexpr size_t kMaxArgs = 32;
constexpr size_t kMaxArgBytes = 128;

std::string CutArg(std::string_view arg) {
  if (arg.size() <= kMaxArgBytes) return std::string(arg);
  return std::string(arg.substr(0, kMaxArgBytes)) + "... (" +
         std::to_string(arg.size() - kMaxArgBytes) + " more bytes)";
}

}  // namespace

bool IsSecret(const Command& command, Args args, size_t i) {
  return command.is_secret != nullptr && command.is_secret(command, args, i);
}

bool IsAnyArgument(const Command& command, Args, size_t i) {
  return i >= (command.parent.empty() ? 1 : 2);
}

bool IsValueOfSecretOption(const Command&, Args args, size_t i) {
  if (i < 3 || i % 2 == 0) return false;
  const Option* option = FindOption(args[i - 1]);
  return option == nullptr || (option->flags & kSecret) != 0;
}

std::vector<std::string> ArgsToShow(const Command& command, Args args) {
  const size_t shown = args.size() > kMaxArgs ? kMaxArgs - 1 : args.size();
  std::vector<std::string> texts;
  for (size_t i = 0; i < shown; ++i) {
    texts.push_back(IsSecret(command, args, i) ? std::string(kRedacted) : CutArg(args[i]));
  }
  if (shown < args.size()) {
    texts.push_back("... (" + std::to_string(args.size() - shown) + " more arguments)");
  }
  return texts;
}

void AppendQuoted(std::string_view text, std::string* out) {
  constexpr char kHex[] = "0123456789abcdef";
  out->push_back('"');
  for (const char c : text) {
    switch (c) {
      case '\\':
      case '"':
        out->push_back('\\');
        out->push_back(c);
        break;
      case '\n':
        out->append("\\n");
        break;
      case '\r':
        out->append("\\r");
        break;
      case '\t':
        out->append("\\t");
        break;
      case '\a':
        out->append("\\a");
        break;
      case '\b':
        out->append("\\b");
        break;
      default:
        if (c >= ' ' && c <= '~') {
          out->push_back(c);
        } else {
          const auto byte = static_cast<unsigned char>(c);
          out->append("\\x");
          out->push_back(kHex[byte >> 4]);
          out->push_back(kHex[byte & 15]);
        }
    }
  }
  out->push_back('"');
}

}  // namespace holdfast::engine
