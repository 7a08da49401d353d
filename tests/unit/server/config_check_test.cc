#include "server/config_check.h"

#include <doctest/doctest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

#include "tests/unit/server/loading.h"
#include "tests/unit/skipped.h"

namespace holdfast::server {
namespace {

std::string Checked(std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), "--check-config");
  return Fault(std::move(arguments));
}

}  // namespace

TEST_CASE("--check-config finds what doesn't fit together") {
  CHECK(Checked({"--port", "0"}) ==
        "port and tls-port are both 0: clients need one of them, or a unixsocket");
  CHECK(Checked({"--port", "7", "--cluster-port", "7"}) ==
        "port and cluster-port are both 7: each needs a port of its own");
  const std::string lone = "cluster-nodes and join need a cluster-port";
  CHECK(Checked({"--bootstrap"}).contains("holdfast --found"));
  CHECK(Checked({"--join", "127.0.0.1:7"}) == lone);
  CHECK(Checked({"--cluster-port", "7"}).starts_with("cluster-port needs a cluster-secret"));
  CHECK(Checked(
            {"--cluster-port", "7", "--cluster-secret", "s", "--cluster-heartbeat-interval", "300"})
            .starts_with("cluster-heartbeat-interval must be"));
}

TEST_CASE("--check-config reads the files that the options name") {
  const TemporaryDirectory directory;
  CHECK(Checked({"--tls-port", "6380"}) ==
        "tls-cert-file is needed for tls-port, and so is tls-key-file, and so is tls-ca-cert-file, "
        "unless tls-auth-clients is no");
  CHECK(Checked({"--tls-port", "6380", "--tls-auth-clients", "off"}) ==
        "tls-cert-file is needed for tls-port, and so is tls-key-file");
  CHECK(Checked({"--tls-port", "6380", "--tls-auth-clients", "no", "--tls-cert-file", "/no/such",
                 "--tls-key-file", "/no/such"})
            .starts_with("tls-cert-file: /no/such"));
  CHECK(Checked({"--aclfile", "/no/such"}).starts_with("aclfile: /no/such: No such file"));
  const std::string users = directory.Write("users.acl", "user al on ~* +@all\nuser bo +nothing\n");
  CHECK(Checked({"--aclfile", users}).starts_with(users + ":2: "));
  CHECK(Checked({"--dir", users}) == "dir: " + users + " is no directory");
  CHECK(Checked({"--dir", "/no/such/data/"}).starts_with("dir: /no/such/data/ can't be made"));
  CHECK(Checked({"--log-file", "/no/such"}).starts_with("log-file: /no/such can't be made"));
  CHECK(Checked({"--dir", "data/", "--log-file", "log"}).empty());
  CHECK(Checked({"--bind", "192.0.2.1"}).starts_with("bind: 192.0.2.1 is no address of this"));
  CHECK(Checked({"--bind", "127.0.0.1 -192.0.2.1"}).empty());
}

TEST_CASE("options that need others are told of") {
  const auto remarks = [](std::vector<std::string> arguments) {
    return Load(std::move(arguments)).value().remarks;
  };
  CHECK(remarks({}).empty());
  CHECK(remarks({"--cluster-secret", "x"}) ==
        std::vector<std::string>{"cluster-secret has no effect without a cluster-port"});
  CHECK(remarks({"--cluster-secret", "x", "--cluster-port", "7"}).empty());
  CHECK(remarks({"--tls-cert-file", "x"}).size() == 1);
  CHECK(remarks({"--tls-cert-file", "x", "--tls-port", "7"}).empty());
}

TEST_CASE("directories that can't be written to are told of at the start") {
  const auto remarks = [](std::vector<std::string> arguments) {
    return Load(std::move(arguments)).value().remarks;
  };
  const TemporaryDirectory directory;
  const std::string file = directory.Write("file", "");
  const std::string dir = std::filesystem::path(file).parent_path().string();
  CHECK(remarks({"--backup-dir", dir, "--log-archive-dir", dir + "/new/"}).empty());
  CHECK(remarks({"--log-archive-dir", "/no/such"})[0] ==
        "log-archive-dir: the server can't write to /no: No such file or directory");
}

TEST_CASE("--check-config tells root what the server's user can't read or write") {
  if (geteuid() != 0) {
    NoteSkipped("it needs root");
    return;
  }
  const TemporaryDirectory directory;
  const std::string users = directory.Write("users.acl", "user al on ~* +@all\n");
  const std::filesystem::path top = std::filesystem::path(users).parent_path();
  REQUIRE(chmod(top.c_str(), 0755) == 0);
  REQUIRE(std::filesystem::create_directories(top / "data"));
  const std::vector<std::string> arguments = {"--aclfile", users, "--dir", top / "data"};
  REQUIRE(chmod(users.c_str(), 0640) == 0);
  CHECK(Checked(arguments).empty());  // root runs it
  REQUIRE(chown((top / "data").c_str(), 65534, 65534) == 0);
  CHECK(Checked(arguments) == "aclfile: the server's user, to whom " + (top / "data").string() +
                                  " belongs, can't read " + users);
  CHECK(geteuid() == 0);
  REQUIRE(chmod(users.c_str(), 0644) == 0);
  CHECK(Checked(arguments).empty());
  const auto remarks =
      Load({"--check-config", "--dir", top / "data", "--backup-dir", top}).value().remarks;
  REQUIRE(remarks.size() == 1);
  CHECK(remarks[0].starts_with("backup-dir: the server can't write to " + top.string()));
}

TEST_CASE("--check-config names all faults, a start the first one") {
  const TemporaryDirectory directory;
  const std::string file = directory.Write("h.yaml", "port: x\nprot: 1\ntimeout: 5\ncores: y\n");
  const auto lines = [](const std::string& text) {
    return text.empty() ? 0 : std::count(text.begin(), text.end(), '\n') + 1;
  };
  CHECK(lines(Checked({file, "--maxmemory", "z"})) == 4);
  CHECK(lines(Fault({file, "--maxmemory", "z"})) == 1);
  CHECK(lines(Checked({"--aclfile", "/no/such", "--tls-port", "1", "--bootstrap"})) == 3);
}

}  // namespace holdfast::server
