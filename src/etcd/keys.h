// etcd's keys as those of a history, and the rules for requests that need no data. Any thread.
//
// A keyspace is known by its prefix, "{etcd}:". The key "a" is "{etcd}:a" in database 0, and the
// lease 77 is the session "{etcd}lease:4d". "{etcd}compacted" has the revision of the last Compact.
// The prefix alone is no key of etcd. A flush leaves all keys that begin with "{etcd}".
#pragma once

#include <etcd/etcd.pb.h>

#include <algorithm>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "config/config.h"
#include "data/history/change.h"
#include "data/history/history.h"
#include "etcd/errors.h"
#include "resp/reply_parser.h"

namespace holdfast::etcd {

using Operations = google::protobuf::RepeatedPtrField<pb::Operation>;

// As a range's end: there is none.
inline const std::string kToTheEnd(1, '\0');

// A message of protobuf can't have 2 GB, and JSON is longer.
inline uint64_t MostResponseBytes(const engine::Config& config) {
  return std::min<uint64_t>(config.MostReplyBytes(), 1 << 30);
}

// The revision to which a history with this beginning is compacted, as etcd tells it; 0: to none.
// It is the first one that can be watched from, which needs the state before it.
inline int64_t CompactedBy(uint64_t begin) {
  return begin == 0 ? 0 : static_cast<int64_t>(begin) + 1;
}

// The end of the range of all keys that begin with `key`.
std::string EndOfPrefix(std::string_view key);
data::NameRange NamesOf(std::string_view prefix, std::string_view key, std::string_view range_end);
template <typename Request>
data::NameRange NamesOf(std::string_view prefix, const Request& request) {
  return NamesOf(prefix, request.key(), request.range_end());
}
// The longest beginning that all these names have.
std::string_view CommonPrefix(const data::NameRange& names);
// Of a key in the keyspace's slot that is none of etcd's.
std::string NameBeside(std::string_view prefix, std::string_view name);
std::string LeaseName(std::string_view prefix, int64_t id);

// Why etcd refuses the request, whatever its keys are.
Error Check(const pb::RangeRequest& request);
Error Check(const pb::PutRequest& request);
Error Check(const pb::DeleteRequest& request);
Error Check(const pb::TxnRequest& request, int64_t most_operations);

// The key that RANGE or a feed tells of, with WITHSESSION: its name, and the fields from its value
// on. It points into them.
data::Change ReadKey(const resp::Reply& name, std::span<const resp::Reply> fields);
void WriteKey(std::string_view prefix, const data::Change& key, bool with_value, pb::KeyValue* out);

// What a Range has to look at: so many keys at most, from the first name on, or from the last.
struct Scan {
  uint64_t most = UINT64_MAX;
  bool reverse = false;
};
Scan ScanOf(const pb::RangeRequest& request);
// Filters, sorts and cuts the keys of that scan into the response. Returns roughly their bytes.
size_t Select(std::string_view prefix, const pb::RangeRequest& request,
              std::vector<data::Change> keys, pb::RangeResponse* response);

}  // namespace holdfast::etcd
