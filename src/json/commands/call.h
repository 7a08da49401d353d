// One run of a JSON command: its arguments, its work, and the parts that its handlers share.
//
// How long a path takes is known only as it runs. So a command begins like a short one, and starts
// over where it can give way once its work has grown (ExecContext::NeedsTime). Handlers therefore
// change keys last, after all that may throw; what they have replied until then is discarded.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>

#include "json/document/document.h"
#include "json/path/path.h"
#include "json/path/select.h"
#include "json/work.h"
#include "partition/context.h"

namespace holdfast::json {

class Call {
 public:
  static void Run(engine::ExecContext& ctx, void (*handler)(Call&));

  engine::ExecContext& ctx;
  const engine::Args args;
  resp::Writer& reply;
  Work work;

  // ---- All of these throw Error.

  void CheckMostArguments(size_t most) const;
  // Without that argument: the root, as an older path.
  Path PathAt(size_t i) const { return ParsePath(i < args.size() ? args[i] : "."); }
  int64_t IntegerAt(size_t i, int64_t otherwise = 0) const;
  // nullptr: the key is missing.
  const Document* DocumentOf(const engine::Key& key);
  // For replies that may repeat values. `more`: bytes that are about to be added.
  void CheckReply(size_t more = 0) const;
  // Counts the work and the memory of an edit, or of a copy of a document.
  void Spend(size_t bytes);
  void ReplyText(Value value);
  void ReplyCount(size_t count) { reply.Integer(static_cast<int64_t>(count)); }

  // Answers a read of args[1] with `write` for each match of this kind, and null for the others.
  // An older path answers only for its first match.
  void ReadEach(const Path& path, Kind kind, absl::FunctionRef<void(Value)> write);
  // The same with the matches at hand, and for all kinds.
  void ReplyEach(const Path& path, const Matches& matches, absl::FunctionRef<void(Value)> write);

 private:
  explicit Call(engine::ExecContext& context);

  const size_t reply_begin_;
  size_t spent_bytes_ = 0;
};

// For a row.
template <void (*kHandler)(Call&)>
void Handler(engine::ExecContext& ctx) {
  Call::Run(ctx, kHandler);
}

// What JSON.TYPE answers: KindName, or "integer".
std::string_view TypeName(Value value);

// A canonical number as an integer of the protocol if it fits one, else as a double.
void WriteNumber(std::string_view text, resp::Writer* reply);

// Programs match the words of these.
[[noreturn]] void ThrowNoKey();
[[noreturn]] void ThrowNoPath(const Path& path);
[[noreturn]] void ThrowWrongKind(Kind expected, Value found);

}  // namespace holdfast::json
