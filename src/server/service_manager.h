// Tells systemd how the service is (sd_notify's protocol: one datagram of lines to the socket that
// $NOTIFY_SOCKET names). Without that variable nothing is done. Any thread.
#pragma once

#include <string_view>

namespace holdfast::server {

// `state`: "READY=1", "STOPPING=1" …, as man sd_notify has them.
void TellServiceManager(std::string_view state);

// Whoever has systemd start the nodes one after the other would wait for ever for the first one.
inline void TellThatOthersAreMissing() {
  TellServiceManager("READY=1\nSTATUS=Waits for other nodes");
}

}  // namespace holdfast::server
