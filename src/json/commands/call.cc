#include "json/commands/call.h"

#include "base/numbers.h"
#include "json/document/document_type.h"
#include "json/text/number.h"

namespace holdfast::json {
namespace {

struct StartsOver {};

// One of request/errors.h.
[[noreturn]] void ThrowCommon(std::string_view error) {
  const size_t blank = error.find(' ');
  throw Error{std::string(error.substr(blank + 1)), error.substr(0, blank)};
}

}  // namespace

Call::Call(engine::ExecContext& context)
    : ctx(context),
      args(context.args),
      reply(context.reply),
      work([this](uint64_t steps) {
        if (ctx.NeedsTime(work.steps())) throw StartsOver();
        ctx.GiveWay(steps);
      }),
      reply_begin_(context.reply.Mark()) {}

void Call::Run(engine::ExecContext& ctx, void (*handler)(Call&)) {
  // A receipt stores the reply, perhaps in a form that older nodes can't read.
  const bool stores = ctx.command.may_write() || ctx.reply.protocol() == resp::kAnyProtocol;
  if (stores && !ctx.MayWriteNewRecords(kDocumentType.protocol)) return;
  Call call(ctx);
  try {
    handler(call);
  } catch (const StartsOver&) {
    ctx.reply.out()->resize(call.reply_begin_);
  } catch (const Error& error) {
    ctx.reply.out()->resize(call.reply_begin_);
    ctx.Error(std::string(error.code) + " " + error.text);
  }
}

void Call::CheckMostArguments(size_t most) const {
  if (args.size() <= most) return;
  throw Error{"wrong number of arguments for '" + engine::FullName(ctx.command) + "' command"};
}

int64_t Call::IntegerAt(size_t i, int64_t otherwise) const {
  if (i < args.size() && !ParseInt64(args[i], &otherwise)) ThrowCommon(engine::kNotInteger);
  return otherwise;
}

const Document* Call::DocumentOf(const engine::Key& key) {
  if (!key) return nullptr;
  if (!key.Is(kDocumentType.type)) ThrowCommon(engine::kWrongType);
  const auto* const document = static_cast<const Document*>(key.object->collection());
  work.Allow(document->root().bytes());
  return document;
}

void Call::CheckReply(size_t more) const {
  if (reply.Mark() - reply_begin_ + more <= engine::ExecContext::kMaxRepeatedBytes) return;
  throw Error{"the reply of a JSON command may have 128 MB at most: ask for less at a time"};
}

void Call::Spend(size_t bytes) {
  if ((spent_bytes_ += bytes) > size_t{256} << 20) {
    throw Error{"a JSON command may take 256 MB to prepare its changes: make them in several"};
  }
  work.Step(bytes);
}

void Call::ReplyText(Value value) {
  CheckReply(value.bytes());
  work.Step(value.bytes());
  reply.BulkBegin(value.bytes());
  value.AppendTo(reply.out());
  reply.BulkEnd();
}

void Call::ReadEach(const Path& path, Kind kind, absl::FunctionRef<void(Value)> write) {
  const Document* const document = DocumentOf(ctx.FindForRead(args[1]));
  if (document == nullptr) return path.is_legacy ? reply.Null() : ThrowNoKey();
  const Matches matches = Select(document->root(), path.segments, &work);
  // As in Redis, only the commands on objects make no error of that.
  if (path.is_legacy && matches.empty() && kind == Kind::kObject) return reply.Null();
  ReplyEach(path, matches, [&](Value value) {
    if (value.kind() == kind) return write(value);
    path.is_legacy ? ThrowWrongKind(kind, value) : reply.Null();
  });
}

void Call::ReplyEach(const Path& path, const Matches& matches,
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
