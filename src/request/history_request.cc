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

template <typename Request>
void WriteState(resp::Writer& writer, const Request& request, const data::Change& change) {
  (request.with_values && change.is_set()) ? writer.Bulk(change.value) : writer.Null();
  writer.Integer(static_cast<int64_t>(change.revision));
  writer.Integer(static_cast<int64_t>(change.created));
  writer.Integer(change.version);
  if (request.with_session) writer.Integer(static_cast<int64_t>(change.session));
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
    } else if (options.Take("WITHSESSION")) {
      request->with_session = true;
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
  using Start = ChangesRequest::Start;
  if (options.Take("SINCE")) {
    request->start = Start::kTime;
    request->since_ms = static_cast<int64_t>(options.TakeNumber());
  } else if (!options.Take("AFTER")) {
    return kSyntaxError;
  } else if (options.Take("NOW")) {
    request->start = Start::kNow;
  } else if (options.Take("BEGINNING")) {
    request->start = Start::kBeginning;
  } else {
    request->after = options.TakeNumber();
  }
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
    } else if (options.Take("WITHSESSION")) {
      request->with_session = true;
    } else if (options.Take("WITHTIME")) {
      request->with_time = true;
    } else if (!options.TakeBound(&request->names)) {
      options.Refuse(kSyntaxError);
    }
  }
  return options.error();
}

void WriteKey(resp::Writer& writer, const RangeRequest& request, const data::Change& key) {
  writer.Raw(request.with_session ? "*6\r\n" : "*5\r\n");
  writer.Bulk(key.name);
  WriteState(writer, request, key);
}

void WriteChange(resp::Writer& writer, const ChangesRequest& request, const data::Change& change,
                 const data::Change* previous) {
  const size_t fields = request.with_session ? 5 : 4;
  writer.Array(fields + (request.with_previous ? 3 : 2) + (request.with_time ? 1 : 0));
  writer.Bulk(change.is_set()                               ? "set"
              : change.kind == data::Change::Kind::kExpired ? "expired"
                                                            : "del");
  writer.Bulk(change.name);
  WriteState(writer, request, change);
  if (request.with_previous && previous == nullptr) {
    writer.NullArray();
  } else if (request.with_previous) {
    writer.Array(fields);
    WriteState(writer, request, *previous);
  }
  if (request.with_time) writer.Integer(change.ms);
}

}  // namespace holdfast::engine
