#include "json/commands/call.h"

#include "base/numbers.h"
#include "json/commands/deferred_read.h"
#include "json/document/document_type.h"
#include "json/text/number.h"
#include "partition/partition.h"
#include "partition/throwing_handler.h"

namespace holdfast::json {
namespace {

// One of request/errors.h.
[[noreturn]] void ThrowCommon(std::string_view error) {
  const size_t blank = error.find(' ');
  throw Error{std::string(error.substr(blank + 1)), error.substr(0, blank)};
}

}  // namespace

// ---- In the partition

Call::Call(engine::ExecContext& context, Handler reader)
    : ReadCall(context.command, context.args, context.reply, context.most_reply_bytes(),
               [this](uint64_t steps) { GiveWay(steps); }),
      ctx(context),
      reader_(reader) {}

void Call::Run(engine::ExecContext& ctx, void (*handler)(Call&)) {
  Call call(ctx, /*reader=*/nullptr);
  call.RunOrStartOver([&] { handler(call); });
}

void Call::Run(engine::ExecContext& ctx, Handler handler) {
  Call call(ctx, handler);
  call.RunOrStartOver([&] { handler(call); });
}

void Call::RunOrStartOver(absl::FunctionRef<void()> handler) {
  engine::RunThrowingHandler<Error>(ctx, handler);
}

void Call::GiveWay(uint64_t steps) {
  const bool is_long = work.steps() >= ctx.partition().runs().long_elements();
  const bool defers = is_long && reader_ != nullptr && ctx.MayDefer();
  if (defers && DeferRead(ctx, reader_, looked_up_)) throw engine::StartsOver();
  if (ctx.NeedsTime(work.steps())) throw engine::StartsOver();
  ctx.GiveWay(steps);
}

ReadCall::Found Call::LookUp(std::string_view name) {
  ++looked_up_;
  return Found::In(ctx.FindForRead(name));
}

const Document* Call::DocumentOf(const engine::Key& key) {
  if (Accept(Found::In(key)) == nullptr) return nullptr;
  return static_cast<const Document*>(key.object->collection());
}

void Call::Spend(size_t bytes) {
  if ((spent_bytes_ += bytes) > size_t{256} << 20) {
    throw Error{"a JSON command may take 256 MB to prepare its changes: make them in several"};
  }
  work.Step(bytes);
}

// ---- Anywhere

ReadCall::Found ReadCall::Found::In(const engine::Key& key) {
  if (!key.Is(kDocumentType.type)) return {.has_other_type = static_cast<bool>(key)};
  return {&static_cast<const Document*>(key.object->collection())->content()};
}

ReadCall::ReadCall(const engine::Command& command, engine::Args the_args, resp::Writer& writer,
                   size_t most_reply_bytes, std::function<void(uint64_t steps)> give_way)
    : args(the_args),
      reply(writer),
      work(std::move(give_way)),
      reply_begin_(writer.Mark()),
      command_(command),
      most_reply_bytes_(most_reply_bytes) {}

void ReadCall::CheckMostArguments(size_t most) const {
  if (args.size() <= most) return;
  throw Error{"wrong number of arguments for '" + engine::FullName(command_) + "' command"};
}

int64_t ReadCall::IntegerAt(size_t i, int64_t otherwise) const {
  if (i < args.size() && !ParseInt64(args[i], &otherwise)) ThrowCommon(engine::kNotInteger);
  return otherwise;
}

const Content* ReadCall::Accept(Found found) {
  if (found.has_other_type) ThrowCommon(engine::kWrongType);
  if (found.content != nullptr) work.Allow(found.content->root().bytes());
  return found.content;
}

void ReadCall::CheckReply(size_t more) const {
  if (reply.Mark() - reply_begin_ + more <= most_reply_bytes_) return;
  if (most_reply_bytes_ < engine::ExecContext::kMaxRepeatedBytes)
    ThrowCommon(engine::kReplyTooLong);
  throw Error{"the reply of a JSON command may have 128 MB at most: ask for less at a time"};
}

void ReadCall::ReplyText(Value value) {
  CheckReply(value.bytes());
  work.Step(value.bytes());
  reply.BulkBegin(value.bytes());
  value.AppendTo(reply.out());
  reply.BulkEnd();
}

void ReadCall::ReadEach(const Path& path, Kind kind, absl::FunctionRef<void(Value)> write) {
  const Content* const document = DocumentAt(1);
  if (document == nullptr) return path.is_legacy ? reply.Null() : ThrowNoKey();
  const Matches matches = Select(document->root(), path.segments, &work);
  // As in Redis, only the commands on objects make no error of that.
  if (path.is_legacy && matches.empty() && kind == Kind::kObject) return reply.Null();
  ReplyEach(path, matches, [&](Value value) {
    if (value.kind() == kind) return write(value);
    path.is_legacy ? ThrowWrongKind(kind, value) : reply.Null();
  });
}

void ReadCall::ReplyEach(const Path& path, const Matches& matches,
                         absl::FunctionRef<void(Value)> write) {
  if (path.is_legacy) return matches.empty() ? ThrowNoPath(path) : write(matches[0].value);
  reply.Array(matches.size());
  for (const Match& match : matches) {
    work.Step(match.value.text().size());
    write(match.value);
    CheckReply();
  }
}

std::string_view TypeName(Value value) {
  const bool is_integer = value.kind() == Kind::kNumber && IsInteger(value.text());
  return is_integer ? "integer" : KindName(value.kind());
}

void WriteNumber(std::string_view text, resp::Writer* reply) {
  int64_t integer;
  ParseInt64(text, &integer) ? reply->Integer(integer) : reply->NumberText(text);
}

void ThrowNoKey() { throw Error{"could not perform this operation on a key that doesn't exist"}; }

void ThrowNoPath(const Path& path) {
  throw Error{"Path '" + std::string(path.text.substr(0, 200)) + "' does not exist"};
}

void ThrowWrongKind(Kind expected, Value found) {
  throw Error{"wrong type of path value - expected " + std::string(KindName(expected)) +
                  " but found " + std::string(TypeName(found)),
              "WRONGTYPE"};
}

}  // namespace holdfast::json
