// What a command has made of elements so far. Most commands change one, which needs no table.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <optional>
#include <string_view>
#include <utility>

namespace holdfast::commands {

template <typename State>
class ChangedElements {
 public:
  // The bytes of `element` stay for as long as this does.
  void Note(std::string_view element, State state) {
    if (latest_.has_value()) earlier_[latest_->first] = latest_->second;
    latest_ = {element, state};
  }

  // Null: it wasn't changed.
  const State* Find(std::string_view element) const {
    if (!latest_.has_value()) return nullptr;
    if (latest_->first == element) return &latest_->second;
    const auto it = earlier_.find(element);
    return it == earlier_.end() ? nullptr : &it->second;
  }

 private:
  std::optional<std::pair<std::string_view, State>> latest_;
  absl::flat_hash_map<std::string_view, State> earlier_;
};

}  // namespace holdfast::commands
