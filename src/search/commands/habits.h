// What a search does for the libraries that were made for Valkey Search. Only what would fail
// otherwise depends on the library, so that other programs keep their replies and their dialect.
// A script gets the same replies whichever client runs it.
#pragma once

#include "resp/writer.h"

namespace holdfast::engine {
class Client;
class ExecContext;
}  // namespace holdfast::engine

namespace holdfast::search {

struct Habits {
  // At the leader.
  static Habits Of(engine::ExecContext& ctx);
  // At the client's node, for a merge of parts or a cursor.
  static Habits Of(const engine::Client& client);

  // A writer of the form that the client can read, to the same output. REQUIRES: `reply` is of
  // protocol 2 or 3.
  resp::Writer WriterFor(const resp::Writer& reply) const {
    return resp::Writer(reply.out(), needs_arrays ? 2 : reply.protocol());
  }
  // Writer::ByProtocol with such writers.
  template <typename Write>
  void WriteReadably(resp::Writer& reply, const Write& write) const {
    reply.ByProtocol([&](const resp::Writer& of_protocol) {
      resp::Writer readable = WriterFor(of_protocol);
      write(readable);
    });
  }

  // It looks for Valkey's words in the reply and the error of FT.INFO.
  bool is_for_valkey = false;
  // GLIDE in RESP3. It raises an error at the maps of FT.SEARCH, FT.AGGREGATE and FT.INFO, and
  // reads their RESP2 forms.
  bool needs_arrays = false;
  int dialect = 1;  // of a query without DIALECT
};

}  // namespace holdfast::search
