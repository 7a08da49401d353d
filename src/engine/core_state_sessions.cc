// Sessions whose keys are in other partitions: the questions of these
// (partition/expiry/sessions_elsewhere.h), and the news that a session is gone.
#include <memory>
#include <utility>

#include "engine/core.h"
#include "engine/engine.h"
#include "request/lease_questions.h"

namespace holdfast::engine {

void CoreState::AskSessions(Partition* asking, std::vector<data::SessionId> sessions) {
  const auto questions = std::make_shared<LeaseQuestions>(engine_->map(), sessions);
  for (size_t i = 0; i < questions->parts().size(); ++i) {
    const LeaseQuestions::Part& part = questions->parts()[i];
    const std::vector<std::string_view> args(part.words.begin(), part.words.end());
    auto take = [this, asking, id = asking->id(), questions, i,
                 asked_ms = clock().MonotonicMs()](PeerReply reply) {
      if (engine_->map().Find(id) == nullptr) return;  // it was sealed, and may be freed
      const int64_t now_ms = clock().MonotonicMs();
      for (const auto& [session, left_ms] : questions->Take(i, reply.TakeBytes())) {
        asking->sessions().elsewhere().Learn(session, left_ms, asked_ms, now_ms);
      }
      WakeAt(now_ms);
    };
    own().forwarding().Ask(part.partition, args, std::move(take));
  }
}

void CoreState::SessionEnded(const data::SessionId& session) {
  if (!engine_->map().is_divided()) return;
  for (uint32_t core = 0; core < engine_->cores(); ++core) {
    Post(core, [there = &engine_->core(core), session] {
      for (const auto& partition : there->partitions()) {
        // Its keys may know it with its slot or without.
        for (const data::SessionId& name : {session, data::SessionId{session.number}}) {
          if (partition->sessions().elsewhere().AskSoon(name)) there->WakeAt(1);
        }
      }
    });
  }
}

}  // namespace holdfast::engine
