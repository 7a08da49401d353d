// One run of a JSON command: its arguments, its work, and the parts that its handlers share.
//
// How long a path takes is known only as it runs. So a command begins like a short one, and starts
// over once its work has grown: a read as a deferred reply if it can, and any other where it can
// give way (ExecContext::NeedsTime). Handlers therefore change keys last, after all that may throw;
// what they have replied until then is discarded.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>

#include "json/document/document.h"
#include "json/path/path.h"
#include "json/path/select.h"
#include "json/work.h"
#include "partition/context.h"

namespace holdfast::json {

// What a command that only reads may use. It has no partition, since it may run after its request
// (deferred_read.h).
class ReadCall {
 public:
  using Handler = void (*)(ReadCall&);
  // What a key has.
  struct Found {
    static Found In(const engine::Key& key);

    const Content* content = nullptr;  // nullptr: it is no document
    bool has_other_type = false;
  };

  const engine::Args args;
  resp::Writer& reply;
  Work work;

  // ---- All of these throw Error.

  void CheckMostArguments(size_t most) const;
  // Without that argument: the root, as an older path.
  Path PathAt(size_t i) const { return ParsePath(i < args.size() ? args[i] : "."); }
  int64_t IntegerAt(size_t i, int64_t otherwise = 0) const;
  // The document of the key args[i]; nullptr: the key is missing. REQUIRES: keys are read in the
  // order of the arguments.
  const Content* DocumentAt(size_t i) { return Accept(LookUp(args[i])); }
  // The same, but a key of another type counts as missing.
  const Content* DocumentIfAnyAt(size_t i) { return Accept({LookUp(args[i]).content}); }
  // For replies that may repeat values. `more`: bytes that are about to be added.
  void CheckReply(size_t more = 0) const;
  void ReplyText(Value value);
  void ReplyCount(size_t count) { reply.Integer(static_cast<int64_t>(count)); }

  // Answers a read of args[1] with `write` for each match of this kind, and null for the others.
  // An older path answers only for its first match.
  void ReadEach(const Path& path, Kind kind, absl::FunctionRef<void(Value)> write);
  // The same with the matches at hand, and for all kinds.
  void ReplyEach(const Path& path, const Matches& matches, absl::FunctionRef<void(Value)> write);

 protected:
  // `most_reply_bytes`: see ExecContext. `give_way`: see Work.
  ReadCall(const engine::Command& command, engine::Args the_args, resp::Writer& writer,
           size_t most_reply_bytes, std::function<void(uint64_t steps)> give_way);
  ~ReadCall() = default;

  // Refuses another type, and allows the work for a document.
  const Content* Accept(Found found);

  const size_t reply_begin_;

 private:
  virtual Found LookUp(std::string_view name) = 0;

  const engine::Command& command_;
  const size_t most_reply_bytes_;
};

// A command that runs in its partition.
class Call final : public ReadCall {
 public:
  static void Run(engine::ExecContext& ctx, void (*handler)(Call&));
  static void Run(engine::ExecContext& ctx, Handler handler);

  engine::ExecContext& ctx;

  // ---- These throw Error.

  // nullptr: the key is missing.
  const Document* DocumentOf(const engine::Key& key);
  // Counts the work and the memory of an edit, or of a copy of a document.
  void Spend(size_t bytes);

 private:
  Call(engine::ExecContext& context, Handler reader);

  void RunOrStartOver(absl::FunctionRef<void()> handler);
  void GiveWay(uint64_t steps);
  Found LookUp(std::string_view name) override;

  const Handler reader_;  // nullptr: the command writes
  size_t looked_up_ = 0;
  size_t spent_bytes_ = 0;
};

// For a row. The function takes a Call or a ReadCall.
template <auto kHandler>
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
