#include "config/option_text.h"

#include "config/config_forms.h"
#include "config/config_values.h"

namespace holdfast::engine {
namespace {

constexpr size_t kLineWidth = 100;

std::string DefaultOf(const Option& option) {
  return option.default_value.empty() ? "\"\"" : std::string(option.default_value);
}

// "1mb to 64gb"; empty unless it is a number with an upper bound that a user may meet.
std::string BoundsOf(const Option& option) {
  if (option.type == OptionType::kInteger && option.max < INT32_MAX) {
    return std::to_string(option.min) + " to " + std::to_string(option.max);
  }
  if (option.type == OptionType::kMemory && option.max != INT64_MAX) {
    return WithUnit(static_cast<uint64_t>(option.min)) + " to " +
           WithUnit(static_cast<uint64_t>(option.max));
  }
  return {};
}

// Empty for a text, whose form the meaning tells.
std::string ValuesOf(const Option& option) {
  if (std::string bounds = BoundsOf(option); !bounds.empty()) return bounds;
  if (option.type == OptionType::kBool) return "yes, no";
  if (option.type == OptionType::kInteger) {
    return std::to_string(option.min) +
           (option.max == INT64_MAX ? " or more" : " to " + std::to_string(option.max));
  }
  if (option.type == OptionType::kMemory) {
    return WithUnit(static_cast<uint64_t>(option.min)) + " or more";
  }
  std::string choices;
  for (const std::string_view choice : option.choices) {
    choices += (choices.empty() ? "" : ", ") + std::string(choice);
  }
  return choices;
}

}  // namespace

std::string Wrap(std::string_view text, std::string_view prefix) {
  std::string out;
  std::string line(prefix);
  for (std::string_view word : SplitWords(text)) {
    if (line.size() > prefix.size() && line.size() + 1 + word.size() > kLineWidth) {
      out += line + '\n';
      line = prefix;
    }
    if (line.size() > prefix.size()) line += ' ';
    line += word;
  }
  return out + line + '\n';
}

std::string Explanation(const Option& option) {
  std::string facts(option.unit);
  const auto add = [&facts](const std::string& fact) {
    facts += (facts.empty() ? "" : "; ") + fact;
  };
  if (const std::string bounds = BoundsOf(option); !bounds.empty()) add(bounds);
  if (option.flags & kRuntime) {
    add(option.is_set_everywhere() ? "CONFIG SET, for the whole cluster" : "CONFIG SET");
  }
  return std::string(option.meaning) + (facts.empty() ? "" : " (" + facts + ")");
}

std::vector<std::pair<std::string_view, std::string>> FactsOf(const Option& option) {
  std::vector<std::pair<std::string_view, std::string>> facts = {{"Default", DefaultOf(option)}};
  if (std::string values = ValuesOf(option); !values.empty()) {
    facts.emplace_back("Values", std::move(values));
  }
  if (!option.unit.empty()) facts.emplace_back("Unit", option.unit);
  const char* const reach = option.is_set_everywhere() ? "for the whole cluster" : "for one node";
  facts.emplace_back("CONFIG SET", option.flags & kRuntime ? reach : "no");
  if (!option.alias.empty()) facts.emplace_back("Also named", option.alias);
  return facts;
}

std::string DocumentedFile(const Config& config) {
  std::string out =
      "# Holdfast: every option with its default.\n"
      "#\n"
      "# Each can also be given as a variable (log-level: HOLDFAST_LOG_LEVEL) or as a flag\n"
      "# (--log-level notice); flags win over variables, variables over this file. Sizes are "
      "bytes\n"
      "# and take kb, mb, gb (powers of 1024) or k, m, g (powers of 1000); times take ms, s, min, "
      "h.\n"
      "# \"CONFIG SET\" marks what may be changed while the server runs.\n"
      "#\n"
      "# A value is the text that you see behind its name, up to a comment, which is a # behind a "
      "blank.\n"
      "# In quotes ('pa #ss', a ' inside twice) it may hold anything; what could be meant in two "
      "ways is\n"
      "# refused.\n";
  std::string_view section;
  for (const Option& option : Options()) {
    if (option.flags & kRedisOnly) continue;
    if (option.section != section) {
      section = option.section;
      out += "\n# --- " + std::string(section) + " ---\n";
    }
    out += "\n" + Wrap(Explanation(option), "# ");
    out += std::string(option.name) + ": " + YamlScalar(FileValue(config, option)) + "\n";
  }
  return out;
}

std::string HelpText() {
  std::string out;
  std::string_view section;
  for (const Option& option : Options()) {
    if (option.flags & kRedisOnly) continue;
    if (option.section != section) {
      section = option.section;
      out += "\n" + std::string(section) + ":\n";
    }
    out += "  --" + std::string(option.name) + " " + DefaultOf(option) + "\n";
    out += Wrap(Explanation(option), "      ");
  }
  return out;
}

std::string HelpText(const Option& option) {
  std::string out = "--" + std::string(option.name) + "\n\n" + Wrap(option.meaning, "  ") + "\n";
  for (const auto& [label, text] : FactsOf(option)) {
    out += Wrap(std::string(label) + ": " + text, "  ");
  }
  return out + "  Variable: " + VariableName(option.name) + "\n";
}

}  // namespace holdfast::engine
