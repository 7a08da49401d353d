#include "partition/memory/parcel.h"

#include "base/fields.h"

namespace holdfast::engine {

std::string EncodeParcel(const Parcel& parcel) {
  std::string bytes;
  AppendFields(&bytes, parcel.index);
  AppendFields(&bytes, parcel.keys);
  AppendFields(&bytes, parcel.intents);
  AppendFields(&bytes, parcel.place);
  AppendFields(&bytes, parcel.may_evict);
  AppendFields(&bytes, parcel.sent_ns);
  AppendFields(&bytes, parcel.uses);
  return bytes;
}

std::optional<Parcel> DecodeParcel(std::string_view bytes) {
  ByteReader in(bytes);
  Parcel parcel;
  const auto read = [&in](auto*... fields) { return (ReadFields(&in, fields) && ...); };
  if (!read(&parcel.index, &parcel.keys, &parcel.intents)) return std::nullopt;
  if (!in.empty() && !read(&parcel.place, &parcel.may_evict, &parcel.sent_ns, &parcel.uses))
    return std::nullopt;
  return in.empty() ? std::optional(std::move(parcel)) : std::nullopt;
}

}  // namespace holdfast::engine
