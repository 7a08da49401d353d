#include "admin/deferred.h"

#include "base/check.h"
#include "config/audit.h"
#include "engine/client/client_request.h"

namespace holdfast::commands {

Deferred::Deferred(engine::SessionContext& ctx)
    : home_(&ctx.core),
      command_(&ctx.command),
      args_(ctx.args),
      address_(ctx.Defer()),
      protocol_(ctx.client.protocol),
      db_(ctx.client.db),
      client_address_(ctx.client.address),
      client_name_(engine::ShownName(ctx.client.name)),
      user_(ctx.client.user == nullptr ? ctx.client.acts_for : ctx.client.user->name()),
      begin_ns_(ctx.core.clock().MonotonicNs()) {
  ctx.accounts_itself = true;
}

std::shared_ptr<Deferred> Deferred::Make(engine::SessionContext& ctx) {
  return std::shared_ptr<Deferred>(new Deferred(ctx));
}

void Deferred::InTurnAtHome(engine::SessionContext& ctx, Work work) {
  const auto waiting = std::static_pointer_cast<Line>(ctx.client.changes_in_turn.lock());
  const std::shared_ptr<Line> line = waiting != nullptr ? waiting : std::make_shared<Line>();
  ctx.client.changes_in_turn = line;
  line->emplace_back(Make(ctx), std::move(work));
  if (waiting == nullptr) BeginNext(line);
}

void Deferred::InTurn(engine::SessionContext& ctx, Work work) {
  InTurnAtHome(ctx, [work = std::move(work)](engine::Core& home, const auto& deferred) {
    home.Post(0, [work, deferred, &first = home.engine().core(0)] { work(first, deferred); });
  });
}

void Deferred::BeginNext(std::shared_ptr<Line> line) {
  Line::value_type next = std::move(line->front());
  line->pop_front();
  next.first->behind_ = std::move(line);
  next.second(next.first->home(), next.first);
}

void Deferred::Finish(const std::function<void(resp::Writer&)>& write) {
  std::string reply;
  resp::Writer writer(&reply, protocol_);
  write(writer);
  CHECK(!reply.empty());
  engine::Caller caller;
  caller.protocol = protocol_;
  caller.address = client_address_;
  caller.name = client_name_;
  caller.acl_user = user_;
  if (command_->has(engine::kAudited))
    engine::AuditCommand({command_, args_.args(), db_}, caller, reply);
  home_->CommandDone({command_, args_.args(), db_}, caller,
                     home_->clock().MonotonicNs() - begin_ns_, reply);
  home_->Deliver(address_, std::move(reply));
  const std::shared_ptr<Line> line = std::move(behind_);
  if (line != nullptr && !line->empty()) home_->Post(home_->number(), [line] { BeginNext(line); });
}

void OnAllCores(engine::Core& home, std::function<void(engine::Core&)> work,
                std::function<void()> done) {
  home.engine().Gather<char>(
      home,
      [work = std::move(work)](engine::Core& core) {
        work(core);
        return '\0';
      },
      [done = std::move(done)](std::vector<char>) { done(); });
}

void OnAllCores(engine::SessionContext& ctx, std::function<void(engine::Core&)> work) {
  std::shared_ptr<Deferred> deferred = Deferred::Make(ctx);
  engine::Core& home = deferred->home();
  OnAllCores(home, std::move(work), [deferred] { deferred->FinishOk(); });
}

}  // namespace holdfast::commands
