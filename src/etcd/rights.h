// A user may do by the etcd port what he may do with the command of Redis that does the same, and
// what his roles give him: ranges of keys, and leases. Loop thread of the call's core.
#pragma once

#include <string_view>

#include "etcd/call.h"
#include "etcd/keys.h"

namespace holdfast::etcd {

// `command`: as in a rule, "history|trim". On these names, unless null. A range needs one pattern
// for its CommonPrefix. `access`: bits of engine::AclAccess.
bool Allows(const Call& call, std::string_view command, const data::NameRange* names = nullptr,
            uint8_t access = 0);

bool Allows(const Call& call, const pb::RangeRequest& request);
bool Allows(const Call& call, const pb::PutRequest& request);
bool Allows(const Call& call, const pb::DeleteRequest& request);
// Both of its lists.
bool Allows(const Call& call, const pb::TxnRequest& request);

// Finishes the call, and has ACL LOG show its path.
void Deny(Call& call);

}  // namespace holdfast::etcd
