#include "http/body_decoder.h"

#include <brotli/decode.h>
#include <zlib.h>

#include "base/check.h"
#include "base/numbers.h"

namespace holdfast::http {
namespace {

constexpr size_t kDecodedBytes = 16 * 1024;

class PlainBody final : public BodyDecoder {
 public:
  bool Add(std::string_view bytes, Take take) override { return take(bytes); }
};

class ZlibBody final : public BodyDecoder {
 public:
  ZlibBody() {
    constexpr int kGzipOrZlib = 32;
    CHECK(inflateInit2(&stream_, MAX_WBITS + kGzipOrZlib) == Z_OK);
  }
  ~ZlibBody() override { inflateEnd(&stream_); }

  bool Add(std::string_view bytes, Take take) override {
    stream_.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(bytes.data()));
    stream_.avail_in = static_cast<uInt>(bytes.size());
    do {
      char out[kDecodedBytes];
      stream_.next_out = reinterpret_cast<Bytef*>(out);
      stream_.avail_out = sizeof out;
      const int result = inflate(&stream_, Z_NO_FLUSH);
      is_whole_ = result == Z_STREAM_END;
      if (!is_whole_ && result != Z_OK && result != Z_BUF_ERROR) return false;
      if (!take({out, sizeof out - stream_.avail_out})) return false;
    } while (!is_whole_ && stream_.avail_out == 0);
    return stream_.avail_in == 0;
  }

 private:
  z_stream stream_{};
};

class BrotliBody final : public BodyDecoder {
 public:
  BrotliBody() { CHECK(state_ != nullptr); }
  ~BrotliBody() override { BrotliDecoderDestroyInstance(state_); }

  bool Add(std::string_view bytes, Take take) override {
    const auto* in = reinterpret_cast<const uint8_t*>(bytes.data());
    size_t left = bytes.size();
    BrotliDecoderResult result;
    do {
      char out[kDecodedBytes];
      auto* next = reinterpret_cast<uint8_t*>(out);
      size_t room = sizeof out;
      result = BrotliDecoderDecompressStream(state_, &left, &in, &room, &next, nullptr);
      is_whole_ = result == BROTLI_DECODER_RESULT_SUCCESS;
      if (result == BROTLI_DECODER_RESULT_ERROR || !take({out, sizeof out - room})) return false;
    } while (result == BROTLI_DECODER_RESULT_NEEDS_MORE_OUTPUT);
    return left == 0;
  }

 private:
  BrotliDecoderState* const state_ = BrotliDecoderCreateInstance(nullptr, nullptr, nullptr);
};

}  // namespace

std::unique_ptr<BodyDecoder> BodyDecoder::For(std::string_view encoding) {
  const auto is = [encoding](std::string_view name) { return EqualsIgnoreCase(encoding, name); };
  if (is("gzip") || is("x-gzip") || is("deflate")) return std::make_unique<ZlibBody>();
  if (is("br")) return std::make_unique<BrotliBody>();
  return std::make_unique<PlainBody>();
}

}  // namespace holdfast::http
