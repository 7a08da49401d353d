// Bytes of a struct that lists its fields once:
//
//     struct Lease {
//       uint64_t token = 0;
//       std::string owner;
//       static auto Fields(auto& self) { return std::tie(self.token, self.owner); }
//     };
//
// Fields follow each other without names. Numbers, bools and enums are varints; strings and vectors
// have their length in front, an optional a bool, and a variant the number of its alternative.
// Every value has exactly one encoding. What is stored must never change its list.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "base/bytes.h"

namespace holdfast {

template <typename T, template <typename...> class Kind>
inline constexpr bool kIsA = false;
template <template <typename...> class Kind, typename... Args>
inline constexpr bool kIsA<Kind<Args...>, Kind> = true;

template <typename T>
void AppendFields(std::string* out, const T& value) {
  const auto append_all = [out](const auto&... all) { (AppendFields(out, all), ...); };
  if constexpr (std::is_integral_v<T> || std::is_enum_v<T>) {
    AppendVarint(out, static_cast<uint64_t>(value));
  } else if constexpr (std::is_same_v<T, std::string>) {
    AppendLengthPrefixed(out, value);
  } else if constexpr (kIsA<T, std::vector>) {
    AppendVarint(out, value.size());
    for (const auto& one : value) append_all(one);
  } else if constexpr (kIsA<T, std::optional>) {
    value.has_value() ? append_all(true, *value) : append_all(false);
  } else if constexpr (kIsA<T, std::variant>) {
    append_all(value.index());
    std::visit(append_all, value);
  } else if constexpr (kIsA<T, std::pair>) {
    append_all(value.first, value.second);
  } else {
    std::apply(append_all, T::Fields(value));
  }
}

// False for bytes that AppendFields doesn't write. An enum's last value is called kLast.
// REQUIRES: `value` is as it was made.
template <typename T>
[[nodiscard]] bool ReadFields(ByteReader* in, T* value) {
  const auto read_all = [in](auto&... all) { return (ReadFields(in, &all) && ...); };
  uint64_t number = 0;
  if constexpr (std::is_enum_v<T>) {
    if (!in->ReadVarint(&number) || number > static_cast<uint64_t>(T::kLast)) return false;
    *value = static_cast<T>(number);
    return true;
  } else if constexpr (std::is_integral_v<T>) {
    if (!in->ReadVarint(&number)) return false;
    *value = static_cast<T>(number);
    return static_cast<uint64_t>(*value) == number;
  } else if constexpr (std::is_same_v<T, std::string>) {
    std::string_view bytes;
    if (!in->ReadLengthPrefixed(&bytes)) return false;
    value->assign(bytes);
    return true;
  } else if constexpr (kIsA<T, std::vector>) {
    if (!in->ReadVarint(&number) || number > in->rest().size()) return false;
    while (value->size() < number) {
      if (!read_all(value->emplace_back())) return false;
    }
    return true;
  } else if constexpr (kIsA<T, std::optional>) {
    bool is_there = false;
    return read_all(is_there) && (!is_there || read_all(value->emplace()));
  } else if constexpr (kIsA<T, std::variant>) {
    const auto read_one = [&]<size_t... I>(std::index_sequence<I...>) {
      return ((number == I && read_all(value->template emplace<I>())) || ...);
    };
    return in->ReadVarint(&number) && read_one(std::make_index_sequence<std::variant_size_v<T>>());
  } else if constexpr (kIsA<T, std::pair>) {
    return read_all(value->first, value->second);
  } else {
    return std::apply(read_all, T::Fields(*value));
  }
}

}  // namespace holdfast
