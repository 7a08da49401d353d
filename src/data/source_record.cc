#include "data/source_record.h"

#include "base/bytes.h"

namespace holdfast::data {
namespace {

constexpr uint8_t kFormat = 1;

bool ReadText(ByteReader* in, std::string* text) {
  std::string_view bytes;
  if (!in->ReadLengthPrefixed(&bytes)) return false;
  text->assign(bytes);
  return true;
}

}  // namespace

std::string SourceRecord::Encode() const {
  std::string out;
  out.push_back(static_cast<char>(kFormat));
  out.push_back(static_cast<char>(state));
  out.push_back(connected ? 1 : 0);
  for (const uint64_t number : {uint64_t{port}, link, offset, uint64_t{db}, copied_bytes,
                                copy_bytes, static_cast<uint64_t>(heard_ms)}) {
    AppendVarint(&out, number);
  }
  for (const std::string& text : {host, history, fault, successor}) {
    AppendLengthPrefixed(&out, text);
  }
  return out;
}

bool SourceRecord::Decode(std::string_view bytes) {
  ByteReader in(bytes);
  uint8_t format;
  uint8_t number;
  uint8_t is_connected;
  if (!in.ReadByte(&format) || format != kFormat || !in.ReadByte(&number) ||
      number < static_cast<uint8_t>(State::kNew) ||
      number > static_cast<uint8_t>(State::kGivingBack) || !in.ReadByte(&is_connected) ||
      is_connected > 1) {
    return false;
  }
  state = static_cast<State>(number);
  connected = is_connected == 1;
  uint64_t wide_port;
  uint64_t wide_db;
  uint64_t heard;
  if (!in.ReadVarint(&wide_port) || wide_port > UINT16_MAX || !in.ReadVarint(&link) ||
      !in.ReadVarint(&offset) || !in.ReadVarint(&wide_db) || wide_db > UINT32_MAX ||
      !in.ReadVarint(&copied_bytes) || !in.ReadVarint(&copy_bytes) || !in.ReadVarint(&heard)) {
    return false;
  }
  port = static_cast<uint16_t>(wide_port);
  db = static_cast<uint32_t>(wide_db);
  heard_ms = static_cast<int64_t>(heard);
  return ReadText(&in, &host) && ReadText(&in, &history) && ReadText(&in, &fault) &&
         ReadText(&in, &successor) && in.empty();
}

std::string SourceName(uint16_t first_slot) {
  std::string name;
  AppendFixed16BE(&name, first_slot);
  name.append("source");
  return name;
}

}  // namespace holdfast::data
