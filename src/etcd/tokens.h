// What Authenticate gives a client to show with each call. Any thread.
//
//     token   name.password      both in base64
//
// No node keeps anything, so a token is right at each of them, for as long as its password is. The
// password is masked by one of the user's hashes: a token in a log doesn't show it, and whoever can
// read the hashes can't make a token.
#pragma once

#include <string>
#include <string_view>

#include "access/acl_table.h"

namespace holdfast::etcd {

// REQUIRES: the user accepts the password.
std::string TokenOf(const engine::AclUser& user, std::string_view password);

struct Login {
  std::string user;
  std::string password;
};
// What it says, which may be wrong.
Login ReadToken(const engine::AclUsers& users, std::string_view token);

}  // namespace holdfast::etcd
