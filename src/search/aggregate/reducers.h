// The reducers of GROUPBY. Their states can be merged, and their results are exact and independent
// of the order in which records come. All functions may throw Error.
#pragma once

#include <absl/container/btree_map.h>
#include <absl/functional/function_ref.h>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>
#include "search/top.h"
#include "search/values/value.h"
#include "search/words.h"

namespace holdfast::search {

struct Record {
  // Its order among equals. In the first stage these are the key's creation and name.
  uint64_t number = 0;
  std::string name;
  std::vector<Value> values;

  size_t MemoryBytes() const { return sizeof *this + name.size() + search::MemoryBytes(values); }
};

struct Reducer {
  enum class Kind : uint8_t {
    kCount,
    kDistinct,
    kList,
    kFirst,
    kSample,
    kSum,
    kMean,
    kDeviation,
    kExtreme,
    kQuantile
  };

  Kind kind;
  bool descends = false;
  uint64_t kept = UINT64_MAX;  // values of a state: the least or, if it descends, the greatest
  size_t slot = 0;
  std::optional<size_t> by = {};
  double quantile = 0;
};

Reducer ParseReducer(std::string_view name, Words::Span args,
                     absl::FunctionRef<size_t(std::string_view property)> slot_of);

// A sum without rounding, as doubles whose bits don't overlap, the smallest first (Shewchuk, 1997).
// Once it isn't finite, it is that one value.
struct ExactSum {
  void Add(double number);
  void AddProduct(double a, double b);
  double Rounded() const;

  std::vector<double> parts;
};

// A reducer's state in one group.
class Reduction {
 public:
  void Add(const Reducer& reducer, const Record& record, Work* work);
  void AppendTo(std::string* part, Work* work) const;
  void Merge(const Reducer& reducer, ByteReader* part, Work* work);
  // Nothing may follow.
  Value TakeResult(const Reducer& reducer, Work* work);

 private:
  void Keep(const Reducer& reducer, const Value& value, uint64_t times, Work* work);
  double Deviation() const;

  uint64_t count_ = 0;
  ExactSum sum_;
  ExactSum squares_;
  absl::btree_map<Value, uint64_t> values_;  // and how often each has come
};

}  // namespace holdfast::search
