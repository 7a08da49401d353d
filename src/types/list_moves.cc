// Commands that move elements between lists, take them from one of several, or wait for them.
#include <algorithm>
#include <string>

#include "base/numbers.h"
#include "partition/partition.h"
#include "types/blocking.h"
#include "types/list_change.h"
#include "types/options.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using data::ListObject;
using data::ObjectType;
using engine::ExecContext;
using engine::Key;

bool ParseEnd(ExecContext& ctx, size_t i, End* end) {
  if (EqualsIgnoreCase(ctx.args[i], "LEFT")) {
    *end = End::kFront;
  } else if (EqualsIgnoreCase(ctx.args[i], "RIGHT")) {
    *end = End::kBack;
  } else {
    ctx.Error(engine::kSyntaxError);
    return false;
  }
  return true;
}

// REQUIRES: the source is a list.
void MoveItem(ExecContext& ctx, Key source, End from, End to) {
  const bool same = ctx.args[1] == ctx.args[2];
  Key target = same ? source : ctx.FindForWrite(ctx.args[2]);
  if (!ctx.IsOrMissing(target, ObjectType::kList)) return;
  const ListObject* list = ListAt(source);
  const ListObject::Item item = list->At(from == End::kFront ? 0 : list->size() - 1);
  const std::string value(item.value);
  if (same) {
    ListChange change(ctx, &source);
    // Pushed first, so that a list of one item isn't deleted in between.
    const int64_t position = item.position;
    if (list->size() > 1 && from != to) {
      change.Push(to, value);
      change.Delete(position);
    } else {
      change.Set(position, value);
    }
    change.Emit(PushEvent(to));
    ctx.Notify(source, engine::kListEvents, PopEvent(from));
  } else {
    ListChange change(ctx, &target);
    change.Push(to, value);
    change.Emit(PushEvent(to));
    Pop(ctx, &source, from, 1);
  }
  ctx.reply.Bulk(value);
}

void MoveOrNull(ExecContext& ctx, End from, End to) {
  const Key source = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(source, ObjectType::kList)) return;
  if (source) {
    MoveItem(ctx, source, from, to);
  } else {
    ctx.reply.Null();
  }
}

void MoveOrWait(ExecContext& ctx, End from, End to, int64_t timeout_ms) {
  const FirstKey source = FindFirst(ctx, 1, 2, ObjectType::kList);
  if (source.found == FirstKey::Found::kYes) {
    MoveItem(ctx, source.key, from, to);
  } else if (source.found == FirstKey::Found::kNo && ctx.caller.in_transaction) {
    ctx.reply.Null();
  } else if (source.found == FirstKey::Found::kNo) {
    WaitForKeys(ctx, 1, 2, timeout_ms, source);
  }
}

// How LMOVEM moves items.
struct MoveMany {
  End from = End::kFront;
  End to = End::kFront;
  uint64_t count = 1;
  bool exactly = false;     // all or none of them
  bool one_by_one = false;  // each is pushed before the next one is popped
};

// Arguments 3 and 4, and those from `options_at` on.
bool ParseMoveMany(ExecContext& ctx, size_t options_at, MoveMany* move) {
  if (!ParseEnd(ctx, 3, &move->from) || !ParseEnd(ctx, 4, &move->to)) return false;
  if (ctx.args.size() == options_at) return true;
  bool valid = ctx.args.size() == options_at + 3;
  if (valid) {
    move->exactly = EqualsIgnoreCase(ctx.args[options_at], "EXACTLY");
    move->one_by_one = EqualsIgnoreCase(ctx.args[options_at + 2], "OBO");
    valid = (move->exactly || EqualsIgnoreCase(ctx.args[options_at], "COUNT")) &&
            (move->one_by_one || EqualsIgnoreCase(ctx.args[options_at + 2], "BULK"));
  }
  if (!valid) {
    ctx.Error(engine::kSyntaxError);
    return false;
  }
  int64_t count;
  if (!ParseInt64(ctx.args[options_at + 1], &count) || count <= 0) {
    ctx.Error("ERR count should be greater than 0");
    return false;
  }
  move->count = static_cast<uint64_t>(count);
  return true;
}

// REQUIRES: the source is a list with enough items.
void MoveItems(ExecContext& ctx, Key source, const MoveMany& move) {
  const bool same = ctx.args[1] == ctx.args[2];
  Key target = same ? source : ctx.FindForWrite(ctx.args[2]);
  if (!ctx.IsOrMissing(target, ObjectType::kList)) return;
  const ListObject* list = ListAt(source);
  const uint64_t count = std::min(move.count, list->size());
  // As they will lie in the target.
  Items items;
  std::vector<int64_t> positions;
  list->Walk(move.from == End::kFront ? 0 : list->size() - 1, move.from == End::kBack,
             [&](const ListObject::Item& item) {
               items.emplace_back(item.value);
               positions.push_back(item.position);
               return items.size() < count;
             });
  const bool turns = move.one_by_one ? move.to == End::kFront : move.from == End::kBack;
  if (turns) std::reverse(items.begin(), items.end());
  ListChange change(ctx, &target);
  for (size_t i = 0; i < items.size(); ++i) {
    change.Push(move.to, move.to == End::kBack ? items[i] : items[items.size() - 1 - i]);
  }
  if (same) {
    // Only now, so that the list isn't empty in between.
    for (const int64_t position : positions) change.Delete(position);
    change.Emit(PushEvent(move.to));
    ctx.Notify(target, engine::kListEvents, PopEvent(move.from));
  } else {
    change.Emit(PushEvent(move.to));
    Pop(ctx, &source, move.from, count);
  }
  ReplyItems(ctx, items);
}

// BLPOP and BRPOP.
void PopOrWait(ExecContext& ctx, End end) {
  const size_t end_at = ctx.args.size() - 1;
  int64_t timeout_ms;
  if (!ParseTimeoutSeconds(ctx, end_at, &timeout_ms)) return;
  FirstKey first = FindFirst(ctx, 1, end_at, ObjectType::kList);
  if (first.found == FirstKey::Found::kNo) WaitForKeys(ctx, 1, end_at, timeout_ms, first);
  if (first.found != FirstKey::Found::kYes) return;
  const Items items = Pop(ctx, &first.key, end, 1);
  ctx.reply.Array(2);
  ctx.reply.Bulk(ctx.args[first.at]);
  ctx.reply.Bulk(items[0]);
}

// REQUIRES: first.found is kYes.
void PopMany(ExecContext& ctx, FirstKey* first, const PopFromKeys& options) {
  const End end = options.from_back ? End::kBack : End::kFront;
  const Items items = Pop(ctx, &first->key, end, options.count);
  ctx.reply.Array(2);
  ctx.reply.Bulk(ctx.args[first->at]);
  ReplyItems(ctx, items);
}

void Lmove(ExecContext& ctx) {
  End from;
  End to;
  if (ParseEnd(ctx, 3, &from) && ParseEnd(ctx, 4, &to)) MoveOrNull(ctx, from, to);
}

void Lmovem(ExecContext& ctx) {
  MoveMany move;
  if (!ParseMoveMany(ctx, 5, &move)) return;
  const Key source = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(source, ObjectType::kList)) return;
  if (source && (!move.exactly || ListAt(source)->size() >= move.count)) {
    MoveItems(ctx, source, move);
  } else if (move.exactly) {
    ctx.reply.Null();
  } else {
    ctx.reply.Array(0);
  }
}

void Rpoplpush(ExecContext& ctx) { MoveOrNull(ctx, End::kBack, End::kFront); }

void Lmpop(ExecContext& ctx) {
  PopFromKeys options;
  if (!ParsePopFromKeys(ctx, 1, "LEFT", "RIGHT", &options)) return;
  FirstKey first = FindFirst(ctx, options.first, options.end_at, ObjectType::kList);
  if (first.found == FirstKey::Found::kYes) PopMany(ctx, &first, options);
  if (first.found == FirstKey::Found::kNo) ctx.reply.NullArray();
}

void Blpop(ExecContext& ctx) { PopOrWait(ctx, End::kFront); }
void Brpop(ExecContext& ctx) { PopOrWait(ctx, End::kBack); }

void Blmove(ExecContext& ctx) {
  End from;
  End to;
  int64_t timeout_ms;
  if (!ParseEnd(ctx, 3, &from) || !ParseEnd(ctx, 4, &to)) return;
  if (ParseTimeoutSeconds(ctx, 5, &timeout_ms)) MoveOrWait(ctx, from, to, timeout_ms);
}

void Blmovem(ExecContext& ctx) {
  MoveMany move;
  int64_t timeout_ms;
  if (!ParseMoveMany(ctx, 6, &move) || !ParseTimeoutSeconds(ctx, 5, &timeout_ms)) return;
  FirstKey source = FindFirst(ctx, 1, 2, ObjectType::kList, [&move](const Key& key) {
    return !move.exactly || ListAt(key)->size() >= move.count;
  });
  // Too few for this one may be enough for others.
  source.others_may_take |= move.exactly;
  if (source.found == FirstKey::Found::kYes) {
    MoveItems(ctx, source.key, move);
  } else if (source.found == FirstKey::Found::kNo && ctx.caller.in_transaction) {
    ctx.reply.Null();
  } else if (source.found == FirstKey::Found::kNo) {
    WaitForKeys(ctx, 1, 2, timeout_ms, source);
  }
}

void Brpoplpush(ExecContext& ctx) {
  int64_t timeout_ms;
  if (ParseTimeoutSeconds(ctx, 3, &timeout_ms)) {
    MoveOrWait(ctx, End::kBack, End::kFront, timeout_ms);
  }
}

void Blmpop(ExecContext& ctx) {
  int64_t timeout_ms;
  PopFromKeys options;
  if (!ParsePopFromKeys(ctx, 2, "LEFT", "RIGHT", &options) ||
      !ParseTimeoutSeconds(ctx, 1, &timeout_ms)) {
    return;
  }
  FirstKey first = FindFirst(ctx, options.first, options.end_at, ObjectType::kList);
  if (first.found == FirstKey::Found::kYes) PopMany(ctx, &first, options);
  if (first.found == FirstKey::Found::kNo) {
    WaitForKeys(ctx, options.first, options.end_at, timeout_ms, first);
  }
}

// Of LMOVEM and BLMOVEM.
uint64_t EndsOfMany(engine::Args args) {
  int64_t count;
  return ParseInt64(args[args.size() - 2], &count) && count > 0 ? static_cast<uint64_t>(count) : 1;
}

constexpr Row kListMoveRows[] = {
    Row("lmove", Lmove, 5, kWrite | kDenyOom, KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "6.2.0",
        "source destination <LEFT | RIGHT> <LEFT | RIGHT>",
        "Moves an element from an end of one list to an end of another", "O(1)")
        .Elements(ElementUse::kEnd)
        .MoreKeys(KeyAt(2, kKeyRw | kKeyInsert)),
    Row("lmovem", Lmovem, -5, kWrite | kDenyOom, KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete),
        "8.10.0",
        "source destination <LEFT | RIGHT> <LEFT | RIGHT> [<COUNT count | EXACTLY exactly> <OBO | "
        "BULK>]",
        "Moves several elements from an end of one list to an end of another",
        "O(N) for N elements moved")
        .Elements(ElementUse::kCountedEnd)
        .Ends(EndsOfMany)
        .MoreKeys(KeyAt(2, kKeyRw | kKeyInsert)),
    Row("rpoplpush", Rpoplpush, 3, kWrite | kDenyOom, KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete),
        "1.2.0", "source destination", "Moves the tail of one list to the head of another", "O(1)")
        .Elements(ElementUse::kEnd)
        .MoreKeys(KeyAt(2, kKeyRw | kKeyInsert)),
    Row("lmpop", Lmpop, -4, kWrite | kMovableKeys,
        CountedKeys(1, 1, kKeyRw | kKeyAccess | kKeyDelete), "7.0.0",
        "numkeys key [key ...] <LEFT | RIGHT> [COUNT count]",
        "Takes elements from an end of the first list that has any",
        "O(K + N) for K keys and N elements taken")
        .Elements(ElementUse::kCountedEnd),
    Row("blpop", Blpop, -3, kWrite | kBlocking,
        KeysFrom(1, -2, 1, kKeyRw | kKeyAccess | kKeyDelete), "2.0.0", "key [key ...] timeout",
        "Takes the head of the first list that has one, or waits", "O(N) for N keys")
        .Elements(ElementUse::kEnd)
        .Timeout(SecondsAt<-1>),
    Row("brpop", Brpop, -3, kWrite | kBlocking,
        KeysFrom(1, -2, 1, kKeyRw | kKeyAccess | kKeyDelete), "2.0.0", "key [key ...] timeout",
        "Takes the tail of the first list that has one, or waits", "O(N) for N keys")
        .Elements(ElementUse::kEnd)
        .Timeout(SecondsAt<-1>),
    Row("blmove", Blmove, 6, kWrite | kDenyOom | kBlocking,
        KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "6.2.0",
        "source destination <LEFT | RIGHT> <LEFT | RIGHT> timeout",
        "Does LMOVE, and waits while the source is empty", "O(1)")
        .Elements(ElementUse::kEnd)
        .MoreKeys(KeyAt(2, kKeyRw | kKeyInsert))
        .Timeout(SecondsAt<5>),
    Row("blmovem", Blmovem, -6, kWrite | kDenyOom | kBlocking,
        KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "8.10.0",
        "source destination <LEFT | RIGHT> <LEFT | RIGHT> timeout [<COUNT count | EXACTLY exactly> "
        "<OBO | BULK>]",
        "Does LMOVEM, and waits until the source has enough", "O(N) for N elements moved")
        .Elements(ElementUse::kCountedEnd)
        .Ends(EndsOfMany)
        .MoreKeys(KeyAt(2, kKeyRw | kKeyInsert))
        .Timeout(SecondsAt<5>),
    Row("brpoplpush", Brpoplpush, 4, kWrite | kDenyOom | kBlocking,
        KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "2.2.0", "source destination timeout",
        "Does RPOPLPUSH, and waits while the source is empty", "O(1)")
        .Elements(ElementUse::kEnd)
        .MoreKeys(KeyAt(2, kKeyRw | kKeyInsert))
        .Timeout(SecondsAt<3>),
    Row("blmpop", Blmpop, -5, kWrite | kBlocking | kMovableKeys,
        CountedKeys(2, 1, kKeyRw | kKeyAccess | kKeyDelete), "7.0.0",
        "timeout numkeys key [key ...] <LEFT | RIGHT> [COUNT count]",
        "Does LMPOP, and waits while all the lists are empty",
        "O(K + N) for K keys and N elements taken")
        .Elements(ElementUse::kCountedEnd)
        .Timeout(SecondsAt<1>),
};

}  // namespace

Rows ListMoveRows() { return kListMoveRows; }

}  // namespace holdfast::commands
