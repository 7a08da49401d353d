// What the engine needs of the layers above it (admin/services.h). Each is called on the thread of
// the core that it names.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "engine/route/router.h"
#include "request/caller.h"
#include "request/peer_request.h"

namespace holdfast::engine {

class Client;
class Core;

enum class Colocation : uint8_t {
  kSoon,      // the request is to wait for it
  kNo,        // it is to run distributed
  kTooLarge,  // it can do neither; see kTooMuchToBorrow
};

class EngineHost {
 public:
  virtual ~EngineHost() = default;
  // Runs a request over several partitions that another node has sent to this core, where it is
  // known as `place` (dispatch/peer_multi_partition.h).
  virtual void RunMultiPartition(Core& core, const ReplyAddress& place, PeerRequest request,
                                 absl::AnyInvocable<void(PeerReply)> done) = 0;
  // See RouterHost (dispatch/pass_on.h).
  virtual void PassOn(Core& core, RoutedRequests requests) = 0;
  // The map has other partitions now. On each core.
  virtual void OnReshaped(Core& core) = 0;
  // Has these partitions come to one leader. Takes its time, and is to be called until they have.
  // Unless a request `must` have that, it is a habit (the option `rebalance`).
  virtual Colocation ColocateLeaders(Core& core, const std::vector<uint32_t>& partitions,
                                     bool must) = 0;
  // Has this node get copies of these partitions, or keep them. Takes its time, and is to be called
  // every half second while they are needed. False: see kTooMuchToBorrow.
  virtual bool Borrow(Core& core, const std::vector<uint32_t>& partitions) = 0;
  // A snapshot of another node waits until no store is held (Persister::HoldStore). Called again
  // and again.
  virtual void OnStoresWanted(Core& core, uint32_t partition) = 0;
  // An item kBackup has come. Core 0.
  virtual void OnBackupItem(uint64_t from, std::string_view bytes) = 0;
  // A client as CLIENT LIST shows it, without the newline.
  virtual std::string Describe(const Client& client) = 0;
};

}  // namespace holdfast::engine
