// XADD … IDMP and IDMPAUTO: a request that comes again adds no other entry. Loop thread of the core
// that owns the partition.
#pragma once

#include <optional>
#include <string>

#include "types/stream/stream_change.h"

namespace holdfast::commands {

// What names a request; empty: nothing does.
struct StreamRequest {
  std::string_view producer;
  std::string_view name;
  bool by_fields = false;  // IDMPAUTO: its fields and values are its name

  bool is_named() const { return !producer.empty(); }
};

// IDMP producer name, or IDMPAUTO producer, at args[*i], which is the last of them afterwards. On
// failure replies the error.
[[nodiscard]] bool ParseStreamRequest(engine::ExecContext& ctx, size_t* i, StreamRequest* request);

// Notes that the request has come again, and returns the entry that it has added before; nothing:
// it is new, or has been forgotten.
std::optional<data::StreamId> FindAdded(engine::ExecContext& ctx, const data::StreamObject* stream,
                                        const std::string& name, StreamChange* change);
// Remembers the entry that the request adds, and forgets older requests.
void NoteAdded(engine::ExecContext& ctx, const data::StreamObject* stream, const std::string& name,
               data::StreamId id, StreamChange* change);
// As the stream's records have it. `fields`: those of the entry.
std::string NameOf(const StreamRequest& request, engine::Args fields);

}  // namespace holdfast::commands
