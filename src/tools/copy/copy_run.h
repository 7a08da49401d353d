// Copies all keys of a server that runs into a Holdfast that runs: `holdfast --copy`. One thread.
//
//   1. copy all keys, then compare them
//   2. copy what changes meanwhile, until the user says that nothing does any more
//   3. copy the last changes, and count the keys on both sides
//
// A source that tells nobody what changes has no step 2, and all keys are compared in step 3.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/status.h"
#include "config/config.h"
#include "data/store/record.h"
#include "net/event_loop.h"
#include "redis/server_client.h"
#include "server/import/import_report.h"
#include "tools/copy/copy_source.h"
#include "tools/copy/key_copier.h"
#include "tools/redis_url.h"

namespace holdfast::server {

struct CopyCall {
  RedisUrl source;
  redis::ServerLogin target;
  bool tls = false;             // the target speaks it, with the certificates of the configuration
  bool replaces = false;        // keys that are there already
  bool events_are_set = false;  // the source tells what changes, even if CONFIG doesn't say so
};

class CopyRun {
 public:
  CopyRun(const CopyCall& call, const engine::Config& config)
      : call_(call), config_(config), source_(&loop_, call.source, config) {}

  // Blocks until it is done. False: the sides differ in the end, which it has said. After an error
  // or an interruption the same call goes on.
  Result<bool> Run();
  // What wasn't taken, and what else differs.
  ImportReport Report() const;

 private:
  using Databases = std::map<uint64_t, uint64_t>;        // with their numbers of keys
  using Libraries = std::map<std::string, std::string>;  // their code, by name

  Status Connect();
  Result<bool> CopyAll();
  // While the source tells what changes. Finds out whether it tells everything.
  Status CompareAll();
  // Those of all primaries; nullopt when they can't be read.
  Result<std::optional<Libraries>> AskForLibraries();
  // Libraries that were there before stay, unless keys would be replaced, too.
  Status CopyFunctions();
  // Those that were copied, and that the source lacks by now.
  Status DeleteGoneLibraries(const Libraries& at_source);
  // Those of the source that are to be copied. Any of them is selected there afterwards.
  Result<Databases> AskForDatabases();
  // The value of kCopyMark for a copy from this source.
  std::string MarkOf(uint64_t database) const;
  // Before a database's first key: finds out what is in it at the target.
  Status Prepare(uint64_t database);
  // Prepares those in which an earlier call has left off: the source's may be empty by now.
  Status PrepareMarked();
  // Goes through all keys. `compares`: as KeyCopier::Begin.
  Status Pass(bool compares);
  Status PassOver(CopySource::Primary* primary, uint64_t database, bool compares,
                  absl::FunctionRef<void(size_t keys)> note);
  Status CopyChanged();
  // Until there are no changes left. False: there are always new ones.
  Result<bool> CopyUntilQuiet();
  // Finds keys that the target has and the source doesn't, and notes them as changed.
  Status FindGone(uint64_t database);
  // Serves the connections meanwhile.
  void Pause(uint64_t ms);
  // Copies changes until a line or the end of the standard input comes.
  Status Follow();
  // True every few seconds.
  bool IsKeepAliveDue();
  Status KeepAlive();
  Result<bool> FinishUp();
  // Counts the keys of both sides, into numbers_.
  Result<bool> HaveSameNumbers();
  Result<bool> HasSameNumber(uint64_t database);
  // Has the source come across all of its keys.
  Status VisitAll(uint64_t database);
  Status RemoveMarks();
  void NoteKeysOnlyHere();
  void Interrupt();

  const CopyCall& call_;
  const engine::Config& config_;
  net::EventLoop loop_;
  CopySource source_;
  // One client for names and questions, and others for values.
  std::unique_ptr<redis::ServerClient> target_;
  std::unique_ptr<redis::ServerClient> target_values_;
  std::unique_ptr<redis::ServerClient> target_writes_;
  std::unique_ptr<KeyCopier> copier_;
  std::set<uint64_t> prepared_;
  std::set<uint64_t> marked_;        // have kCopyMark
  std::set<uint64_t> not_empty_;     // had keys before, of an interrupted copy or others
  uint32_t databases_ = 1;           // up to the last one that the target lets the user select
  std::set<uint64_t> too_high_;      // databases that Holdfast doesn't have
  std::set<std::string> libraries_;  // that were copied
  bool reads_functions_ = true;
  std::vector<std::string> function_faults_;
  ImportReport report_;  // of what is found only once
  std::string numbers_;
  int64_t alive_ms_ = 0;  // monotonic: when IsKeepAliveDue was last true
  bool interrupted_ = false;
  bool input_ended_ = false;
};

}  // namespace holdfast::server
