// The options of TLS, in the form that net/tls.h takes. Any thread.
#pragma once

#include "config/config.h"
#include "net/tls.h"

namespace holdfast::engine {

// The files and rules that `config` names, for whatever is done with them.
net::TlsOptions TlsOptionsOf(const Config& config);

}  // namespace holdfast::engine
