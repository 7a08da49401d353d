#include "request/history_request.h"

#include <algorithm>

#include "base/numbers.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

constexpr std::string_view kBadLimit = "ERR LIMIT must be a positive integer";

// Reads options one after the other. The first error ends that.
class HistoryOptions {
 public:
  HistoryOptions(Args args, size_t first) : args_(args), next_(first) {}

  bool more() const { return error_.empty() && next_ < args_.size(); }
  std::string_view error() const { return error_; }
  void Refuse(std::string_view error) { error_ = error; }

  // Whether this option is next. Then it is taken.
  bool Take(std::string_view option) {
    if (!EqualsIgnoreCase(args_[next_], option)) return false;
    ++next_;
    return true;
  }
  std::string_view TakeText() {
    if (next_ < args_.size()) return args_[next_++];
    error_ = kSyntaxError;
    return {};
  }
  uint64_t TakeNumber(uint64_t least = 0, std::string_view error = kNotInteger) {
    uint64_t number = 0;
    const std::string_view text = TakeText();
    if (error_.empty() && (!ParseUint64(text, &number) || number < least || number > INT64_MAX)) {
      error_ = error;
    }
    return number;
  }

  bool TakeBound(data::NameRange* names) {
    if (Take("FROM")) {
      names->from = std::max<std::string_view>(names->from, TakeText());
    } else if (Take("TO")) {
      const std::string_view to = TakeText();
      if (!names->to.has_value() || to < *names->to) names->to = to;
    } else {
      return false;
    }
    return true;
  }
  bool TakeMoment(std::optional<PastMoment>* moment) {
    const bool is_time = Take("ASOF");
    if (!is_time && !Take("REV")) return false;
    if (moment->has_value()) error_ = kSyntaxError;
    *moment = {is_time, TakeNumber()};
    return true;
  }

 private:
  const Args args_;
  size_t next_;
  std::string_view error_;
};

void WriteState(resp::Writer& writer, const data::Change& change, bool with_value) {
  with_value&& change.is_set() ? writer.Bulk(change.value) : writer.Null();
  writer.Integer(static_cast<int64_t>(change.revision));
  writer.Integer(static_cast<int64_t>(change.created));
  writer.Integer(change.version);
}

}  // namespace

std::string OnlyStringsIn(std::string_view prefix) {
  return "WRONGTYPE the history '" + std::string(prefix) + "' has only strings";
}

std::string_view ParseGetrev(Args args, std::optional<PastMoment>* moment) {
  if (args.size() == 2) return {};
  HistoryOptions options(args, 2);
  return args.size() == 4 && options.TakeMoment(moment) ? options.error() : kSyntaxError;
}

std::string_view ParseRange(Args args, RangeRequest* request) {
  request->names = data::NameRange::OfPrefix(args[1]);
  HistoryOptions options(args, 2);
  while (options.more()) {
    if (options.Take("REVERSE")) {
      request->reverse = true;
    } else if (options.Take("LIMIT")) {
      request->limit = options.TakeNumber(1, kBadLimit);
    } else if (options.Take("NOVALUES")) {
      request->with_values = false;
    } else if (options.Take("COUNT")) {
      request->only_count = true;
    } else if (!options.TakeBound(&request->names) && !options.TakeMoment(&request->moment)) {
      options.Refuse(kSyntaxError);
    }
  }
  return request->only_count && !request->with_values ? kSyntaxError : options.error();
}

std::string_view ParseChanges(Args args, bool is_feed, ChangesRequest* request) {
  request->names = data::NameRange::OfPrefix(args[0]);
  HistoryOptions options(args, 1);
  if (!options.Take("AFTER")) return kSyntaxError;
  request->after = options.TakeNumber();
  while (options.more()) {
    if (!is_feed && options.Take("LIMIT")) {
      request->limit = options.TakeNumber(1, kBadLimit);
    } else if (!is_feed && options.Take("BLOCK")) {
      request->block_ms = static_cast<int64_t>(
          options.TakeNumber(0, "ERR timeout is not an integer or out of range"));
    } else if (options.Take("PREV")) {
      request->with_previous = true;
    } else if (options.Take("NOVALUES")) {
      request->with_values = false;
    } else if (!options.TakeBound(&request->names)) {
      options.Refuse(kSyntaxError);
    }
  }
  return options.error();
}

void WriteKey(resp::Writer& writer, const data::Change& key, bool with_value) {
  writer.Raw("*5\r\n");
  writer.Bulk(key.name);
  WriteState(writer, key, with_value);
}

void WriteChange(resp::Writer& writer, const ChangesRequest& request, const data::Change& change,
                 const data::Change* previous) {
  writer.Array(request.with_previous ? 7 : 6);
  writer.Bulk(change.is_set()                               ? "set"
              : change.kind == data::Change::Kind::kExpired ? "expired"
                                                            : "del");
  writer.Bulk(change.name);
  WriteState(writer, change, request.with_values);
  if (!request.with_previous) return;
  if (previous == nullptr) return writer.NullArray();
  writer.Array(4);
  WriteState(writer, *previous, request.with_values);
}

}  // namespace holdfast::engine
