// redis.call of one script, on the partition that the script runs on: which commands it may run,
// and how they run. Loop thread of the partition's core only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "partition/context.h"
#include "script/machine.h"

namespace holdfast::script {

class Scripting;

class ScriptCalls final : public ScriptHost {
 public:
  // `flags`: the script's ScriptFlag; `read_only`: it is called by EVAL_RO, EVALSHA_RO or FCALL_RO.
  ScriptCalls(Scripting* scripting, engine::ExecContext* context, uint32_t flags, bool read_only);

  // Why the script can't run at all; empty when it can.
  std::string_view WhyRefused();

  // ---- ScriptHost
  std::string_view Call(engine::Args args, int protocol, std::string* reply) override;
  bool Knows(engine::Args args) override;
  bool Permits(engine::Args args) override;
  std::string_view Interrupt() override;

  // ---- For the rows' `in_script` handlers
  void Select(uint32_t db) { db_ = db; }
  // The databases that WAIT is about, a bit for each: those that the script has written to, or else
  // the selected one.
  uint32_t AwaitedDatabases() const {
    return written_databases_ != 0 ? written_databases_ : 1u << db_;
  }
  // The time of day, which stands still from the first call on.
  int64_t TimeUs();
  // PUBLISH and SPUBLISH: sent when the script's effects are committed.
  void Publish(bool sharded, engine::Args args, resp::Writer& writer);

 private:
  // The row of a request, a subcommand's where there is one; nullptr when there is none.
  const engine::Command* Find(engine::Args args) const;
  // Counts a refusal in the statistics (`command` may be null) and returns `why`.
  std::string_view Refuse(const engine::Command* command, std::string_view why);
  // Whether the command could take room, but only renews a lock, or the job of the last guard.
  bool Renews(const engine::Command& command, engine::Args args) const;
  // Why this command of the script is refused; empty when it isn't.
  std::string_view Judge(const engine::Command& command, engine::Args args);
  // Whether all keys of the command are in this partition.
  bool IsHere(const engine::Command& command, engine::Args args);
  // See engine::Caller::on_copy.
  bool MayRunOnCopy(const engine::Command& command, engine::Args args);
  // Runs commands that touch no key. The same results as Call.
  std::string_view RunSession(const engine::Command& command, engine::Args args, int protocol,
                              std::string* reply);

  // Shows the command to clients in MONITOR.
  void Monitor(const engine::Command& command, engine::Args args);

  Scripting& scripting_;
  engine::ExecContext& context_;
  const uint32_t flags_;
  const bool read_only_;
  uint32_t db_;          // SELECT inside of a script is the script's own
  int64_t time_us_ = 0;  // see TimeUs; 0: not asked yet
  // It has called a write, so no lack of room stops it. A renewal doesn't count, or it would let
  // the rest pass.
  bool has_begun_ = false;
  uint32_t written_databases_ = 0;  // a bit for each
  // Of the last guard that has passed; see engine::JobName.
  std::optional<std::tuple<uint32_t, std::string, std::string>> guarded_job_;
  size_t published_bytes_ = 0;
  bool out_of_memory_ = false;  // as of the script's beginning
  std::vector<int> positions_;
  std::string refusal_;  // the last one that isn't a constant
};

}  // namespace holdfast::script
