// The protocol of a connection, which makes calls of its bytes and owns them. Loop thread of its
// core only.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

namespace holdfast::etcd {

class Call;
class Connection;

class Wire {
 public:
  virtual ~Wire() = default;

  virtual void Take(std::string_view bytes) = 0;
  // The call has more to send, or is finished. Nothing is destroyed.
  virtual void Wake(Call* call) = 0;
  // Appends what is to be sent, until `out` has about so many bytes. False: the connection ends
  // behind that.
  [[nodiscard]] virtual bool Write(std::string* out, size_t most) = 0;
  // The client is to begin no further calls here.
  virtual void SayGoodbye() = 0;
};

std::unique_ptr<Wire> MakeHttp1(Connection* connection);
std::unique_ptr<Wire> MakeHttp2(Connection* connection);

}  // namespace holdfast::etcd
