#include "cluster/members/join.h"

#include "base/bytes.h"
#include "transport/hello.h"

namespace holdfast::cluster {
namespace {

void AppendString(std::string* out, std::string_view text) {
  AppendVarint(out, text.size());
  out->append(text);
}

bool ReadString(ByteReader* in, std::string* text) {
  uint64_t size;
  std::string_view bytes;
  if (!in->ReadVarint(&size) || size > transport::kMaxAddressBytes * 4 ||
      !in->ReadBytes(static_cast<size_t>(size), &bytes)) {
    return false;
  }
  *text = bytes;
  return true;
}

}  // namespace

std::string EncodeJoin(const JoinRequest& request) {
  std::string out;
  AppendString(&out, request.cluster_address);
  AppendString(&out, request.client_address);
  return out;
}

Status DecodeJoin(std::string_view bytes, JoinRequest* request) {
  ByteReader in(bytes);
  if (!ReadString(&in, &request->cluster_address) || !ReadString(&in, &request->client_address) ||
      !in.empty()) {
    return Status::Corruption("a request to join is damaged");
  }
  return Status::Ok();
}

std::string EncodeJoinReply(const JoinReply& reply) {
  std::string out(1, reply.welcome ? '\0' : '\1');
  AppendFixed64(&out, reply.entry.cluster_id);
  AppendFixed64(&out, reply.entry.member);
  AppendFixed32(&out, reply.entry.partitions);
  AppendFixed64(&out, reply.entry.hash_seed);
  AppendString(&out, reply.reason);
  return out;
}

Status DecodeJoinReply(std::string_view bytes, JoinReply* reply) {
  ByteReader in(bytes);
  uint8_t refused;
  engine::ClusterEntry& entry = reply->entry;
  if (!in.ReadByte(&refused) || refused > 1 || !in.ReadFixed64(&entry.cluster_id) ||
      !in.ReadFixed64(&entry.member) || !in.ReadFixed32(&entry.partitions) ||
      !in.ReadFixed64(&entry.hash_seed) || !ReadString(&in, &reply->reason) || !in.empty()) {
    return Status::Corruption("the answer to a request to join is damaged");
  }
  reply->welcome = refused == 0;
  entry.joins = true;
  if (reply->welcome && (entry.cluster_id == 0 || entry.member == 0 || entry.partitions == 0)) {
    reply->welcome = false;
    return Status::Corruption("the answer to a request to join makes no sense");
  }
  return Status::Ok();
}

}  // namespace holdfast::cluster
