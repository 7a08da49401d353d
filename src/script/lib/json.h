// cjson, as scripts in Redis 7.0 have it (lua-cjson 2.1.0): the parts that json.cc puts together.
//
// Neither direction calls itself, however deep a value is: what is open is on Lua's stack, which is
// bounded, and in JsonScratch.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "script/lua.h"

namespace holdfast::script {

// How infinite numbers and NaN are written.
enum class JsonInvalid : uint8_t { kRefuse, kAsTheyAre, kNull };

// The settings of one table that cjson.new has made; the first upvalue of its functions. Scripts
// can change them for all scripts after them, as in Redis.
struct JsonSettings {
  // An array with gaps, whose largest index is beyond `sparse_safe` and `sparse_ratio` times the
  // number of its elements, is written as an object, or refused. Ratio 0: never.
  bool sparse_as_object = false;
  int sparse_ratio = 2;
  int sparse_safe = 10;
  int encode_max_depth = 1000;
  int decode_max_depth = 1000;
  int number_precision = 14;  // digits
  JsonInvalid encode_invalid = JsonInvalid::kRefuse;
  bool decode_invalid = true;  // takes numbers that JSON doesn't have: hexadecimal, "nan" …
  bool keep_buffer = true;     // has no effect
};

// Buffers that belong to a Machine, since errors don't run destructors. They count towards its
// limit of memory.
struct JsonScratch {
  // A table that isn't finished, which is on Lua's stack.
  struct Level {
    int32_t length = 0;  // encoding: of the array; 0: it is an object
    int32_t next = 0;    // the index of the next element; decoding: 0 in an object
  };
  std::string text;  // its size is the room to write to, not what was written
  std::vector<Level> levels;

  // Gives large buffers back.
  void Trim();
};

// Appends to JsonScratch::text. Raises an error when the limit of memory doesn't allow more.
class JsonText {
 public:
  explicit JsonText(lua_State* lua);

  // Makes room for so many bytes, which are then written to End() and counted by Extend.
  void Reserve(size_t bytes) {
    if (bytes > scratch_->text.size() - size_) Grow(bytes);
  }
  char* End() { return scratch_->text.data() + size_; }
  void Extend(size_t bytes) { size_ += bytes; }
  void Append(const char* bytes, size_t size);
  void Append(char c) { Append(&c, 1); }
  void Clear() { size_ = 0; }
  const char* data() const { return scratch_->text.data(); }
  size_t size() const { return size_; }

 private:
  void Grow(size_t bytes);

  lua_State* const lua_;
  JsonScratch* const scratch_;
  size_t size_ = 0;
};

// Has the machine ask its host now and then whether the script may go on.
class JsonMeter {
 public:
  explicit JsonMeter(lua_State* lua) : lua_(lua) {}

  // Counts work that costs as much as so many bytes. May raise an error.
  void Spend(size_t bytes) {
    spent_ += bytes;
    if (spent_ >= kPointBytes) Point();
  }
  static constexpr size_t kPointBytes = size_t{1} << 16;
  // What a value costs beside its bytes.
  static constexpr size_t kValueBytes = 64;

 private:
  void Point();

  lua_State* const lua_;
  size_t spent_ = 0;
};

// cjson.encode and cjson.decode. Their upvalue is a JsonSettings.
int EncodeJson(lua_State* lua);  // json_encode.cc
int DecodeJson(lua_State* lua);  // json_decode.cc

}  // namespace holdfast::script
