// Gives all nodes of a cluster the scripts that one of them was given, so that a client may send
// EVALSHA by any connection.
//
//   SCRIPT LOAD, a new EVAL, SCRIPT FLUSH ──▶ a queue for each node ──kScripts──▶ that node's cache
//   a new link ──▶ the whole cache ─────────▶ the queue for its node
//
// Scripts stay a cache, and go into no log: they need no leader, and a program that makes a new one
// for each EVAL writes nothing to disk. A node that starts gets them from the others.
//
// A node may have missed a flush, or what was loaded after one. So each script and each flush has a
// *stamp*, which is above all stamps that its node knows, and a flush drops the scripts up to its
// own. Stamps are near the time of day in microseconds, which orders those of nodes without a link.
//
// A link has one item under way, so a large cache doesn't hold up the logs. The items,
// between the cores 0; integers are varints:
//   u8 1, u8 flags (1: nothing else is queued), the stamp of the last flush, then for each script:
//         u8 flags (1: by SCRIPT LOAD), its stamp, its body with the length in front
//   u8 2: the answer
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "raft/types.h"
#include "script/cache.h"

namespace holdfast::engine {
class Core;
}
namespace holdfast::transport {
class PeerLink;
}

namespace holdfast::script {

class Sharing {
 public:
  // How long a client waits for a node that doesn't answer.
  static constexpr int64_t kPatienceMs = 1000;
  // A larger script stays at its node.
  static constexpr size_t kMostScriptBytes = size_t{8} << 20;

  // `first`: core 0.
  Sharing(engine::Core* first, ScriptCache* cache) : core_(first), cache_(cache) {}

  // ---- Any thread.
  // Passes on a script of the cache that a client has brought.
  void Give(const std::shared_ptr<Script>& script);
  // Empties the cache, here and at the other nodes.
  void Flush();

  // ---- Core 0.
  // Calls `done` when the linked nodes have each SCRIPT LOAD and SCRIPT FLUSH so far, or have been
  // silent for kPatienceMs.
  void Await(absl::AnyInvocable<void()> done);
  // Whether each linked node has sent all the scripts that it had.
  bool HasCaughtUp() const;
  void OnLinkUp() { Step(); }
  Status OnItem(transport::PeerLink& link, std::string_view bytes);

 private:
  using Queue = std::deque<std::weak_ptr<Script>>;

  // Another node, as long as one link to it lasts.
  struct Peer {
    uint64_t link = 0;
    Queue loaded;     // sent first, since clients wait for them
    Queue evaluated;  // by EVAL only
    // Values of changes_: as of the last item that left `loaded` empty, and of the last such item
    // that was answered.
    uint64_t sent = 0;
    uint64_t confirmed = 0;
    std::string unsent;  // the last item, while the link is too full for it
    bool awaits_answer = false;
    int64_t sent_ms = 0;  // of the last item; monotonic
  };
  struct Wait {
    uint64_t change = 0;
    int64_t until_ms = 0;  // monotonic
    absl::AnyInvocable<void()> done;
  };

  // REQUIRES: mutex_ is held.
  uint64_t NextStamp();
  void StepSoon();

  // Queues what was given, sends what is due, and ends the waits that are over.
  void Step();
  void UpdatePeers();
  static void Enqueue(Peer* peer, const std::shared_ptr<Script>& script);
  // Adds scripts from the queue to the item, until that is full.
  static void Fill(Queue* queue, std::string* item);
  std::string NextItem(Peer* peer);
  void SendNext(Peer* peer);
  void SendAnswers();
  Status Take(raft::NodeId from, std::string_view bytes);
  void LearnFlush(uint64_t stamp);
  void Learn(std::string_view body, uint64_t stamp, bool is_loaded);
  bool IsOver(const Wait& wait, int64_t now_ms) const;
  void EndWaits();

  engine::Core* const core_;
  ScriptCache* const cache_;

  // Guards the members up to the next blank line, and keeps a flush from passing a script that is
  // being learned.
  std::mutex mutex_;
  uint64_t last_stamp_ = 0;  // the highest that this node has made or seen
  uint64_t flush_stamp_ = 0;
  std::vector<std::weak_ptr<Script>> given_;  // since the last Step
  bool has_flushed_ = false;                  // the same
  bool is_step_due_ = false;

  // Core 0.
  uint64_t changes_ = 1;  // rises with loads and flushes. A new peer lacks the first
  std::map<raft::NodeId, Peer> peers_;
  std::set<uint64_t> owed_answers_;  // by link
  std::set<raft::NodeId> caught_up_with_;
  std::deque<Wait> waits_;  // oldest first
  bool has_timer_ = false;
};

}  // namespace holdfast::script
