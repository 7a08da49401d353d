#include "script.h"

#include <absl/strings/str_join.h>

#include <algorithm>

#include "base/hash.h"
#include "commands/table.h"

namespace holdfast::sim {
namespace {

std::vector<std::string_view> SplitAt(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  while (!text.empty()) {
    parts.push_back(text.substr(0, text.find(separator)));
    text.remove_prefix(std::min(text.size(), parts.back().size() + 1));
  }
  return parts;
}

// Returns why the script ends; empty: it goes on.
std::string_view CallFromScript(engine::ExecContext& context, engine::Args args, std::string* out) {
  engine::LongRuns& runs = context.partition().runs();
  const engine::Request request{RowOf(args), args, 0};
  const bool is_here = context.HasSlot(KeySlot(args[1]));
  std::string_view end;
  if (context.partition().workspace() == nullptr && (!is_here || context.IsLatched(request))) {
    end = context.ReachAllKeys();
  }
  if (end.empty()) end = runs.AwaitValues(request);
  if (!end.empty()) return end;
  if (request.command->may_write()) runs.NoteScriptWrites();
  context.RunInside(*request.command, args, request.db, 2, out);
  return context.args.back() == "pauses" ? runs.Await() : runs.end_reason();
}

void RunListScript(engine::ExecContext& context) {
  const std::vector<std::string_view> lines = SplitAt(context.args[1], ';');
  std::string replies;
  for (const std::string_view line : lines) {
    const std::string_view end = CallFromScript(context, SplitAt(line, ' '), &replies);
    if (!end.empty()) return context.Error("ERR " + std::string(end));
  }
  context.reply.Array(lines.size());
  context.reply.Raw(replies);
}

}  // namespace

const engine::Command* ScriptRow() {
  static const engine::Command kRow = [] {
    engine::Command row = *commands::Table().Find("eval");
    row.data = RunListScript;
    return row;
  }();
  return &kRow;
}

Command ScriptOf(const std::vector<Command>& commands, const std::vector<std::string>& declared,
                 bool pauses) {
  Command eval = {"eval", "", std::to_string(declared.size())};
  for (const Command& command : commands) eval[1] += absl::StrJoin(command, " ") + ";";
  eval.insert(eval.end(), declared.begin(), declared.end());
  eval.emplace_back(pauses ? "pauses" : "runs");
  return eval;
}

}  // namespace holdfast::sim
