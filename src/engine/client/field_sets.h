// Names of fields that a client has sent ahead (HIMPORT PREPARE), so that it needs to send only the
// values of each hash. Loop thread of the client's core only.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace holdfast::engine {

class FieldSets {
 public:
  using Fields = std::vector<std::string>;

  // nullptr when there is none of that name. Valid until it is replaced or removed.
  const Fields* Find(std::string_view name) const {
    const auto it = sets_.find(name);
    return it == sets_.end() ? nullptr : &it->second;
  }
  void Put(std::string_view name, Fields fields) {
    Remove(name);
    bytes_ += BytesOf(name, fields);
    sets_.emplace(name, std::move(fields));
  }
  // False when there is none.
  bool Remove(std::string_view name) {
    const auto it = sets_.find(name);
    if (it == sets_.end()) return false;
    bytes_ -= BytesOf(it->first, it->second);
    sets_.erase(it);
    return true;
  }
  size_t size() const { return sets_.size(); }
  // Memory held, roughly.
  size_t bytes() const { return bytes_; }

 private:
  static size_t BytesOf(std::string_view name, const Fields& fields) {
    size_t bytes = name.size() + sizeof(Fields);
    for (const std::string& field : fields) bytes += field.size() + sizeof field;
    return bytes;
  }

  std::map<std::string, Fields, std::less<>> sets_;
  size_t bytes_ = 0;
};

}  // namespace holdfast::engine
