#include "server/redis_conf.h"

#include <doctest/doctest.h>

#include "tests/unit/server/loading.h"

namespace holdfast::server {
namespace {

// As Load, with the text as the only input.
LoadedConfig LoadedConf(const std::string& text) {
  const TemporaryDirectory directory;
  const Result<LoadedConfig> loaded = Load({directory.Write("redis.conf", text)});
  INFO(loaded.status().message());
  REQUIRE(loaded.ok());
  return loaded.value();
}

std::string ConfFault(const std::string& text) {
  const TemporaryDirectory directory;
  const std::string file = directory.Write("redis.conf", text);
  const std::string message = Fault({file});
  return message.starts_with(file + ":") ? message.substr(file.size() + 1) : message;
}

}  // namespace

TEST_CASE("a redis.conf is known by its first line that is clearly one of Redis or of YAML") {
  CHECK(IsRedisConf("port 6379\n"));
  CHECK(IsRedisConf("# Redis\n\n  bind 127.0.0.1 -::1\r\n"));
  CHECK(IsRedisConf("RDBCHECKSUM yes"));
  CHECK(IsRedisConf("include /etc/redis/common.conf"));
  CHECK(IsRedisConf("server-threads 2\nport 6379\n"));
  CHECK_FALSE(IsRedisConf("maxmemry 1gb\ntimeout: 1\nport 6379\n"));
  CHECK_FALSE(IsRedisConf(""));
  CHECK_FALSE(IsRedisConf("port: 6379"));
  CHECK_FALSE(IsRedisConf("port : 6379"));
  CHECK_FALSE(IsRedisConf("port = 6379"));
  CHECK_FALSE(IsRedisConf("port"));
  CHECK_FALSE(IsRedisConf("just words"));
}

TEST_CASE("directives with a counterpart are taken") {
  const engine::Config config = LoadedConf(
                                    "# from a server of Redis\r\n"
                                    "PORT 7001\r\n"
                                    "bind 127.0.0.1 -::1\r\n"
                                    "loglevel warning\r\n"
                                    "requirepass \"foo \\\"bared\\\"\"\r\n"
                                    "maxmemory 1gb\r\n"
                                    "client-output-buffer-limit replica 1mb 0 0\r\n"
                                    "client-output-buffer-limit pubsub 2mb 0 0\r\n"
                                    "notify-keyspace-events \"\"\r\n"
                                    "logfile ''\r\n"
                                    "user alice on \">two words\" ~* +@all\r\n"
                                    "user bob on nopass +get\r\n"
                                    "save 900 1\r\n"
                                    "save 300 10\r\n")
                                    .config;
  CHECK(config.port == 7001);
  CHECK(config.bind.size() == 2);
  CHECK(config.log_level == LogLevel::kWarning);
  CHECK(config.requirepass == "foo \"bared\"");
  CHECK(config.maxmemory_bytes == 1ULL << 30);
  CHECK(config.output_limits[1].hard_bytes == 1 << 20);
  CHECK(config.output_limits[2].hard_bytes == 2 << 20);
  CHECK(config.users.size() == 11);
  CHECK(config.users[3].starts_with("#"));
  CHECK(config.save.size() == 2);
  CHECK(LoadedConf("port 1\nsave 900 1\nsave \"\"\n").config.save.empty());
}

TEST_CASE("the other directives are listed once, with what to use instead") {
  const std::vector<std::string> remarks = LoadedConf(
                                               "bind ::1\n"
                                               "io-threads 4\n"
                                               "rdbchecksum yes\n"
                                               "rdbcompression yes\n"
                                               "enable-debug-command no\n"
                                               "enable-module-command no\n"
                                               "appendonly no\n")
                                               .remarks;
  REQUIRE(remarks.size() == 2);
  CHECK(remarks[0].find("redis.conf:7: appendonly 'no' has no effect. ") != std::string::npos);
  CHECK(remarks[1].ends_with(
      "redis.conf: these directives have no effect: io-threads (use cores); rdbchecksum, "
      "rdbcompression (nothing is needed: the log in dir has every write, and snapshot files have "
      "one form); enable-module-command (nothing is needed: no module can be loaded)"));
  CHECK(LoadedConf("bind ::1\nappendonly yes\ndaemonize no\n").remarks.empty());
}

TEST_CASE("renamed commands are those that nobody is to run") {
  const LoadedConfig loaded = LoadedConf(
      "bind ::1\nrename-command FLUSHALL \"\"\nrename-command NOSUCH \"\"\n"
      "rename-command Config ''\nenable-debug-command no\n");
  CHECK(loaded.config.disabled_commands == std::vector<std::string>{"flushall", "config", "debug"});
  CHECK(loaded.remarks.empty());
  CHECK(ConfFault("rename-command Config x1\n").starts_with("1: commands have no second names"));
  CHECK(ConfFault("port 1\nrename-command FLUSHALL\n") ==
        "2: 'rename-command' needs a command and its new name");
}

TEST_CASE("a fault of a redis.conf is named with its line") {
  CHECK(ConfFault("port 1\n\nmaxmemry 1gb\n") ==
        "3: unknown directive 'maxmemry'; did you mean 'maxmemory'?");
  CHECK(ConfFault("port x\n").starts_with("1: 'port': 'x': argument couldn't be parsed"));
  CHECK(ConfFault("port 1\ntimeout\n") == "2: 'timeout' has no value (\"\" is the empty one)");
  CHECK(ConfFault("port 1 # mine\n") == "1: a comment has to stand on a line of its own");
  CHECK(ConfFault("requirepass foo bared\n") ==
        "1: 'requirepass' has several values; put one with blanks into quotes");
  CHECK(ConfFault("requirepass \"foo\n") == "1: the quotes aren't closed");
  CHECK(ConfFault("port 1\nreplicaof 127.0.0.1 6379\n")
            .starts_with("2: 'replicaof': '127.0.0.1 6379': not possible. Nodes form a cluster"));
  CHECK(ConfFault("include /no/such.conf\n") == "1: /no/such.conf: No such file or directory");
}

TEST_CASE("include adds other files, in their place") {
  const TemporaryDirectory directory;
  const std::string a = directory.Write("a.conf", "port 1\nmaxclients 7\n");
  directory.Write("b.conf", "timeout 9\n");
  const std::string folder = std::filesystem::path(a).parent_path().string();
  const std::string all = directory.Write(
      "all.txt", "timeout 5\ninclude " + folder + "/*.conf\ninclude " + folder + "/*.no\nport 2\n");
  const engine::Config config = Loaded({all});
  CHECK(config.port == 2);
  CHECK(config.maxclients == 7);
  CHECK(config.timeout_s == 9);
  const std::string itself = directory.Write("itself.txt", "");
  directory.Write("itself.txt", "include " + itself + "\n");
  CHECK(Fault({itself}).ends_with(": files include each other without an end"));
}

TEST_CASE("CONFIG REWRITE leaves a redis.conf as it is") {
  const Result<std::string> text = RewriteText("port 1\n", engine::Config());
  CHECK(text.status().code() == Code::kUnsupported);
  CHECK(text.status().message().find("--print-config") != std::string::npos);
}

}  // namespace holdfast::server
