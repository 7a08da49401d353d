#include "cluster/members/left_out.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <list>
#include <map>
#include <ranges>

#include "base/fields.h"
#include "base/rng.h"
#include "net/event_loop.h"
#include "raft/quorum.h"
#include "transport/peer_link.h"

namespace holdfast::cluster {
namespace {

constexpr const char* kLeftOutFile = "/left-out";
constexpr uint64_t kRollCallMs = 2000;

// Dials each node once, as a node of a third cluster. So no link comes up.
class RollCall final : public transport::PeerHandler {
 public:
  RollCall(const LeftOut& left_out, transport::Credentials credentials)
      : left_out_(left_out), credentials_(std::move(credentials)) {
    credentials_.self.cluster_id = RandomSeed() | 1;
    credentials_.self.node_id = RandomSeed() | 1;
    // A node that has a secret answers no hello without one.
    if (credentials_.secret.empty()) credentials_.secret = "unknown";
  }

  // The nodes that run, with their addresses.
  std::map<raft::NodeId, std::string> Run() {
    if (left_out_.nodes.empty()) return {};
    for (const auto& [id, address] : left_out_.nodes) {
      links_.emplace_back(&loop_, id, address, id, &credentials_, &options_, this);
    }
    net::Timer deadline(&loop_);
    deadline.Start(kRollCallMs, 0, [this] { loop_.Stop(); });
    loop_.Run();
    return running_;
  }

  // ---- transport::PeerHandler

  // That is a node without a cluster.
  void OnUp(transport::PeerLink& link) override { link.Close(Status::IoError("not needed")); }
  void OnClock(transport::PeerLink&, uint64_t) override {}
  void OnItem(transport::PeerLink&, transport::ItemKind, std::string_view) override {}
  void OnDown(transport::PeerLink& link, const Status& why) override {
    // A node of 0.5.0 without a secret doesn't say who it is.
    const bool is_of_old_cluster = link.peer().cluster_id == left_out_.cluster_id ||
                                   why.message().contains(transport::kOnlyPeerHasSecret);
    if (is_of_old_cluster && !why.message().contains(kHasWithdrawn)) {
      running_[link.expected()] = link.address();
    }
    ++ended_;
    if (ended_ == links_.size()) loop_.Stop();
  }

 private:
  const LeftOut& left_out_;
  transport::Credentials credentials_;
  const transport::PeerLinkOptions options_;
  net::EventLoop loop_;
  std::list<transport::PeerLink> links_;
  size_t ended_ = 0;
  std::map<raft::NodeId, std::string> running_;
};

}  // namespace

std::string RunningMajority(const LeftOut& left_out, transport::Credentials credentials) {
  const std::map<raft::NodeId, std::string> running =
      RollCall(left_out, std::move(credentials)).Run();
  const auto has_majority = [&running](const std::vector<raft::NodeId>& voters) {
    const auto runs = [&running](raft::NodeId id) { return running.contains(id); };
    return static_cast<size_t>(std::ranges::count_if(voters, runs)) >=
           raft::MajorityOf(voters.size());
  };
  if (std::ranges::none_of(left_out.voters, has_majority)) return {};
  auto addresses = std::ranges::to<std::vector>(std::views::values(running));
  std::ranges::sort(addresses);
  return fmt::format("{}", fmt::join(addresses, ", "));
}

Status StoreLeftOut(storage::FileSystem* fs, const std::string& directory,
                    const LeftOut& left_out) {
  std::string bytes;
  AppendFields(&bytes, left_out);
  return storage::WriteFileAtomically(fs, directory + kLeftOutFile, bytes);
}

Status CheckOldClusterIsLost(const std::string& directory,
                             const transport::Credentials& credentials) {
  storage::FileSystem* const fs = storage::PosixFileSystem();
  const std::string path = directory + kLeftOutFile;
  ASSIGN_OR_RETURN(const bool is_first_start, fs->Exists(path));
  if (!is_first_start) return Status::Ok();
  ASSIGN_OR_RETURN(const std::string bytes, storage::ReadFile(fs, path));
  LeftOut left_out;
  ByteReader in(bytes);
  if (!ReadFields(&in, &left_out) || !in.empty()) {
    return Status::Corruption(path + " is damaged: if the old cluster is down, delete the file");
  }
  if (const std::string running = RunningMajority(left_out, credentials); !running.empty()) {
    return Status::InvalidArgument(fmt::format(
        "this node was recovered, but its old cluster runs at {}, and may have newer data. To keep "
        "that data, move {} away, and let this node join with an empty directory. To give it up, "
        "stop those nodes first",
        running, directory));
  }
  RETURN_IF_ERROR(fs->Remove(path));
  return fs->SyncDirectory(directory);
}

}  // namespace holdfast::cluster
