#include "http/rest.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_join.h>
#include <poll.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "access/rest_token.h"
#include "base/numbers.h"
#include "config/descriptors.h"
#include "engine/engine.h"
#include "http/answer.h"
#include "http/json_commands.h"
#include "http/key_request.h"
#include "net/address.h"
#include "net/url.h"
#include "request/command.h"

namespace holdfast::http {
namespace {

using Commands = std::vector<std::vector<std::string>>;

constexpr std::string_view kBearer = "bearer ";
constexpr std::string_view kSubscribePath = "/subscribe/";
constexpr std::string_view kPsubscribePath = "/psubscribe/";
constexpr std::string_view kChangesPath = "/changes/";
// Without messages for so long, a subscriber gets a line that says nothing, so that all between him
// and this server see a connection at work, and this side finds out when he is gone.
constexpr int64_t kEventIdleMs = 15'000;
// So many requests and answers of the largest size may be held at once.
constexpr size_t kLargeAnswers = 4;

// The client of the connection that this thread serves.
thread_local std::unique_ptr<Link> thread_link;

// The host of "https://example.com:8080", in lower case. Empty: the text is no URL.
std::string HostOfOrigin(std::string_view text) {
  const std::optional<net::Url> url = net::ParseUrl(text);
  return url.has_value() ? ToLower(url->host) : std::string();
}

// "/set/key/value?EX=100": the words of a command, with the body behind those of the path.
std::vector<std::string> CommandIn(std::string_view target, std::string_view body) {
  const size_t end = std::min(target.find('?'), target.size());
  std::vector<std::string> words;
  const auto add = [&words](std::string_view text, std::string_view between) {
    for (size_t begin = 0; begin <= text.size();) {
      const size_t next = std::min(text.find_first_of(between, begin), text.size());
      words.push_back(net::PercentDecoded(text.substr(begin, next - begin)));
      begin = next + 1;
    }
  };
  add(target.substr(1, end - 1), "/");
  if (!body.empty()) words.emplace_back(body);
  if (end < target.size()) add(target.substr(end + 1), "&=");
  return words;
}

// "POST /set/key?NX" with an empty body: the option would be stored as the value.
bool LacksValue(const Request& request, std::string_view body) {
  const std::string_view target = request.target;
  const std::string_view path = target.substr(0, target.find('?'));
  if (!request.IsPostOrPut() || !body.empty() || std::ranges::count(path, '/') != 2) return false;
  const std::vector<std::string> words = CommandIn(target, {});
  if (words.size() < 3 || !EqualsIgnoreCase(words[0], "set")) return false;
  const std::string option = absl::AsciiStrToLower(words[2]);
  return option == "nx" || option == "xx" || option == "get" || option == "keepttl";
}

// "/changes/config:?after=17&prev"
Result<ChangesWish> WishIn(const Request& request) {
  ChangesWish wish;
  wish.prefix = request.path.substr(kChangesPath.size());
  wish.base64 = request.Header("Upstash-Encoding") == "base64";
  for (const auto& [name, value] : net::QueryParameters(request.target)) {
    RETURN_IF_ERROR(wish.Take(name, value));
  }
  // A reader that comes back asks for the same address.
  const std::string last(request.Header("Last-Event-ID"));
  if (!last.empty()) RETURN_IF_ERROR(wish.Take("after", last));
  return wish;
}

// What to do instead of a command that needs a connection; empty: it may run.
std::string_view AdviceFor(const engine::CommandTable& table,
                           const std::vector<std::string>& command) {
  const engine::Command* const row = table.Find(command[0]);
  if (row == nullptr) return {};
  if (!row->instead_over_http.empty() || command.size() < 2) return row->instead_over_http;
  const engine::Command* const subcommand = table.FindSubcommand(*row, command[1]);
  return subcommand == nullptr ? std::string_view() : subcommand->instead_over_http;
}

std::string WhyRefused(const engine::CommandTable& table, const Commands& commands) {
  for (const std::vector<std::string>& command : commands) {
    const std::string_view instead = AdviceFor(table, command);
    if (instead.empty()) continue;
    return "ERR " + absl::AsciiStrToUpper(command[0]) +
           " needs a connection, which HTTP requests don't keep: " + std::string(instead);
  }
  return {};
}

// Whether the connection isn't as it was, so that the next request needs a new one.
bool LeavesSomething(const engine::CommandTable& table, const Commands& commands) {
  return std::any_of(commands.begin(), commands.end(), [&table](const auto& command) {
    const engine::Command* const row = table.Find(command[0]);
    if (row == nullptr || row->has(engine::kOnlyEchoes)) return false;
    return row->has(engine::kChangesConnection) || (row->acl & engine::kAclConnection) != 0;
  });
}

bool MayBlock(const engine::CommandTable& table, const Commands& commands) {
  return std::any_of(commands.begin(), commands.end(), [&table](const auto& command) {
    const engine::Command* const row = table.Find(command[0]);
    return row != nullptr && (row->has(engine::kBlocking) || row->has(engine::kPrefix));
  });
}

// One event. Its first line begins as @upstash/redis wants it, which takes each such line for a
// message of its own. So those behind it begin without the blank, which readers of events don't
// need, and a message can't look like two.
std::string EventOf(const resp::Reply& message) {
  const std::string text =
      absl::StrJoin(message.elements, ",", [](std::string* out, const resp::Reply& part) {
        out->append(part.type == resp::ReplyType::kInteger ? std::to_string(part.integer)
                                                           : part.string);
      });
  std::string event = "data: ";
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '\n' && text[i] != '\r') {
      event += text[i];
      continue;
    }
    if (text[i] == '\r' && text.substr(i + 1, 1) == "\n") ++i;
    event += text.substr(i + 1, 1) == " " ? "\ndata: " : "\ndata:";
  }
  return event + "\n\n";
}

}  // namespace

Rest::Rest(Connect connect, RestOptions options)
    : connect_(std::move(connect)),
      options_(std::move(options)),
      budget_(kLargeAnswers * options_.max_body_bytes),
      // Each has a thread: the other half is left for commands and health checks.
      change_limits_(engine::HttpConnections() / 2, options_.timeout_ms, options_.max_body_bytes) {}

void Rest::Open(const engine::Engine* engine) {
  table_ = &engine->commands();
  engine_ = engine;
}

bool Rest::TakesCommands(std::string_view path) {
  return path == "/" || path == "/pipeline" || path == "/multi-exec";
}

bool Rest::TakesEvents(std::string_view path) {
  return path.starts_with(kSubscribePath) || path.starts_with(kPsubscribePath);
}

bool Rest::WantsChanges(const Request& request) {
  return request.method == "GET" && request.target.starts_with(kChangesPath);
}

bool Rest::IsCommand(const Request& request) const {
  const engine::Engine* const engine = engine_;
  const std::string_view target = request.target;
  if (!target.starts_with('/') || target.size() < 2 || target[1] == '?') return false;
  // Without an engine it may well be one: "not now" is the better answer.
  return engine == nullptr || engine->commands().Find(CommandIn(target, {})[0]) != nullptr;
}

void Rest::Leave() { thread_link.reset(); }

std::string Rest::WhyForeign(const Request& request) const {
  // Only browsers send it, and with each POST.
  if (request.Header("Origin").empty()) return {};
  const std::string host = HostOfOrigin("http://" + std::string(request.Header("Host")));
  if (host.empty() || HostOfOrigin(request.Header("Origin")) != host) {
    return "ERR a web page of another site has sent this";
  }
  // Any site can give an address of this machine to a name of its own.
  if (host == "localhost" || net::ParseHost(host).ok() ||
      std::find(options_.hosts.begin(), options_.hosts.end(), host) != options_.hosts.end()) {
    return {};
  }
  return "ERR browsers may not use this port by the name " + host + ": put it into http-hosts";
}

bool Rest::Admit(const Request& request, Stream* stream, Response* response) const {
  if (const std::string why = WhyForeign(request); !why.empty()) {
    AnswerError(403, why, response);
    return false;
  }
  const std::string_view given = request.Header("Authorization");
  Login login;
  const size_t token = given.find_first_not_of(" \t", kBearer.size());
  if (!EqualsIgnoreCase(given.substr(0, kBearer.size()), kBearer) ||
      !engine::ReadRestToken(given.substr(token), &login.user, &login.password)) {
    response->AddHeader("WWW-Authenticate", "Bearer");
    AnswerError(
        401,
        "NOAUTH a token is needed, in a header \"Authorization: Bearer …\": ACL RESTTOKEN user "
        "password answers it",
        response);
    return false;
  }
  const engine::Engine* const engine = engine_;
  if (engine == nullptr) {
    AnswerError(503, "LOADING the node is starting or ending", response);
    return false;
  }
  if (!stream->BeginWork(login.user)) {
    AnswerError(503, "ERR too many requests are under way on this port, or too many of this user",
                response);
    return false;
  }
  login.address = stream->PeerAddress();
  login.local_address = stream->LocalAddress();
  login.encrypted = stream->encrypted();
  // With another password the token is worth nothing any more.
  login.users_version = engine->counters().users_version;
  // His user may have been deleted, or he has been killed.
  const bool stays =
      thread_link != nullptr && thread_link->login() == login && thread_link->IsOpen();
  if (stays) return true;
  thread_link.reset();
  Result<net::Socket> socket = connect_(login);
  if (!socket.ok()) {
    const bool is_wrong = socket.status().code() == Code::kInvalidArgument;
    AnswerError(is_wrong ? 401 : 503, socket.status().message(), response);
    return false;
  }
  thread_link = std::make_unique<Link>(std::move(socket).value(), std::move(login));
  return true;
}

void Rest::Answer(const Request& request, std::string_view body, Stream* stream,
                  Response* response) const {
  response->AddHeader("upstash-sync-token", "linearizable");
  if (LacksValue(request, body)) {
    return AnswerError(400, "ERR an empty body is no value: for an empty one, end the path with /",
                       response);
  }
  const bool exec = request.path == "/multi-exec";
  const bool several = exec || request.path == "/pipeline";
  Result<Commands> read =
      IsCommand(request) ? Commands{CommandIn(request.target, body)} : ReadCommands(body, several);
  if (!read.ok()) {
    const int status = read.status().code() == Code::kNoSpace ? 413 : 400;
    return AnswerError(status, "ERR " + read.status().message(), response);
  }
  Commands commands = std::move(read).value();
  if (const std::string why = WhyRefused(*table_, commands); !why.empty())
    return AnswerError(400, why, response);
  const engine::Engine* const engine = engine_;
  if (engine == nullptr) return AnswerError(503, "LOADING the node is ending", response);
  const bool ends = LeavesSomething(engine->commands(), commands);
  const bool may_block = MayBlock(engine->commands(), commands);
  if (exec) {
    commands.insert(commands.begin(), {"MULTI"});
    commands.push_back({"EXEC"});
  }
  const AnswerFormat format =
      request.Header("Upstash-Response-Format") == "resp2" ? AnswerFormat::kResp
      : request.Header("Upstash-Encoding") == "base64"     ? AnswerFormat::kBase64
                                                           : AnswerFormat::kText;
  http::Answer answer(several, exec, format, options_.max_body_bytes, &budget_);
  const Status run =
      thread_link->Run(commands, {options_.timeout_ms, options_.max_body_bytes, may_block}, stream,
                       [&](resp::Reply reply, std::string_view raw) {
                         return answer.Take(std::move(reply), raw, commands.size());
                       });
  if (!run.ok() || ends) thread_link.reset();
  if (run.ok()) return answer.Finish(response);
  if (run.code() == Code::kNoSpace) {
    return AnswerError(
        500,
        "ERR the answer is larger than http-max-body, or there are too many large ones at "
        "once: ask for less. The commands have been done, or some of them",
        response);
  }
  // Not 408, which tells programs to send it again.
  AnswerError(504, "INDOUBT " + run.message() + ": it may have been done", response);
}

void Rest::AnswerKey(const Request& request, std::string_view body, Stream* stream,
                     Response* response) const {
  KeyRequest key(request, thread_link.get(), {options_.timeout_ms, options_.max_body_bytes},
                 &budget_, stream, response);
  if (!key.Answer(body)) thread_link.reset();
}

void Rest::Subscribe(const Request& request, Stream* stream, Response* response) const {
  const bool is_pattern = request.path.starts_with(kPsubscribePath);
  const std::string channel =
      request.path.substr(is_pattern ? kPsubscribePath.size() : kSubscribePath.size());
  resp::Reply first;
  const Status run = thread_link->Run({{is_pattern ? "PSUBSCRIBE" : "SUBSCRIBE", channel}},
                                      {options_.timeout_ms, options_.max_body_bytes}, stream,
                                      [&first](resp::Reply reply, std::string_view) {
                                        first = std::move(reply);
                                        return true;
                                      });
  if (!run.ok()) {
    thread_link.reset();
    return AnswerError(503, "ERR " + run.message(), response);
  }
  if (first.is_error()) return AnswerError(400, first.string, response);
  response->events = [stream, first = std::move(first)](Events* events) {
    events->Write(EventOf(first));
    // One message at a time: the others wait at the core, under its limits.
    resp::Reply message;
    while (stream->fault() == Stream::Fault::kNone) {
      // Before any wait: the socket doesn't tell of messages that were read with an earlier one.
      const Result<bool> next = thread_link->Poll(&message);
      if (!next.ok()) return;
      if (next.value()) {
        events->Write(EventOf(message));
      } else if (stream->AwaitOther(thread_link->fd(), POLLIN, kEventIdleMs, true) == 0) {
        events->Write(":\n\n");
      }
    }
  };
}

Status Rest::Renew(std::unique_ptr<Link>* link) const {
  const engine::Engine* const engine = engine_;
  if (engine == nullptr) return Status::IoError("LOADING the node is ending");
  const uint64_t version = engine->counters().users_version;
  if (version == (*link)->login().users_version) return Status::Ok();
  Login login = (*link)->login();
  login.users_version = version;
  link->reset();  // it counts for maxclients
  Result<net::Socket> socket = connect_(login);
  RETURN_IF_ERROR(socket.status());
  *link = std::make_unique<Link>(std::move(socket).value(), std::move(login));
  return Status::Ok();
}

void Rest::FollowChanges(const Request& request, Stream* stream, Response* response) const {
  Result<ChangesWish> wish = WishIn(request);
  if (!wish.ok()) return AnswerError(400, wish.status().message(), response);
  // It takes the link along, which may end with a database chosen or a command unanswered.
  auto changes = std::make_unique<ChangeStream>(
      std::move(wish).value(), std::move(thread_link),
      [this](std::unique_ptr<Link>* link) { return Renew(link); }, stream, &change_limits_);
  if (!changes->Begin(response)) return;
  response->events = [changes = std::move(changes)](Events* events) { changes->Send(events); };
}

}  // namespace holdfast::http
