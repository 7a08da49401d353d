// The commands on numbers, booleans and strings in a document.
#include <string>

#include "json/commands/change.h"
#include "json/commands/rows.h"
#include "json/text/number.h"
#include "json/text/parse.h"

namespace holdfast::json {
namespace {

// The last argument as canonical text.
std::string OperandOf(Call& call, Kind kind) {
  std::string text = Parse(call.args.back(), &call.work).text;
  if (Value(text).kind() == kind) return text;
  throw Error{"the last argument has to be a JSON " + std::string(KindName(kind))};
}

template <Number (Number::*kOperation)(const Number&) const>
void Compute(Call& call) {
  const Path path = call.PathAt(2);
  const Number operand = Number::Of(OperandOf(call, Kind::kNumber));
  const auto result = [&](Value value) -> std::string {
    call.work.Step();
    if (value.kind() != Kind::kNumber) return "null";
    return (Number::Of(value.text()).*kOperation)(operand).Text();
  };
  const auto set = [&](Change& to, const Match& match) { to.Set(match, result(match.value)); };
  Change change(&call, call.args[1]);
  const Matches matches = EditEach(call, &change, path, Kind::kNumber, set);
  std::string results = "[";
  for (const Match& match : matches) {
    results.append(results.size() > 1 ? "," : "").append(result(match.value));
  }
  results.push_back(']');
  call.reply.ByProtocol([&](resp::Writer& reply) {
    if (!reply.resp3()) return reply.Bulk(path.is_legacy ? Inside(results) : results);
    reply.Array(matches.size());
    for (Children one(results); one.Next();) {
      one.value() == "null" ? reply.Null() : WriteNumber(one.value(), &reply);
    }
  });
  change.Commit();
}

void Toggle(Call& call) {
  call.CheckMostArguments(3);
  const Path path = call.PathAt(2);
  const auto opposite = [](Value value) { return value.text() == "true" ? "false" : "true"; };
  ChangeEach(
      call, path, Kind::kBoolean,
      [&](Change& change, const Match& match) { change.Set(match, opposite(match.value)); },
      [&](Value value) {
        if (path.is_legacy) return call.reply.Bulk(opposite(value));
        call.reply.Integer(value.text() == "true" ? 0 : 1);
      });
}

void Strappend(Call& call) {
  call.CheckMostArguments(4);
  const Path path = ParsePath(call.args.size() == 4 ? call.args[2] : ".");
  const std::string suffix = OperandOf(call, Kind::kString);
  const size_t added = UnquotedSize(suffix);
  ChangeEach(
      call, path, Kind::kString,
      [&](Change& change, const Match& match) { change.Append(match, suffix); },
      [&](Value string) { call.ReplyCount(UnquotedSize(string.text()) + added); });
}

void Strlen(ReadCall& call) {
  call.CheckMostArguments(3);
  call.ReadEach(call.PathAt(2), Kind::kString,
                [&call](Value string) { call.ReplyCount(UnquotedSize(string.text())); });
}

constexpr Row kScalarRows[] = {
    Row("json.numincrby", Handler<Compute<&Number::Plus>>, 4, kWrite | kDenyOom, kChangesKey,
        "1.0.0", "key path number", "Adds to numbers in a document", "O(V) for V values visited"),
    Row("json.nummultby", Handler<Compute<&Number::Times>>, 4, kWrite | kDenyOom, kChangesKey,
        "1.0.0", "key path number", "Multiplies numbers in a document",
        "O(V) for V values visited"),
    Row("json.toggle", Handler<Toggle>, -2, kWrite, kChangesKey, "2.0.0", "key [path]",
        "Negates booleans in a document", "O(V) for V values visited"),
    Row("json.strappend", Handler<Strappend>, -3, kWrite | kDenyOom, kChangesKey, "1.0.0",
        "key [path] value", "Extends strings in a document",
        "O(V + B) for V values visited and strings of B bytes"),
    Row("json.strlen", Handler<Strlen>, -2, kReadonly, kReadsKey, "1.0.0", "key [path]",
        "Counts the bytes of strings in a document",
        "O(V + B) for V values visited and strings of B bytes"),
};

}  // namespace

commands::Rows ScalarRows() { return kScalarRows; }

}  // namespace holdfast::json
