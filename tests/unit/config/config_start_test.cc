#include "config/config_start.h"

#include <doctest/doctest.h>

#include <string>

namespace holdfast::engine {
namespace {

// The note, or the error.
std::string Told(Config* config, std::string_view name, std::string_view value) {
  std::string note;
  const Status status = TakeOption(config, *FindOption(name), value, &note);
  return status.ok() ? note : "error: " + status.message();
}

}  // namespace

TEST_CASE("a wrong value is answered with what a right one looks like") {
  Config config;
  CHECK(Told(&config, "port", "x") ==
        "error: argument couldn't be parsed into an integer; write a whole number");
  CHECK(Told(&config, "timeout", "x") ==
        "error: argument couldn't be parsed into an integer; write a number of seconds, or a time "
        "such as 500ms or 10s");
  CHECK(Told(&config, "maxmemory", "x") ==
        "error: argument must be a memory value; write bytes, or a size such as 100mb or 1.5gb");
  CHECK(Told(&config, "maxmemory-clients", "x").ends_with("; write a size such as 100mb, or 5%"));
  CHECK(Told(&config, "port", "") ==
        "error: argument couldn't be parsed into an integer; it is empty: leave the option out, or "
        "give it a value");
  CHECK(Told(&config, "port", "65536") == "error: argument must be between 0 and 65535 inclusive");
}

TEST_CASE("quotes and blanks around numbers and words mean nothing, around text they do") {
  Config config;
  CHECK(Told(&config, "port", " \"7001\"\r\n").empty());
  CHECK(config.port == 7001);
  CHECK(Told(&config, "log-level", "'debug'").empty());
  CHECK(config.log_level == LogLevel::kDebug);
  CHECK(Told(&config, "requirepass", "\"x\" ").empty());
  CHECK(config.requirepass == "\"x\" ");
}

TEST_CASE("what is there for Redis's tools is told of when it has no effect") {
  Config config;
  CHECK(Told(&config, "appendonly", "yes").empty());
  CHECK(Told(&config, "save", "").empty());
  CHECK(Told(&config, "databases", "16").empty());
  CHECK(Told(&config, "daemonize", "off").empty());
  CHECK(Told(&config, "appendonly", "no") ==
        "appendonly 'no' has no effect. Every write goes to the log; durability: os leaves out the "
        "wait for the disk, and memory-databases the log");
  CHECK(Told(&config, "databases", "32").empty());
  CHECK(
      Told(&config, "daemonize", "yes").starts_with("daemonize 'yes' has no effect. The process"));
}

TEST_CASE("the file that SAVE writes") {
  Config config;
  CHECK(config.SnapshotName() == "dump.rdb");
  CHECK(Told(&config, "dbfilename", "").empty());
  CHECK(config.SnapshotName() == "dump.rdb");
  CHECK(Told(&config, "dbfilename", "keys.rdb").empty());
  CHECK(config.SnapshotName() == "keys.rdb");
  for (const char* path : {"/dump.rdb", "a/b", ".", ".."}) {
    CHECK(Told(&config, "dbfilename", path).starts_with("error: dbfilename can't be a path"));
  }
  CHECK(Told(&config, "save", "x").starts_with("error: "));
}

TEST_CASE("appendfsync is another name of durability") {
  Config config;
  CHECK(Told(&config, "appendfsync", "no").starts_with("appendfsync 'no' is taken as durability"));
  CHECK(config.durability == Durability::kOs);
  CHECK(Told(&config, "appendfsync", "always").find("wins over durability: os") !=
        std::string::npos);
  CHECK(Told(&config, "appendfsync", "always").empty());
  CHECK(config.durability == Durability::kFsync);
  CHECK(Told(&config, "appendfsync", "everysec").starts_with("appendfsync 'everysec' is taken as"));
  CHECK(config.durability == Durability::kFsync);
  CHECK(Told(&config, "appendfsync", "x") ==
        "error: argument(s) must be one of the following: always, everysec, no");
}

TEST_CASE("a node that is to follow another one isn't started by itself") {
  Config config;
  CHECK(
      Told(&config, "replicaof", "127.0.0.1 7810").starts_with("error: not possible. Nodes form"));
  CHECK(Told(&config, "slaveof", "no one").empty());
  CHECK(Told(&config, "replicaof", "").empty());
}

}  // namespace holdfast::engine
