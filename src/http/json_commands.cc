#include "http/json_commands.h"

#include <absl/strings/escaping.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

namespace holdfast::http {
namespace {

using Json = nlohmann::json;

// Of all commands together. In memory the shortest take a hundred times what they take in a
// compressed body, whose size says little.
constexpr size_t kMostArguments = size_t{1} << 20;

// Takes the values as they are read, so that no tree of them is made, and numbers keep their text.
class CommandReader final : public nlohmann::json_sax<Json> {
 public:
  explicit CommandReader(bool several) : depth_of_args_(several ? 2 : 1) {
    if (!several) commands_.emplace_back();
  }

  bool null() override { return Fail("null is no argument: leave it out, or send \"\""); }
  bool boolean(bool value) override { return Add(value ? "true" : "false"); }
  bool number_integer(number_integer_t value) override { return Add(std::to_string(value)); }
  bool number_unsigned(number_unsigned_t value) override { return Add(std::to_string(value)); }
  bool number_float(number_float_t, const string_t& text) override { return Add(text); }
  bool string(string_t& value) override { return Add(std::move(value)); }
  bool binary(binary_t&) override { return Fail("binary values aren't JSON"); }
  bool start_object(size_t) override {
    return Fail("an object is no argument: send its JSON as a string");
  }
  bool key(string_t&) override { return true; }
  bool end_object() override { return true; }
  bool start_array(size_t) override {
    if (++depth_ > depth_of_args_) {
      return Fail("an array is no argument: send its JSON as a string");
    }
    if (depth_of_args_ == 2 && depth_ == 2) commands_.emplace_back();
    return true;
  }
  bool end_array() override {
    if (depth_-- == depth_of_args_ && commands_.back().empty()) return Fail("a command is empty");
    return true;
  }
  bool parse_error(size_t position, const std::string&,
                   const nlohmann::detail::exception& error) override {
    constexpr int kNumberIsTooLarge = 406;
    if (error.id == kNumberIsTooLarge) return Fail("a number is too large: send it as a string");
    return Fail("the body isn't JSON, as byte " + std::to_string(position) + " shows");
  }

  const std::string& error() const { return error_; }
  bool has_too_many() const { return arguments_ > kMostArguments; }
  std::vector<std::vector<std::string>> Take() { return std::move(commands_); }

 private:
  bool Add(std::string arg) {
    if (depth_ != depth_of_args_) {
      return Fail(depth_of_args_ == 1 ? R"(send an array, such as ["GET","key"])"
                                      : R"(send an array of arrays, such as [["GET","key"]])");
    }
    if (++arguments_ > kMostArguments) {
      return Fail("the commands have more than " + std::to_string(kMostArguments) +
                  " arguments together: send them in several requests");
    }
    commands_.back().push_back(std::move(arg));
    return true;
  }
  bool Fail(std::string error) {
    if (error_.empty()) error_ = std::move(error);
    return false;
  }

  const int depth_of_args_;
  int depth_ = 0;
  size_t arguments_ = 0;
  std::vector<std::vector<std::string>> commands_;
  std::string error_;
};

// A string that was cut within a character of two halves, such as an emoji, has one half at its
// end. JavaScript writes it as an escape, which the library doesn't read. Puts U+FFFD in its place,
// as JavaScript itself does when it writes UTF-8.
std::string WithoutHalves(std::string_view json) {
  std::string whole(json);
  const auto half_at = [&whole](size_t i, std::string_view seconds) {
    return i + 6 <= whole.size() && whole[i] == '\\' && whole[i + 1] == 'u' &&
           (whole[i + 2] == 'd' || whole[i + 2] == 'D') &&
           seconds.find(whole[i + 3]) != std::string_view::npos;
  };
  for (size_t i = 0; i < whole.size(); ++i) {
    if (whole[i] != '\\') continue;
    const bool begins = half_at(i, "89abAB");
    if (begins && half_at(i + 6, "cdefCDEF")) {
      i += 11;
    } else if (begins || half_at(i, "cdefCDEF")) {
      whole.replace(i, 6, "\\ufffd");
      i += 5;
    } else {
      ++i;  // what is escaped
    }
  }
  return whole;
}

std::string Quoted(std::string_view text) {
  return Json(text).dump(-1, ' ', false, Json::error_handler_t::replace);
}

// Whether it stands for itself in JSON, whatever is around it.
bool IsPlain(char c) { return c >= ' ' && c <= '~' && c != '"' && c != '\\'; }

void AppendText(std::string_view text, bool base64, std::string* out) {
  if (base64) {
    out->append("\"").append(absl::Base64Escape({text.data(), text.size()})).append("\"");
  } else if (std::ranges::all_of(text, IsPlain)) {
    out->append("\"").append(text).append("\"");
  } else {
    out->append(Quoted(text));
  }
}

// Clients' requests are answered in RESP2, which has no other types.
void AppendValue(const resp::Reply& reply, bool base64, std::string* out) {
  switch (reply.type) {
    case resp::ReplyType::kNull:
    case resp::ReplyType::kNullArray:
      out->append("null");
      return;
    case resp::ReplyType::kInteger:
      out->append(std::to_string(reply.integer));
      return;
    case resp::ReplyType::kArray:
      out->append("[");
      for (size_t i = 0; i < reply.elements.size(); ++i) {
        if (i > 0) out->append(",");
        AppendValue(reply.elements[i], base64, out);
      }
      out->append("]");
      return;
    default:
      AppendText(reply.string, base64, out);
  }
}

}  // namespace

Result<std::vector<std::vector<std::string>>> ReadCommands(std::string_view json, bool several) {
  if (json.empty()) return Status::InvalidArgument("the body is empty");
  CommandReader reader(several);
  if (!Json::sax_parse(json, &reader)) {
    if (reader.has_too_many()) return Status::NoSpace(reader.error());
    const std::string whole = WithoutHalves(json);
    if (whole != json) return ReadCommands(whole, several);
    return Status::InvalidArgument(reader.error());
  }
  std::vector<std::vector<std::string>> commands = reader.Take();
  if (commands.empty()) return Status::InvalidArgument("there is no command in it");
  return commands;
}

void AppendReply(const resp::Reply& reply, bool base64, std::string* out) {
  if (reply.is_error()) {
    out->append(ErrorBody(reply.string));
    return;
  }
  out->append("{\"result\":");
  const bool is_ok = reply.type == resp::ReplyType::kSimple && reply.string == "OK";
  AppendValue(reply, base64 && !is_ok, out);
  out->append("}");
}

std::string ErrorBody(std::string_view text) { return "{\"error\":" + Quoted(text) + "}"; }

}  // namespace holdfast::http
