// BF.*. A handler changes its key last, after all that may throw. What it has replied until an
// exception is discarded.
#include <absl/container/flat_hash_set.h>
#include <absl/strings/str_cat.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"
#include "bloom/filter.h"
#include "bloom/module.h"
#include "partition/context.h"
#include "partition/throwing_handler.h"

namespace holdfast::bloom {
namespace {

using commands::KeyAt;
using commands::Row;
using engine::Args;
using engine::ExecContext;
using enum engine::CommandFlag;
using enum engine::KeyFlag;

// Programs match these texts of Redis's.
constexpr std::string_view kNotFound = "ERR not found";
constexpr std::string_view kExists = "ERR item exists";
constexpr std::string_view kFull = "ERR non scaling filter is full";

struct Refusal {
  const std::string& Reply() const { return error; }

  std::string error;
};

void Require(bool condition, std::string_view error) {
  if (!condition) throw Refusal{std::string(error)};
}

void Require(const Status& status) {
  if (!status.ok()) throw Refusal{"ERR " + status.message()};
}

// One run of a command on its key.
class Call {
 public:
  explicit Call(ExecContext& context)
      : ctx(context),
        key(ctx.command.may_write() ? ctx.FindForWrite(ctx.args[1])
                                    : ctx.FindForRead(ctx.args[1])) {}

  // nullptr: the key is missing.
  const Filter* Find() const {
    Require(!key || key.Is(kFilterType.type), engine::kWrongType);
    return key ? &journal()->filter() : nullptr;
  }
  const Filter& Get() const {
    Require(Find() != nullptr, kNotFound);
    return journal()->filter();
  }

  // Counts work, in bytes that are copied. Only the journal knows whether a command will write a
  // base, so each begins like a short one, and starts over where it can give way.
  void Spend(uint64_t bytes) {
    const uint64_t steps = 1 + bytes / 64;
    steps_ += steps;
    if (ctx.NeedsTime(steps_)) throw engine::StartsOver();
    ctx.GiveWay(steps);
  }
  // Also counts the work of testing the item's bits.
  ItemHash Hash(std::string_view item, const Filter& filter) {
    Spend(item.size() + 8 * filter.Sum(&Layer::hashes));
    return ItemHash(item);
  }

  void Store(const Filter& filter) {
    Spend(filter.ByteCount());
    data::JournalChange change(kFilterType, journal());
    change.Replace(filter.Base());
    Spend(filter.ByteCount());
    Commit(std::move(change), 0);
  }
  void Edit(std::string edit) {
    data::JournalChange change(kFilterType, journal());
    change.Add(std::move(edit));
    Commit(std::move(change), journal()->MemoryBytes());
  }

  ExecContext& ctx;
  engine::Key key;

 private:
  const FilterJournal* journal() const {
    return key ? static_cast<const FilterJournal*>(key.object->collection()) : nullptr;
  }
  void Commit(data::JournalChange change, uint64_t bytes) {
    const auto [changes, head] = std::move(change).Finish(bytes, [this](size_t n) { Spend(n); });
    Spend(changes.bytes().size());
    ctx.Change(&key, kFilterType.type, changes, head);
    ctx.Notify(key, engine::kModuleEvents, ctx.command.name);
  }

  uint64_t steps_ = 0;
};

template <void (*kHandler)(Call&)>
void Handler(ExecContext& ctx) {
  engine::RunThrowingHandler<Refusal>(ctx, [&ctx] {
    Call call(ctx);
    kHandler(call);
  });
}

// What a new filter is made with.
struct Settings {
  void SetError(std::string_view text) {
    Require(ParseDouble(text, &error) && error > 0 && error < 1,
            "ERR bad error rate: it must be above 0 and below 1");
  }
  void SetCapacity(std::string_view text) {
    Require(ParseUint64(text, &capacity) && capacity > 0,
            "ERR bad capacity: it must be a positive integer");
  }
  // Reads EXPANSION or NONSCALING at args[*i], and leaves `i` at its last word.
  void ParseScaling(const ExecContext& ctx, size_t* i) {
    if (EqualsIgnoreCase(ctx.args[*i], "NONSCALING")) {
      scales = false;
    } else {
      Require(EqualsIgnoreCase(ctx.args[*i], "EXPANSION") && ++*i < ctx.args.size(),
              engine::kSyntaxError);
      Require(ParseUint64(ctx.args[*i], &expansion.emplace()) && *expansion <= 32768,
              "ERR bad expansion: it must be an integer from 0 to 32768");
    }
    Require(scales || expansion.value_or(0) == 0 || ctx.caller.from_source,
            "ERR NONSCALING can't be combined with EXPANSION");
  }
  Filter MakeFilter() const {
    Filter filter;
    filter.expansion = expansion.value_or(filter.expansion);
    filter.options = scales && filter.expansion > 0 ? kScaling : kNonScaling;
    // The rates of all layers, a half, a quarter and so on, add up to the whole.
    const double first_error = filter.options == kScaling ? error / 2 : error;
    Result<Layer> first = filter.NewLayer(static_cast<double>(capacity), first_error);
    Require(first.status());
    filter.layers.push_back(std::move(first).value());
    return filter;
  }

  double error = 0.01;
  uint64_t capacity = 100;
  std::optional<uint64_t> expansion;
  bool scales = true;
};

// Adds the items of one command, each of which has to see the bits of the earlier ones. The key
// stays untouched until Commit. Usually the new items become an edit. If they need a new layer, or
// are too many to be applied without giving way, they go into a copy, which becomes the new base.
class Adder {
 public:
  Adder(Call* call, const Settings& settings) : call_(*call), filter_(call->Find()) {
    if (filter_ == nullptr) filter_ = &copy_.emplace(settings.MakeFilter());
  }

  // Replies for the item.
  void Add(std::string_view item, bool is_last) {
    resp::Writer& reply = call_.ctx.reply;
    const ItemHash hash = call_.Hash(item, *filter_);
    if (filter_->Has(hash) || IsInEdit(hash)) return reply.Bool(false);
    if (last().items + edit_items_ >= last().capacity) {
      if (filter_->options == kNonScaling) {
        // A followed Redis has refused the item, too. An error would end the following.
        return call_.ctx.caller.from_source ? reply.Bool(false) : reply.Error(kFull);
      }
      Grow();
    }
    if (edit_items_ * last().hashes > kMostEditBits) SwitchToCopy();
    if (copy_.has_value()) {
      copy_->layers.back().Add(hash);
    } else {
      AppendLengthPrefixed(&edit_, item);
      ++edit_items_;
      for (uint64_t i = 0; !is_last && i < last().hashes; ++i) {
        edit_bits_.insert(last().BitOf(hash, i));
      }
    }
    reply.Bool(true);
  }

  void Commit() {
    if (copy_.has_value()) return call_.Store(*copy_);
    if (edit_items_ > 0) call_.Edit(std::move(edit_));
  }

 private:
  static constexpr uint64_t kMostEditBits = 500'000;

  const Layer& last() const { return filter_->layers.back(); }

  bool IsInEdit(const ItemHash& hash) const {
    if (edit_items_ == 0) return false;
    for (uint64_t i = 0; i < last().hashes; ++i) {
      const uint64_t bit = last().BitOf(hash, i);
      if (!last().IsSet(bit) && !edit_bits_.contains(bit)) return false;
    }
    return true;
  }

  // The layer is sized first, so that a filter at its limit isn't copied for each refusal.
  void Grow() {
    Result<Layer> next = filter_->NewLayer(
        static_cast<double>(last().capacity) * static_cast<double>(filter_->expansion),
        last().error / 2);
    Require(next.status());
    SwitchToCopy();
    copy_->layers.push_back(std::move(next).value());
  }

  void SwitchToCopy() {
    if (copy_.has_value()) return;
    call_.Spend(filter_->ByteCount());
    filter_ = &copy_.emplace(*filter_);
    CHECK(copy_->Apply(edit_));
    edit_items_ = 0;
  }

  Call& call_;
  const Filter* filter_;  // the key's, or the copy
  std::optional<Filter> copy_;
  std::string edit_{kAddItems};
  uint64_t edit_items_ = 0;                  // 0 with a copy
  absl::flat_hash_set<uint64_t> edit_bits_;  // of the last layer
};

void AddEach(Call& call, Args items, const Settings& settings = {}) {
  Adder adder(&call, settings);
  for (size_t i = 0; i < items.size(); ++i) adder.Add(items[i], i + 1 == items.size());
  adder.Commit();
}

void Reserve(Call& call) {
  const Args args = call.ctx.args;
  Settings settings;
  settings.SetError(args[2]);
  settings.SetCapacity(args[3]);
  for (size_t i = 4; i < args.size(); ++i) settings.ParseScaling(call.ctx, &i);
  Require(call.Find() == nullptr, kExists);
  call.Store(settings.MakeFilter());
  call.ctx.reply.Ok();
}

void Add(Call& call) { AddEach(call, call.ctx.args.subspan(2)); }

void Madd(Call& call) {
  call.ctx.reply.Array(call.ctx.args.size() - 2);
  Add(call);
}

void Insert(Call& call) {
  const Args args = call.ctx.args;
  Settings settings;
  bool creates = true;
  bool is_sized = false;
  size_t i = 2;
  for (; i + 1 < args.size() && !EqualsIgnoreCase(args[i], "ITEMS"); ++i) {
    if (EqualsIgnoreCase(args[i], "NOCREATE")) {
      creates = false;
    } else if (EqualsIgnoreCase(args[i], "CAPACITY")) {
      settings.SetCapacity(args[++i]);
      is_sized = true;
    } else if (EqualsIgnoreCase(args[i], "ERROR")) {
      settings.SetError(args[++i]);
      is_sized = true;
    } else {
      settings.ParseScaling(call.ctx, &i);
    }
  }
  Require(++i < args.size(), "ERR BF.INSERT needs ITEMS and at least one item");
  Require(creates || call.Find() != nullptr, kNotFound);
  Require(creates || !is_sized || call.ctx.caller.from_source,
          "ERR NOCREATE can't be combined with CAPACITY or ERROR");
  call.ctx.reply.Array(args.size() - i);
  AddEach(call, args.subspan(i), settings);
}

// As in Redis, a key of another type has no items.
void Exists(Call& call) {
  const Filter* const filter = call.key.Is(kFilterType.type) ? call.Find() : nullptr;
  for (const std::string_view item : call.ctx.args.subspan(2)) {
    call.ctx.reply.Bool(filter != nullptr && filter->Has(call.Hash(item, *filter)));
  }
}

void Mexists(Call& call) {
  call.ctx.reply.Array(call.ctx.args.size() - 2);
  Exists(call);
}

void Card(Call& call) {
  const Filter* const filter = call.Find();
  call.ctx.reply.Integer(filter == nullptr ? 0 : static_cast<int64_t>(filter->Sum(&Layer::items)));
}

void Info(Call& call) {
  struct Fact {
    std::string_view option;
    std::string_view name;
    uint64_t value;
    bool is_null = false;
  };
  const Args args = call.ctx.args;
  if (args.size() > 3) return call.ctx.ErrorArity();
  const Filter& filter = call.Get();
  std::vector<Fact> facts = {
      {"CAPACITY", "Capacity", filter.Sum(&Layer::capacity)},
      {"SIZE", "Size", call.key.object->collection()->MemoryBytes()},
      {"FILTERS", "Number of filters", filter.layers.size()},
      {"ITEMS", "Number of items inserted", filter.Sum(&Layer::items)},
      {"EXPANSION", "Expansion rate", filter.expansion, filter.options == kNonScaling},
  };
  if (args.size() == 3) {
    std::erase_if(facts, [&](const Fact& fact) { return !EqualsIgnoreCase(fact.option, args[2]); });
    Require(!facts.empty(), "ERR BF.INFO takes CAPACITY, SIZE, FILTERS, ITEMS or EXPANSION");
  }
  call.ctx.reply.ByProtocol([&facts](resp::Writer& reply) {
    const bool has_names = facts.size() > 1 || reply.resp3();
    has_names ? reply.Map(facts.size()) : reply.Array(1);
    for (const Fact& fact : facts) {
      if (has_names) reply.Simple(fact.name);
      fact.is_null ? reply.Null() : reply.Integer(static_cast<int64_t>(fact.value));
    }
  });
}

void Debug(Call& call) {
  const Filter& filter = call.Get();
  resp::Writer& reply = call.ctx.reply;
  reply.Array(1 + filter.layers.size());
  reply.Bulk(absl::StrCat("size:", filter.Sum(&Layer::items)));
  for (const Layer& layer : filter.layers) {
    reply.Bulk(absl::StrCat("bytes:", layer.bytes.size(), " bits:", layer.bits,
                            " hashes:", layer.hashes, " capacity:", layer.capacity,
                            " size:", layer.items, " ratio:", layer.error));
  }
}

// The iterator of the header is 1, and that of another chunk is 1 more than the offset of its end.
uint64_t IteratorOf(const Call& call) {
  uint64_t iterator;
  Require(ParseUint64(call.ctx.args[2], &iterator), engine::kNotInteger);
  return iterator;
}

void ScanDump(Call& call) {
  constexpr size_t kChunkBytes = 1 << 20;
  const auto answer = [&reply = call.ctx.reply](uint64_t next, std::string_view chunk) {
    reply.Array(2);
    reply.Integer(static_cast<int64_t>(next));
    reply.Bulk(chunk);
  };
  const uint64_t iterator = IteratorOf(call);
  const Filter& filter = call.Get();
  if (iterator == 0) return answer(1, filter.Header());
  const std::optional<Filter::Position> at = filter.Locate(iterator - 1, 1);
  if (!at.has_value()) return answer(0, "");
  const std::string_view bytes = filter.layers[at->layer].bytes;
  const std::string_view chunk = bytes.substr(at->offset, kChunkBytes);
  answer(iterator + chunk.size(), chunk);
}

void LoadChunk(Call& call) {
  const uint64_t iterator = IteratorOf(call);
  const std::string_view chunk = call.ctx.args[3];
  Require(call.Find() != nullptr || iterator == 1, kNotFound);
  if (iterator == 1) {
    Filter filter;
    ByteReader in(chunk);
    Require(filter.ReadHeader(&in));
    Require(in.empty() ? Status::Ok() : DamagedFilter());
    call.Store(filter);
  } else {
    const uint64_t offset = iterator - 1 - chunk.size();
    Require(iterator > chunk.size() && call.Get().Locate(offset, chunk.size()).has_value(),
            "ERR the chunk doesn't fit the filter at this iterator");
    call.Spend(chunk.size());
    std::string edit{kLoadChunk};
    AppendVarint(&edit, offset);
    call.Edit(std::move(edit.append(chunk)));
  }
  call.ctx.reply.Ok();
}

constexpr engine::KeySpec kReadsKey = KeyAt(1, kKeyRo | kKeyAccess);
constexpr engine::KeySpec kAddsToKey = KeyAt(1, kKeyRw | kKeyInsert);

constexpr Row kRows[] = {
    Row("bf.reserve", Handler<Reserve>, -4, kWrite | kDenyOom, kAddsToKey, "1.0.0",
        "key error_rate capacity [EXPANSION expansion] [NONSCALING]",
        "Makes an empty Bloom filter of a chosen size", "O(B) for B bytes"),
    Row("bf.add", Handler<Add>, 3, kWrite | kDenyOom, kAddsToKey, "1.0.0", "key item",
        "Puts an item into a Bloom filter, and says whether it was new",
        "O(H) for H hashes of all sub-filters, amortized"),
    Row("bf.madd", Handler<Madd>, -3, kWrite | kDenyOom, kAddsToKey, "1.0.0", "key item [item ...]",
        "Puts several items into a Bloom filter", "That of BF.ADD for each"),
    Row("bf.insert", Handler<Insert>, -4, kWrite | kDenyOom, kAddsToKey, "1.0.0",
        "key [CAPACITY capacity] [ERROR error] [EXPANSION expansion] [NOCREATE] [NONSCALING] "
        "ITEMS item [item ...]",
        "Does the same as BF.MADD, with settings for a missing filter", "That of BF.ADD for each"),
    Row("bf.exists", Handler<Exists>, 3, kReadonly, kReadsKey, "1.0.0", "key item",
        "Says whether a Bloom filter may have an item", "O(H) for H hashes of all sub-filters"),
    Row("bf.mexists", Handler<Mexists>, -3, kReadonly, kReadsKey, "1.0.0", "key item [item ...]",
        "Says which of several items a Bloom filter may have", "That of BF.EXISTS for each"),
    Row("bf.card", Handler<Card>, 2, kReadonly | kFast, kReadsKey, "2.4.4", "key",
        "Counts the items that were new to a Bloom filter", "O(S) for S sub-filters"),
    Row("bf.info", Handler<Info>, -2, kReadonly | kFast, kReadsKey, "1.0.0",
        "key [CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION]",
        "Describes the size and growth of a Bloom filter", "O(S) for S sub-filters"),
    Row("bf.debug", Handler<Debug>, 2, kReadonly, kReadsKey, "1.0.0", "key",
        "Describes each sub-filter of a Bloom filter", "O(S) for S sub-filters"),
    Row("bf.scandump", Handler<ScanDump>, 3, kReadonly, kReadsKey, "1.0.0", "key iterator",
        "Reads the next chunk of a Bloom filter, for BF.LOADCHUNK", "O(B) for B bytes returned"),
    Row("bf.loadchunk", Handler<LoadChunk>, 4, kWrite | kDenyOom, KeyAt(1, kKeyRw | kKeyUpdate),
        "1.0.0", "key iterator data", "Writes a chunk that BF.SCANDUMP has read",
        "O(B) for B bytes written"),
};

}  // namespace

engine::Module MakeModule() {
  return {.name = "bf",
          .group = "bloom",
          .heading = "Bloom filters",
          .type = &kFilterType,
          .rows = {kRows}};
}

}  // namespace holdfast::bloom
