// HTTP/2, by nghttp2: a call for each stream. Streams take turns frame by frame, and only little is
// written ahead, so a watch doesn't wait behind a large answer.
#include <absl/container/flat_hash_map.h>
#include <nghttp2/nghttp2.h>

#include <cstring>
#include <vector>

#include "base/check.h"
#include "etcd/call.h"
#include "etcd/connection.h"
#include "etcd/wire.h"

namespace holdfast::etcd {
namespace {

constexpr uint32_t kMostStreams = 4096;
constexpr uint32_t kStreamWindow = 1 << 20;
constexpr int32_t kConnectionWindow = 16 << 20;
// Frames that the client's own have caused, and that it doesn't read.
constexpr size_t kMostQueuedFrames = 8 * kMostStreams;
// Streams that a client may reset at once, and in each second: out of reach. Cancelling a call is
// ordinary use of gRPC, and nghttp2 would end the connection after a thousand.
constexpr uint64_t kMostResets = uint64_t{1} << 32;

nghttp2_nv FieldOf(std::string_view name, std::string_view value) {
  const auto bytes = [](std::string_view text) {
    return reinterpret_cast<uint8_t*>(const_cast<char*>(text.data()));
  };
  return {bytes(name), bytes(value), name.size(), value.size(), NGHTTP2_NV_FLAG_NONE};
}

std::string_view TextOf(const uint8_t* bytes, size_t size) {
  return {reinterpret_cast<const char*>(bytes), size};
}

// The fields that end a call of gRPC.
class GrpcStatus {
 public:
  explicit GrpcStatus(const Error& error)
      : code_(std::to_string(static_cast<int>(error.code))), text_(PercentEncoded(error.text)) {}

  void AddTo(std::vector<nghttp2_nv>* fields) const {
    fields->push_back(FieldOf("grpc-status", code_));
    if (!text_.empty()) fields->push_back(FieldOf("grpc-message", text_));
  }

 private:
  const std::string code_;
  const std::string text_;
};

class Http2 final : public Wire {
 public:
  explicit Http2(Connection* connection) : connection_(connection) {
    nghttp2_session_callbacks* callbacks;
    nghttp2_option* options;
    CHECK(nghttp2_session_callbacks_new(&callbacks) == 0 && nghttp2_option_new(&options) == 0);
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, OnBegin);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, OnHeader);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, OnData);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, OnFrame);
    nghttp2_session_callbacks_set_before_frame_send_callback(callbacks, BeforeSend);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, OnSent);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, OnClose);
    nghttp2_option_set_no_closed_streams(options, 1);
    nghttp2_option_set_stream_reset_rate_limit(options, kMostResets, kMostResets);
    // etcd's client 3.4 may send a whole URL as :authority. Call checks the headers that count.
    nghttp2_option_set_no_http_messaging(options, 1);
    CHECK(nghttp2_session_server_new2(&session_, callbacks, this, options) == 0);
    nghttp2_option_del(options);
    nghttp2_session_callbacks_del(callbacks);
    const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, kMostStreams},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, kStreamWindow}};
    nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, settings, std::size(settings));
    nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0, kConnectionWindow);
  }
  ~Http2() override { nghttp2_session_del(session_); }

  void Take(std::string_view bytes) override {
    if (is_broken_) return;
    const auto* const data = reinterpret_cast<const uint8_t*>(bytes.data());
    is_broken_ = nghttp2_session_mem_recv(session_, data, bytes.size()) < 0;
    if (nghttp2_session_get_outbound_queue_size(session_) > kMostQueuedFrames) {
      connection_->Close("it reads nothing of what it asks for");
    }
  }

  void Wake(Call* call) override {
    if (std::exchange(streams_.at(call->stream()).has_begun, true)) {
      nghttp2_session_resume_data(session_, call->stream());
      return;
    }
    const std::string status = std::to_string(call->http_status());
    std::vector<nghttp2_nv> fields = {FieldOf(":status", status),
                                      FieldOf("content-type", call->content_type())};
    const bool has_body = !call->is_finished() || call->unsent_bytes() > 0;
    const GrpcStatus end(has_body ? Error() : call->outcome());
    if (!has_body && call->is_grpc()) end.AddTo(&fields);
    const nghttp2_data_provider body{{.ptr = call}, ReadBody};
    nghttp2_submit_response(session_, call->stream(), fields.data(), fields.size(),
                            has_body ? &body : nullptr);
  }

  bool Write(std::string* out, size_t most) override {
    while (!is_broken_ && out->size() < most) {
      const uint8_t* bytes = nullptr;
      const ssize_t size = nghttp2_session_mem_send(session_, &bytes);
      is_broken_ = size < 0;
      if (size <= 0) break;
      out->append(TextOf(bytes, static_cast<size_t>(size)));
    }
    return !is_broken_ &&
           (nghttp2_session_want_read(session_) != 0 || nghttp2_session_want_write(session_) != 0);
  }

  // Calls that are on their way are refused by this, and their client knows that they did nothing.
  void SayGoodbye() override {
    has_said_goodbye_ = true;
    nghttp2_submit_goaway(session_, NGHTTP2_FLAG_NONE, last_stream_, NGHTTP2_NO_ERROR, nullptr, 0);
  }

 private:
  struct Stream {
    std::shared_ptr<Call> call;
    bool has_begun = false;  // its response
  };

  static Call* CallOf(void* self, int32_t stream) {
    const auto& streams = static_cast<Http2*>(self)->streams_;
    const auto it = streams.find(stream);
    return it == streams.end() ? nullptr : it->second.call.get();
  }
  static bool IsRequest(const nghttp2_frame* frame) {
    return frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST;
  }
  static bool EndsStream(const nghttp2_frame* frame) {
    return (frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) &&
           (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
  }

  static int OnBegin(nghttp2_session*, const nghttp2_frame* frame, void* self) {
    auto* const wire = static_cast<Http2*>(self);
    // nghttp2 hands over new streams until a GOAWAY is sent, and closes them then.
    if (!IsRequest(frame) || wire->has_said_goodbye_) return 0;
    const int32_t stream = wire->last_stream_ = frame->hd.stream_id;
    wire->streams_[stream].call = std::make_shared<Call>(wire->connection_, stream);
    return 0;
  }
  static int OnHeader(nghttp2_session*, const nghttp2_frame* frame, const uint8_t* name,
                      size_t name_size, const uint8_t* value, size_t value_size, uint8_t,
                      void* self) {
    Call* const call = IsRequest(frame) ? CallOf(self, frame->hd.stream_id) : nullptr;
    if (call != nullptr) call->TakeHeader(TextOf(name, name_size), TextOf(value, value_size));
    return 0;
  }
  static int OnData(nghttp2_session*, uint8_t, int32_t stream, const uint8_t* bytes, size_t size,
                    void* self) {
    if (Call* const call = CallOf(self, stream)) call->TakeBody(TextOf(bytes, size));
    return 0;
  }
  static int OnFrame(nghttp2_session*, const nghttp2_frame* frame, void* self) {
    Call* const call = CallOf(self, frame->hd.stream_id);
    if (call != nullptr && IsRequest(frame)) call->Begin();
    if (call != nullptr && EndsStream(frame)) call->EndBody();
    return 0;
  }
  // gRPC repeats the calls behind a GOAWAY's last stream by itself. nghttp2 may queue a GOAWAY
  // unasked and go on handing over streams. Then the connection ends without it, which leaves those
  // calls in doubt.
  static int BeforeSend(nghttp2_session*, const nghttp2_frame* frame, void* self) {
    const bool denies_calls =
        frame->hd.type == NGHTTP2_GOAWAY &&
        frame->goaway.last_stream_id < static_cast<Http2*>(self)->last_stream_;
    return denies_calls ? NGHTTP2_ERR_CALLBACK_FAILURE : 0;
  }
  // A call that is over doesn't wait for the rest of its request.
  static int OnSent(nghttp2_session* session, const nghttp2_frame* frame, void* self) {
    const int32_t stream = frame->hd.stream_id;
    const Call* const call = EndsStream(frame) ? CallOf(self, stream) : nullptr;
    const bool waits = call != nullptr && (call->lasts() || call->outcome());
    if (waits && nghttp2_session_get_stream_remote_close(session, stream) == 0) {
      nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, stream, NGHTTP2_NO_ERROR);
    }
    return 0;
  }
  static int OnClose(nghttp2_session*, int32_t stream, uint32_t, void* self) {
    static_cast<Http2*>(self)->streams_.extract(stream);
    return 0;
  }

  static ssize_t ReadBody(nghttp2_session* session, int32_t stream, uint8_t* into, size_t room,
                          uint32_t* flags, nghttp2_data_source* source, void*) {
    auto* const call = static_cast<Call*>(source->ptr);
    const std::string_view bytes = call->TakeOutput(room);
    std::memcpy(into, bytes.data(), bytes.size());
    if (!call->is_finished() && bytes.empty()) return NGHTTP2_ERR_DEFERRED;
    if (call->is_finished() && call->unsent_bytes() == 0) {
      *flags |= NGHTTP2_DATA_FLAG_EOF;
      if (call->is_grpc()) {
        *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
        const GrpcStatus end(call->outcome());
        std::vector<nghttp2_nv> fields;
        end.AddTo(&fields);
        nghttp2_submit_trailer(session, stream, fields.data(), fields.size());
      }
    }
    return static_cast<ssize_t>(bytes.size());
  }

  Connection* const connection_;
  nghttp2_session* session_ = nullptr;
  absl::flat_hash_map<int32_t, Stream> streams_;
  int32_t last_stream_ = 0;  // that has got a call
  bool has_said_goodbye_ = false;
  bool is_broken_ = false;
};

}  // namespace

std::unique_ptr<Wire> MakeHttp2(Connection* connection) {
  return std::make_unique<Http2>(connection);
}

}  // namespace holdfast::etcd
