#include "etcd/keys.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

namespace holdfast::etcd {
namespace {

// What operations may write, whichever way their compares go.
struct Writes {
  std::set<std::string_view> puts;
  std::vector<data::NameRange> deletes;

  bool Puts(const data::NameRange& names) const {
    const auto first = puts.lower_bound(names.from);
    return first != puts.end() && names.Has(*first);
  }
  // Deleting twice is no clash.
  bool ClashesWith(const Writes& other) const {
    return std::ranges::any_of(other.puts, [this](auto key) { return puts.contains(key); }) ||
           std::ranges::any_of(other.deletes, [this](const auto& names) { return Puts(names); }) ||
           (!other.puts.empty() && std::ranges::any_of(deletes, [&other](const auto& names) {
             return other.Puts(names);
           }));
  }
  void Add(Writes other) {
    puts.merge(other.puts);
    std::ranges::move(other.deletes, std::back_inserter(deletes));
  }
};

// What a transaction may have, with those inside it.
struct Budget {
  int64_t operations = 0;
  int depth = 16;  // protobuf prints no response that is twice as deep
};

Error CheckTxn(const pb::TxnRequest& txn, Budget budget, Writes* writes);

Error CheckOperation(const pb::Operation& operation, Budget budget, Writes* writes) {
  switch (operation.request_case()) {
    case pb::Operation::kRequestRange:
      return Check(operation.request_range());
    case pb::Operation::kRequestPut:
      writes->puts.insert(operation.request_put().key());
      return Check(operation.request_put());
    case pb::Operation::kRequestDeleteRange:
      writes->deletes.push_back(NamesOf("", operation.request_delete_range()));
      return Check(operation.request_delete_range());
    case pb::Operation::kRequestTxn:
      return CheckTxn(operation.request_txn(), budget, writes);
    case pb::Operation::REQUEST_NOT_SET:
      break;
  }
  return kKeyNotFound;
}

Error CheckTxn(const pb::TxnRequest& txn, Budget budget, Writes* writes) {
  const int longest = std::max({txn.compare_size(), txn.success_size(), txn.failure_size()});
  if (longest > budget.operations || budget.depth == 0) return kTooManyOps;
  if (std::ranges::any_of(txn.compare(), [](const auto& one) { return one.key().empty(); })) {
    return kNoKey;
  }
  const Budget inside{budget.operations - longest, budget.depth - 1};
  // Only one of the lists runs, so they may write the same keys.
  for (const Operations* const list : {&txn.success(), &txn.failure()}) {
    Writes of_list;
    for (const pb::Operation& operation : *list) {
      Writes of_one;
      if (const Error error = CheckOperation(operation, inside, &of_one)) return error;
      if (of_list.ClashesWith(of_one)) return kKeyTwice;
      of_list.Add(std::move(of_one));
    }
    writes->Add(std::move(of_list));
  }
  return {};
}

bool IsWithin(uint64_t revision, int64_t least, int64_t most) {
  const auto number = static_cast<int64_t>(revision);
  return (least == 0 || number >= least) && (most == 0 || number <= most);
}

bool IsBefore(pb::RangeRequest::Target target, const data::Change& a, const data::Change& b) {
  switch (target) {
    case pb::RangeRequest::VERSION:
      return a.version < b.version;
    case pb::RangeRequest::CREATE:
      return a.created < b.created;
    case pb::RangeRequest::MOD:
      return a.revision < b.revision;
    case pb::RangeRequest::VALUE:
      return a.value < b.value;
    default:
      return a.name < b.name;
  }
}

}  // namespace

std::string EndOfPrefix(std::string_view key) {
  return data::NameRange::OfPrefix(key).to.value_or(kToTheEnd);
}

data::NameRange NamesOf(std::string_view prefix, std::string_view key, std::string_view range_end) {
  data::NameRange names;
  names.from = std::string(prefix).append(key.empty() ? kToTheEnd : key);
  if (range_end.empty()) {
    names.to = names.from + '\0';
  } else if (range_end == kToTheEnd) {
    names.to = data::NameRange::OfPrefix(prefix).to;
  } else {
    names.to = std::max(names.from, std::string(prefix).append(range_end));
  }
  return names;
}

std::string_view CommonPrefix(const data::NameRange& names) {
  if (!names.to.has_value()) return {};
  const std::string_view from = names.from;
  const auto same = static_cast<size_t>(std::ranges::mismatch(from, *names.to).in1 - from.begin());
  // The range from "ab" to "ac" has only names with "ab", as has that from "ab\xff" on.
  size_t length = same;
  if (same < from.size() && data::NameRange::OfPrefix(from.substr(0, same + 1)).to == names.to) {
    length = std::min(from.find_first_not_of('\xff', same + 1), from.size());
  }
  return from.substr(0, length);
}

std::string NameBeside(std::string_view prefix, std::string_view name) {
  return std::string(prefix.substr(0, prefix.size() - 1)).append(name);
}

std::string LeaseName(std::string_view prefix, int64_t id) {
  return NameBeside(prefix, fmt::format("lease:{:x}", id));
}

Error Check(const pb::RangeRequest& request) {
  if (request.key().empty()) return kNoKey;
  const bool sorts_well = pb::RangeRequest::Order_IsValid(request.sort_order()) &&
                          pb::RangeRequest::Target_IsValid(request.sort_target());
  return sorts_well ? Error() : kBadSort;
}

Error Check(const pb::PutRequest& request) {
  if (request.key().empty()) return kNoKey;
  if (request.ignore_value() && !request.value().empty()) return kValueGiven;
  if (request.ignore_lease() && request.lease() != 0) return kLeaseGiven;
  return request.value().size() > data::kMaxHistoryValue ? kTooLarge : Error();
}

Error Check(const pb::DeleteRequest& request) { return request.key().empty() ? kNoKey : Error(); }

Error Check(const pb::TxnRequest& request, int64_t most_operations) {
  Writes writes;
  return CheckTxn(request, {most_operations}, &writes);
}

data::Change ReadKey(const resp::Reply& name, std::span<const resp::Reply> fields) {
  data::Change key;
  key.name = name.string;
  key.value = fields[0].string;
  key.revision = static_cast<uint64_t>(fields[1].integer);
  key.created = static_cast<uint64_t>(fields[2].integer);
  key.version = static_cast<uint32_t>(fields[3].integer);
  key.session = static_cast<uint64_t>(fields[4].integer);
  return key;
}

void WriteKey(std::string_view prefix, const data::Change& key, bool with_value,
              pb::KeyValue* out) {
  out->mutable_key()->assign(key.name.substr(prefix.size()));
  out->set_create_revision(static_cast<int64_t>(key.created));
  out->set_mod_revision(static_cast<int64_t>(key.revision));
  out->set_version(key.version);
  if (with_value) out->mutable_value()->assign(key.value);
  out->set_lease(static_cast<int64_t>(key.session));
}

Scan ScanOf(const pb::RangeRequest& request) {
  if (request.count_only()) return {0};
  const bool filters = (request.min_mod_revision() | request.max_mod_revision() |
                        request.min_create_revision() | request.max_create_revision()) != 0;
  if (filters || request.sort_target() != pb::RangeRequest::KEY || request.limit() <= 0) return {};
  // One more shows whether the limit cuts something.
  return {std::min<uint64_t>(static_cast<uint64_t>(request.limit()) + 1, INT64_MAX),
          request.sort_order() == pb::RangeRequest::DESCEND};
}

size_t Select(std::string_view prefix, const pb::RangeRequest& request,
              std::vector<data::Change> keys, pb::RangeResponse* response) {
  std::erase_if(keys, [&request](const data::Change& key) {
    return !IsWithin(key.revision, request.min_mod_revision(), request.max_mod_revision()) ||
           !IsWithin(key.created, request.min_create_revision(), request.max_create_revision());
  });
  const bool descends = request.sort_order() == pb::RangeRequest::DESCEND;
  if (descends || request.sort_target() != pb::RangeRequest::KEY) {
    std::ranges::stable_sort(keys, [&](const data::Change& a, const data::Change& b) {
      return IsBefore(request.sort_target(), descends ? b : a, descends ? a : b);
    });
  }
  if (request.limit() > 0 && keys.size() > static_cast<uint64_t>(request.limit())) {
    keys.resize(static_cast<size_t>(request.limit()));
    response->set_more(true);
  }
  size_t bytes = 0;
  for (const data::Change& key : keys) {
    WriteKey(prefix, key, !request.keys_only(), response->add_kvs());
    bytes += sizeof(pb::KeyValue) + key.name.size() + (request.keys_only() ? 0 : key.value.size());
  }
  return bytes;
}

}  // namespace holdfast::etcd
