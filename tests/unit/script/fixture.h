// Scripts in a machine of their own, with a host that answers what the test says.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/check.h"
#include "base/fiber.h"
#include "base/sha1.h"
#include "partition/fiber/fiber_run.h"
#include "script/machine.h"
#include "script/shebang.h"

namespace holdfast::script {

class FakeHost final : public ScriptHost {
 public:
  std::string_view Call(engine::Args args, int protocol, std::string* reply) override {
    calls.emplace_back();
    for (const std::string_view arg : args) calls.back().emplace_back(arg);
    last_protocol = protocol;
    reply->append(answer);
    return refusal;
  }
  bool Knows(engine::Args args) override { return args[0] == "get"; }
  std::string_view Interrupt() override {
    return ++points > points_allowed ? std::string_view("enough") : std::string_view();
  }

  std::string answer = "+OK\r\n";
  std::string refusal;
  int last_protocol = 0;
  int points = 0;
  int points_allowed = 1'000'000;
  std::vector<std::vector<std::string>> calls;
};

class Fixture {
 public:
  explicit Fixture(uint64_t memory = uint64_t{64} << 20) : machine(memory) {}

  std::string Run(const std::string& body, std::vector<std::string_view> keys = {},
                  std::vector<std::string_view> args = {}, int protocol = 2) {
    Shebang shebang;
    std::string wrong = ParseShebang(body, &shebang);
    if (!wrong.empty()) return wrong;
    auto script = std::make_shared<Script>(Sha1Hex(body), body, shebang);
    wrong = machine.Compile(script);
    if (!wrong.empty()) return wrong;
    Invocation invocation;
    invocation.keys = keys;
    invocation.args = args;
    invocation.protocol = protocol;
    invocation.max_reply_bytes = max_reply_bytes;
    std::string reply;
    machine.Run(*script, invocation, &host, &reply);
    CHECK(!machine.busy());
    return reply;
  }

  // What it returns, a text; or the error.
  std::string Text(const std::string& body) {
    const std::string reply = Run(body);
    if (reply[0] != '$') return reply.substr(0, reply.find(" script: "));
    const size_t begin = reply.find('\n') + 1;
    return reply.substr(begin, reply.size() - begin - 2);
  }

  // The error's text without "script: …".
  std::string Error(const std::string& body) {
    const std::string reply = Run(body);
    if (!reply.starts_with("-")) return "no error: " + reply;
    return reply.substr(1, reply.find(" script: ") - 1);
  }

  FakeHost host;
  Machine machine;
  size_t max_reply_bytes = SIZE_MAX;
};

// Runs a script on a stack as the server has it, where an overflow ends the process.
inline std::string RunOnFiber(const std::string& body) {
  std::string reply;
  Fiber fiber(engine::kStackBytes);
  const bool over = fiber.Run([&] {
    Fixture f;
    reply = f.Run(body);
  });
  CHECK(over);
  return reply;
}

}  // namespace holdfast::script
