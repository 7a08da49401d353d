// REPLICAOF: has the partitions follow a Redis, as long as the first one's record
// (data/source_record.h) says so.
//
//   Redis ──SourceLink──▶ snapshot, stream ──requests of CLUSTER SOURCE──▶ partitions ──▶ logs
//     ▲                                                                                   │
//     └──────────────── REPLCONF ACK offset ◀── a majority has it on disk ────────────────┘
//
// The node that leads the first partition has the connection, and comes to lead them all. When
// another one leads, it goes on from the record, at exactly the byte up to which the databases are.
//
// When the Redis hands over (FAILOVER), it waits for an answer to its PSYNC, and goes on by itself
// if none arrives. So clients may write only when it has been asked whether it has given up.
//
// Loop thread of that partition's core; constructed and destroyed while the cores don't run.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "data/source_record.h"
#include "dispatch/internal_client.h"
#include "engine/engine.h"
#include "net/event_loop.h"
#include "net/tls.h"
#include "rdb/rdb_file.h"
#include "redis/server_client.h"
#include "redis/source_link.h"
#include "resp/request_parser.h"

namespace holdfast::redis {

// How this server connects to a Redis as its replica.
ServerLogin LoginAt(const engine::Core& core, const std::string& host, uint16_t port);
std::unique_ptr<net::TlsStream> EncryptionFor(const engine::Core& core, const net::TlsSlot& tls,
                                              const std::string& host);

class SourceFollower final : public SourceLink::Handler {
 public:
  SourceFollower(engine::Engine* engine, const net::TlsSlot* tls);
  ~SourceFollower() override;

  engine::Core& core() const { return *core_; }
  // The core is about to end.
  void Stop();

 private:
  engine::Partition& first() const { return *core_->FindPartition(engine_->map().first().id); }
  // What of the connection's input comes next.
  enum class Part : uint8_t { kSnapshot, kMark, kStream };

  void Tick();
  void Connect();
  // Gives the connection up, and writes down why. The next one begins after `pause_ms`.
  void Drop(const std::string& why, int64_t pause_ms);
  // The same for what only a new snapshot can mend, if anything.
  void DropForLong(const std::string& fault);
  void CloseLink();

  // ---- SourceLink::Handler
  void OnCopy(const std::string& history, uint64_t offset, uint64_t bytes) override;
  void OnResume(const std::string& history) override;
  void OnInput() override { Pump(); }
  void OnRefused(const std::string& why, bool is_master) override;
  void OnLost(const Status& why) override;
  // A Redis is to take over, and isn't told yet: calls it off when nobody sees to that any more.
  void MindGiveBack();
  void CallOff(const std::string& why);
  // It is a master. It may have taken over without our knowing, or have been restarted with less.
  void AskWhetherItHasAll();
  bool HasAll(std::string_view info) const;

  // Runs CLUSTER SOURCE with these words. An answer that comes after the connection has gone is
  // ignored, and an error ends it.
  using Done = absl::AnyInvocable<void(const resp::Reply& reply)>;
  void Ask(std::vector<std::string> words, Done done);
  // The same with COPY or RESUME, whose answer is the link's number.
  void BeginLink(std::vector<std::string> words);
  // Takes input as far as there is some, and as the partition keeps up.
  void Pump();
  void PumpSnapshot();
  void PumpStream();
  void AddKey();
  void AddIndexes(uint32_t db, const data::IndexDefinitions& indexes);
  // Asks the Redis for the definitions of its indexes. Nothing else goes on meanwhile.
  void CopyIndexes();
  // `then` gets the replies, unless there is an error or the link has ended.
  void AskSource(const std::vector<std::vector<std::string>>& requests,
                 absl::AnyInvocable<void(const std::vector<resp::Reply>&)> then);
  void SendLoad();
  void SendTake(size_t bytes);
  // Loads or deletes libraries of functions, which are the cluster's. Nothing else goes on until
  // that is done.
  void ChangeLibraries(std::vector<std::string> words);
  void Acknowledge();

  // The Redis has handed over: finds out whether it knows.
  void AskWhoLeads();
  // Whether INFO's answer names this server as the master.
  bool IsSuccessor(std::string_view info) const;
  void TakeRole(const Result<std::vector<resp::Reply>>& replies);

  ServerLogin Login() const;
  std::unique_ptr<net::TlsStream> Encryption() const;

  engine::Engine* const engine_;
  const net::TlsSlot* const tls_;
  engine::Core* core_ = nullptr;
  const engine::Command* const command_;
  std::unique_ptr<engine::InternalClient> self_;
  net::Timer timer_;
  bool stopped_ = false;
  data::SourceRecord record_;  // as of the last Tick

  std::unique_ptr<SourceLink> link_;
  std::unique_ptr<SourceLink> old_link_;  // until the next Tick
  uint64_t attempt_ = 0;                  // numbers the connections
  bool has_taken_over_ = false;           // the Redis that was to, though it didn't say so here
  bool is_master_ = false;                // it says so, and is asked whether it has taken over
  int64_t next_attempt_ms_ = 0;           // monotonic
  int64_t pause_ms_ = 0;                  // after a fault; it grows
  uint64_t number_ = 0;                   // the link's; 0: not known yet
  std::string link_address_;              // where it leads
  // The databases are what the Redis had at some offset, which a majority has on disk.
  bool follows_ = false;
  bool waits_ = false;        // for an answer, before anything else
  bool comes_again_ = false;  // Pump will be called soon
  size_t under_way_ = 0;      // bytes of requests without an answer
  bool needs_copy_ = false;   // the stream can't go on from the keys or libraries that are here
  Part part_ = Part::kStream;

  data::RdbReader snapshot_;
  size_t wanted_ = 0;  // bytes of input that its next part needs at least
  std::string batch_;  // requests for keys of the snapshot
  uint32_t batch_db_ = 0;
  uint64_t copied_bytes_ = 0;
  uint64_t copied_keys_ = 0;
  int64_t copy_began_ms_ = 0;

  std::unique_ptr<resp::RequestParser> parser_;
  size_t scanned_ = 0;  // bytes of the input that were looked at
  size_t whole_ = 0;    // of these, how many end with a command that is no part of a transaction
  bool in_transaction_ = false;
  uint64_t asked_ = 0;      // offset behind which the connection was to go on
  bool is_asked_ = false;   // for an acknowledgement
  uint64_t sent_ = 0;       // offset up to which the partition was given the stream
  uint64_t committed_ = 0;  // and up to which a majority has it
  uint64_t told_ = 0;       // as the Redis knows
  int64_t told_ms_ = 0;

  std::unique_ptr<ServerClient> query_;
  std::unique_ptr<ServerClient> index_query_;
  int64_t next_query_ms_ = 0;
  std::string handover_fault_;  // as logged
};

}  // namespace holdfast::redis
