#include "server/config_loader.h"

#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <optional>
#include <set>
#include <sstream>
#include <utility>
#include <vector>

#include "base/text_file.h"
#include "config/option_names.h"
#include "config/option_text.h"
#include "engine/version.h"
#include "server/command_line.h"
#include "server/config_check.h"
#include "server/config_file.h"
#include "server/config_text.h"
#include "server/faults.h"
#include "server/redis_conf.h"
#include "server/usage.h"

namespace holdfast::server {
namespace {

using engine::Config;
using engine::FindWrittenOption;
using engine::GetOption;
using engine::Option;

constexpr std::string_view kPrefix = "HOLDFAST_";
constexpr std::string_view kFileVariable = "HOLDFAST_CONFIG";
// What the file is a copy of, when a service was handed one. Faults name that, which people edit.
constexpr std::string_view kSourceVariable = "HOLDFAST_CONFIG_SOURCE";
// Where our client libraries find the nodes. A server and its programs may share an environment.
constexpr std::string_view kClientsVariable = "HOLDFAST_NODES";

Status Fault(const std::string& where, const std::string& what) {
  return Status::InvalidArgument(where + ": " + what);
}

// --- the file -----------------------------------------------------------------------------------

// The text of a file that begins with UTF-16's mark; nullopt: it is damaged. yaml-cpp decodes only
// what it parses, and TextForYaml needs the text before that. So it gets the file as one string in
// double quotes.
std::optional<std::string> DecodedByYaml(std::string_view bytes) {
  if (bytes.size() % 2 != 0) return std::nullopt;
  const auto wide = [is_little = bytes.starts_with('\xff')](std::string_view ascii) {
    std::string units;
    for (const char c : ascii) units += is_little ? std::string{c, '\0'} : std::string{'\0', c};
    return units;
  };
  const std::map<std::string, std::string> escapes = {{wide("\""), wide("\\\"")},
                                                      {wide("\\"), wide("\\\\")},
                                                      {wide("\r"), wide("\\r")},
                                                      {wide("\n"), wide("\\n")}};
  std::string quoted = std::string(bytes.substr(0, 2)) + wide("\"");
  for (size_t at = 2; at < bytes.size(); at += 2) {
    const std::string unit(bytes.substr(at, 2));
    quoted += escapes.contains(unit) ? escapes.at(unit) : unit;
  }
  try {
    return YAML::Load(quoted + wide("\"")).Scalar();
  } catch (const YAML::Exception&) {
    return std::nullopt;
  }
}

// As PlainText, except that YAML may be UTF-16.
Result<std::string> TextOfConfigFile(std::string_view bytes, const std::string& file) {
  if (!HasUtf16Mark(bytes)) return PlainText(bytes, file);
  const std::optional<std::string> decoded = DecodedByYaml(bytes);
  if (!decoded.has_value()) {
    return Fault(file, "it begins as UTF-16, but doesn't go on so. Save it as UTF-8");
  }
  Result<std::string> text = PlainText(*decoded, file);
  if (text.ok() && IsRedisConf(text.value())) return PlainText(bytes, file);
  return text;
}

// One `name: value` of the file.
struct FileEntry {
  std::string name;
  std::string value;
  size_t line = 0;  // of the name, from 0
};

// The value of a node as text: a scalar as it is written, the items of a list with blanks between.
std::optional<std::string> NodeText(const YAML::Node& node, const Option* option) {
  if (node.IsScalar()) return node.Scalar();
  if (!node.IsSequence() || option == nullptr || (option->flags & engine::kList) == 0) {
    return std::nullopt;
  }
  std::string text;
  for (const YAML::Node& item : node) {
    if (!item.IsScalar()) return std::nullopt;
    text += (text.empty() ? "" : " ") + item.Scalar();
  }
  return text;
}

// What to add to the error about a value that isn't one.
std::string_view HowToGiveOne(const YAML::Node& node, const Option& option) {
  if (node.IsNull()) return " (\"\" is the empty one)";
  if (option.type != engine::OptionType::kString) return "";
  return " (in quotes when it is text that begins with a bracket)";
}

// The error when YAML misreads a value that TextForYaml has left to it, else empty.
std::string WhyMisread(std::string_view text, const YAML::Node& node, const std::string& name) {
  if (node.IsSequence()) {
    for (const YAML::Node& item : node) {
      if (std::string why = WhyMisread(text, item, name); !why.empty()) return why;
    }
  }
  const YAML::Mark mark = node.Mark();
  if (mark.is_null() || mark.pos < 0 || static_cast<size_t>(mark.pos) >= text.size()) return {};
  text.remove_prefix(static_cast<size_t>(mark.pos));
  if (text[0] == '!' || text[0] == '&') {
    return "the value of '" + name + "' has " + (text[0] == '!' ? "a tag" : "an anchor") +
           " of YAML; put it in quotes ('...') if that is text, or leave it out";
  }
  return {};
}

// The error about a name of the file that is no option's.
std::string UnknownName(const std::string& name, const YAML::Node& value) {
  if (value.IsMap() && engine::HintForEtcds(name).empty()) {
    std::string heading = "'" + name + "' is no option, and there are no headings";
    for (const auto& pair : value) {
      if (!pair.first.IsScalar()) continue;
      const std::string& below = pair.first.Scalar();
      const Option* option = FindWrittenOption(name + "-" + below);
      if (option == nullptr) option = FindWrittenOption(below);
      if (option == nullptr) continue;
      return heading + ": write '" + std::string(option->name) + ": …' in the first column";
    }
    return heading;
  }
  const std::string hint =
      engine::HintFor(name, [](std::string_view meant) { return "'" + std::string(meant) + "'"; });
  return "unknown option '" + name + "'" + (hint.empty() ? "" : "; " + hint);
}

Result<std::vector<FileEntry>> Entries(const YAML::Node& root, const std::string& text,
                                       const std::string& file, Faults* faults) {
  std::vector<FileEntry> entries;
  if (root.IsNull()) return entries;
  if (!root.IsMap()) return Fault(file + ":1", "the file must hold lines of 'name: value'");
  std::set<const Option*> seen;
  const auto read = [&](const YAML::Node& key, const YAML::Node& node) {
    const size_t line = static_cast<size_t>(std::max(key.Mark().line, 0));
    const std::string where = file + ":" + std::to_string(line + 1);
    if (!key.IsScalar()) return Fault(where, "the file must hold lines of 'name: value'");
    const std::string& name = key.Scalar();
    const Option* option = FindWrittenOption(name);
    if (option == nullptr) return Fault(where, UnknownName(name, node));
    if (!seen.insert(option).second) return Fault(where, "'" + name + "' is given twice");
    const std::optional<std::string> value = NodeText(node, option);
    if (!value.has_value()) {
      return Fault(where,
                   "'" + name + "' needs one value" + std::string(HowToGiveOne(node, *option)));
    }
    if (const std::string why = WhyMisread(text, node, name); !why.empty()) {
      return Fault(where, why);
    }
    entries.push_back({name, *value, line});
    return Status::Ok();
  };
  for (const auto& pair : root) RETURN_IF_ERROR(faults->Note(read(pair.first, pair.second)));
  return entries;
}

// Notes where documents begin.
struct DocumentStarts final : YAML::EventHandler {
  void OnDocumentStart(const YAML::Mark& mark) override { marks.push_back(mark); }
  void OnDocumentEnd() override {}
  void OnNull(const YAML::Mark&, YAML::anchor_t) override {}
  void OnAlias(const YAML::Mark&, YAML::anchor_t) override {}
  void OnScalar(const YAML::Mark&, const std::string&, YAML::anchor_t,
                const std::string&) override {}
  void OnSequenceStart(const YAML::Mark&, const std::string&, YAML::anchor_t,
                       YAML::EmitterStyle::value) override {}
  void OnSequenceEnd() override {}
  void OnMapStart(const YAML::Mark&, const std::string&, YAML::anchor_t,
                  YAML::EmitterStyle::value) override {}
  void OnMapEnd() override {}

  std::vector<YAML::Mark> marks;
};

// Not by YAML::LoadAll: at a comma outside of brackets that finds empty documents without end.
Status CheckOneDocument(const std::string& text, const std::string& file) {
  std::istringstream in(text);
  YAML::Parser parser(in);
  DocumentStarts starts;
  const std::vector<YAML::Mark>& marks = starts.marks;
  while (marks.size() < 3) {
    if (!parser.HandleNextDocument(starts)) break;
  }
  if (marks.size() < 2) return Status::Ok();
  if (marks.size() == 3 && marks[1].pos == marks[2].pos) {
    return Fault(file + ":" + std::to_string(marks[1].line + 1), "not valid YAML: a stray comma");
  }
  return Fault(file, "the file must hold one YAML document");
}

// yaml-cpp reports by exceptions; they end here.
Result<std::vector<FileEntry>> ParseFile(std::string_view plain, const std::string& file,
                                         Faults* faults) {
  const Result<std::string> ready = TextForYaml(plain, file);
  RETURN_IF_ERROR(ready.status());
  const std::string& text = ready.value();
  try {
    RETURN_IF_ERROR(CheckOneDocument(text, file));
    return Entries(YAML::Load(text), text, file, faults);
  } catch (const YAML::Exception& e) {
    const int line = e.mark.is_null() ? 1 : e.mark.line + 1;
    return Fault(file + ":" + std::to_string(line),
                 "not valid YAML: " + e.msg +
                     " (text with special characters goes in single quotes, a ' in it twice)");
  }
}

Status ApplyText(Config* config, std::string_view plain, const std::string& file, Faults* faults) {
  if (IsRedisConf(plain)) return ApplyRedisConf(plain, file, config, faults);
  const Result<std::vector<FileEntry>> entries = ParseFile(plain, file, faults);
  RETURN_IF_ERROR(entries.status());
  if (entries.value().empty()) {
    faults->Remark(file +
                   ": it sets no option, so the defaults count for all that isn't set elsewhere");
  }
  for (const FileEntry& entry : entries.value()) {
    RETURN_IF_ERROR(faults->Note(ApplyOption(config, file + ":" + std::to_string(entry.line + 1),
                                             *FindWrittenOption(entry.name), entry.value, faults)));
  }
  return Status::Ok();
}

// `source`: the name of the file in faults.
Status ApplyFile(LoadedConfig* loaded, const std::string& path, const std::string& source,
                 Faults* faults, bool* is_redis_conf) {
  ASSIGN_OR_RETURN(const std::string bytes, ReadConfigFile(path));
  ASSIGN_OR_RETURN(const std::string plain, TextOfConfigFile(bytes, source));
  *is_redis_conf = IsRedisConf(plain);
  RETURN_IF_ERROR(ApplyText(&loaded->config, plain, source, faults));
  std::error_code error;
  loaded->file = std::filesystem::absolute(path, error).string();
  if (error) return Fault(path, error.message());
  return Status::Ok();
}

// --- variables ----------------------------------------------------------------------------------

// What Kubernetes tells every container about a service named holdfast, or holdfast-tls:
// HOLDFAST_SERVICE_HOST=10.0.0.1, HOLDFAST_PORT=tcp://10.0.0.1:6379, HOLDFAST_PORT_6379_TCP_ADDR ….
bool IsOfService(std::string_view variable, std::string_view value) {
  if (variable.find("_SERVICE_HOST") != std::string_view::npos ||
      variable.find("_SERVICE_PORT") != std::string_view::npos) {
    return true;
  }
  const size_t port = variable.rfind("_PORT_");
  if (port != std::string_view::npos) {
    const std::string_view behind = variable.substr(port + 6);
    const size_t digits = std::min(behind.find_first_not_of("0123456789"), behind.size());
    for (const std::string_view protocol : {"_TCP", "_UDP", "_SCTP"}) {
      if (digits > 0 && behind.substr(digits).starts_with(protocol)) return true;
    }
  }
  return variable.ends_with("_PORT") && value.find("://") != std::string_view::npos;
}

// A value that is taken as it is, though part of it hardly belongs there.
void RemarkOnText(const std::string& where, const Option& option, std::string_view value,
                  Faults* faults) {
  if (option.type != engine::OptionType::kString || value.size() < 2) return;
  if (value.ends_with('\n') || value.ends_with('\r')) {
    faults->Remark(where + ": the value ends with a line break, which counts as a part of it");
  } else if (value.front() == value.back() && (value.front() == '"' || value.front() == '\'')) {
    faults->Remark(where + ": the value stands in quotes, which count as a part of it");
  }
}

Status ApplyVariables(Config* config, const char* const* environment, Faults* faults) {
  std::set<const Option*> seen;
  const auto apply = [&](std::string_view variable, std::string_view value) {
    const std::string where = "variable " + std::string(variable);
    const Option* option = FindWrittenOption(variable.substr(kPrefix.size()));
    if (option == nullptr) {
      const std::string hint =
          engine::HintFor(variable.substr(kPrefix.size()), engine::VariableName);
      return Fault(where, "there is no such option" + (hint.empty() ? "" : "; " + hint));
    }
    // The order of variables means nothing, so an option and its alias would be a guess.
    if (!seen.insert(option).second) {
      return Fault(where, "'" + std::string(option->name) + "' is given twice");
    }
    RemarkOnText(where, *option, value, faults);
    return ApplyOption(config, where, *option, value, faults);
  };
  for (; environment != nullptr && *environment != nullptr; environment++) {
    const std::string_view text(*environment);
    if (!text.starts_with(kPrefix)) continue;
    const std::string_view variable = text.substr(0, text.find('='));
    if (variable.size() == text.size()) continue;
    if (variable == kFileVariable || variable == kSourceVariable) continue;
    if (variable == kClientsVariable) continue;
    const std::string_view value = text.substr(variable.size() + 1);
    if (!IsOfService(variable, value)) RETURN_IF_ERROR(faults->Note(apply(variable, value)));
  }
  return Status::Ok();
}

std::optional<std::string> Variable(const char* const* environment, std::string_view name) {
  for (; environment != nullptr && *environment != nullptr; environment++) {
    const std::string_view text(*environment);
    if (text.starts_with(name) && text.substr(name.size()).starts_with('=')) {
      return std::string(text.substr(name.size() + 1));
    }
  }
  return std::nullopt;
}

}  // namespace

Result<LoadedConfig> LoadConfig(int argc, const char* const* argv, const char* const* environment) {
  Result<CommandLine> parsed = ParseCommandLine(argc, argv);
  RETURN_IF_ERROR(parsed.status());
  const CommandLine& line = parsed.value();

  LoadedConfig loaded;
  loaded.exit = line.action != Action::kServe;
  if (line.action == Action::kHelp) {
    Result<std::string> help = Help(line.help_topic);
    RETURN_IF_ERROR(help.status());
    loaded.text = std::move(help).value();
    return loaded;
  }
  if (line.action == Action::kVersion) {
    loaded.text = "holdfast " + std::string(engine::kVersion) + " (to clients: Redis " +
                  std::string(engine::kRedisVersion) + ")\n";
    return loaded;
  }

  Faults faults(/*find_all=*/line.action == Action::kCheck);
  const std::optional<std::string> file =
      line.file.has_value() ? line.file : Variable(environment, kFileVariable);
  if (file.has_value() && file->empty()) {
    return Fault(line.file.has_value() ? "flag --config" : "variable " + std::string(kFileVariable),
                 "the name of the file is empty; leave it out to start without one");
  }
  const std::string source = Variable(environment, kSourceVariable).value_or(file.value_or(""));
  bool is_redis_conf = false;
  if (file.has_value()) {
    RETURN_IF_ERROR(faults.Note(ApplyFile(&loaded, *file, source, &faults, &is_redis_conf)));
  }
  RETURN_IF_ERROR(ApplyVariables(&loaded.config, environment, &faults));
  RETURN_IF_ERROR(ApplyFlags(line.flags, &loaded.config, &faults));
  if (is_redis_conf && !faults.WasGiven("bind")) {
    faults.Remark(
        source +
        ": it has no bind, so the server listens at 127.0.0.1 only, where Redis listens at "
        "all addresses. For those write: bind * -::*");
  }
  RemarkOnUnused(loaded.config, &faults);
  RemarkOnCaches(loaded.config, /*is_for_redis=*/is_redis_conf || !file.has_value(), &faults);
  if (line.action == Action::kCheck) {
    // Where a value is wrong, what depends on it would be as well.
    if (faults.All().ok()) CheckAll(loaded.config, &faults);
    RETURN_IF_ERROR(faults.All());
    loaded.text = "the configuration is valid\n";
  } else {
    RemarkOnPlaces(loaded.config, &faults);
  }
  if (line.action == Action::kPrint) loaded.text = engine::DocumentedFile(loaded.config);
  loaded.remarks = faults.TakeRemarks();
  return loaded;
}

Result<std::string> RewriteText(std::string_view old_text, const Config& config) {
  ASSIGN_OR_RETURN(const std::string plain, TextOfConfigFile(old_text, "configuration file"));
  if (IsRedisConf(plain)) {
    return Status::Unsupported(
        "the file is a redis.conf; `holdfast --print-config --config FILE` writes it as a "
        "holdfast.yaml");
  }
  Faults faults(/*find_all=*/false);
  const Result<std::vector<FileEntry>> entries = ParseFile(plain, "configuration file", &faults);
  RETURN_IF_ERROR(entries.status());

  const Config defaults;
  ConfigFileEditor editor(plain);
  std::set<const Option*> named;
  for (const FileEntry& entry : entries.value()) {
    const Option* option = FindWrittenOption(entry.name);
    CHECK(option != nullptr);
    named.insert(option);
    // The value as the file has it may be spelled differently ("1024mb") and still be the same.
    Config from_file;
    const bool is_valid = ApplyOption(&from_file, "", *option, entry.value, &faults).ok();
    if (is_valid && GetOption(from_file, *option) == GetOption(config, *option)) continue;
    editor.ReplaceEntry(entry.line,
                        entry.name + ": " + engine::YamlScalar(FileValue(config, *option)));
  }
  for (const Option& option : engine::Options()) {
    if (named.contains(&option) || GetOption(config, option) == GetOption(defaults, option))
      continue;
    // A value that follows from another option is written by writing that one.
    const auto* special = std::get_if<engine::SpecialField>(&option.field);
    if (special != nullptr && special->set == nullptr) continue;
    editor.Append(std::string(option.name) + ": " + engine::YamlScalar(FileValue(config, option)));
  }

  std::string result = editor.Text();
  Config read_back;
  const Status status = ApplyText(&read_back, result, "configuration file", &faults);
  if (!status.ok()) return Status::Unsupported(status.message());
  for (const Option& option : engine::Options()) {
    if (GetOption(read_back, option) != GetOption(config, option)) {
      return Status::Unsupported("the value of '" + std::string(option.name) +
                                 "' can't be written to this file");
    }
  }
  return result;
}

Status RewriteFile(const std::string& path, const Config& config) {
  const Result<std::string> old_text = ReadConfigFile(path);
  RETURN_IF_ERROR(old_text.status());
  const Result<std::string> text = RewriteText(old_text.value(), config);
  RETURN_IF_ERROR(text.status());
  if (text.value() == old_text.value()) return Status::Ok();
  return ReplaceConfigFile(path, text.value());
}

}  // namespace holdfast::server
