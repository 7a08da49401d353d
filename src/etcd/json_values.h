// The values in JSON that protobuf's parser reads otherwise than etcd's gateway does. Any thread.
//
//     a name that its enum lacks            protobuf drops it, as it drops unknown fields, and the
//                                           field has the enum's first value. etcd refuses it
//     base64 with line ends or spare bits   protobuf refuses it. etcd takes it
#pragma once

#include <string>

namespace google::protobuf {
class Descriptor;
}

namespace holdfast::etcd {

// Checks the names of enums in a message of this type, and rewrites its base64 in the strict form.
// Faults of other values are left to protobuf. False, with `why`: the message is refused.
[[nodiscard]] bool PrepareJson(const google::protobuf::Descriptor* type, std::string* json,
                               std::string* why);

}  // namespace holdfast::etcd
