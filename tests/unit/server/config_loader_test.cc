#include "server/config_loader.h"

#include <doctest/doctest.h>
#include <sys/stat.h>

#include <filesystem>
#include <iterator>

#include "config/option_text.h"
#include "engine/version.h"
#include "server/usage.h"
#include "tests/unit/server/loading.h"

namespace holdfast::server {
namespace {

using engine::Config;

bool Same(const Config& a, const Config& b) {
  for (const engine::Option& option : engine::Options()) {
    if (GetOption(a, option) != GetOption(b, option)) return false;
  }
  return true;
}

}  // namespace

TEST_CASE("without anything the defaults hold") {
  CHECK(Same(Loaded({}), Config()));
  CHECK(Load({}).value().file.empty());
  CHECK_FALSE(Load({}).value().exit);
}

TEST_CASE("flags win over variables, variables over the file") {
  const TemporaryDirectory directory;
  const std::string file =
      directory.Write("h.yaml", "port: 1001\ntimeout: 11\nmaxclients: 21\nlog-level: debug\n");
  const Config config = Loaded({"--config", file, "--port", "1003"},
                               {"PATH=/bin", "HOLDFAST_PORT=1002", "HOLDFAST_TIMEOUT=12"});
  CHECK(config.port == 1003);
  CHECK(config.timeout_s == 12);
  CHECK(config.maxclients == 21);
  CHECK(config.log_level == LogLevel::kDebug);
}

TEST_CASE("the file is the first free argument, --config or HOLDFAST_CONFIG") {
  const TemporaryDirectory directory;
  const std::string file = directory.Write("h.yaml", "port: 7001\n");
  CHECK(Loaded({file}).port == 7001);
  CHECK(Loaded({"--timeout", "5", file}).port == 7001);
  CHECK(Loaded({"--config=" + file}).port == 7001);
  CHECK(Loaded({}, {"HOLDFAST_CONFIG=" + file}).port == 7001);
  CHECK(Load({file}).value().file == file);
  CHECK(Fault({file, file}) == "'" + file + "': a configuration file was given already");
  CHECK(Fault({file, "--config", file}) == "flag --config: a configuration file was given already");
  CHECK(Fault({"--config="}).starts_with("flag --config: the name of the file is empty"));
  CHECK(Fault({}, {"HOLDFAST_CONFIG="}).starts_with("variable HOLDFAST_CONFIG: the name"));
  CHECK(Fault({file + ".not"}) == file + ".not: No such file or directory");
  CHECK(Fault({std::filesystem::path(file).parent_path().string()}).ends_with("Is a directory"));
}

TEST_CASE("faults of a copy name the file that people edit") {
  const TemporaryDirectory directory;
  const std::string copy = directory.Write("h.yaml", "port: 7001\nprot: 1\n");
  const std::vector<std::string> source = {"HOLDFAST_CONFIG_SOURCE=/etc/h.yaml"};
  CHECK(Fault({copy}, source).starts_with("/etc/h.yaml:2: unknown option 'prot'"));
  directory.Write("h.yaml", "port: 7001\n");
  CHECK(Load({copy}, source).value().file == copy);
}

TEST_CASE("flags take a value behind a blank or an equals sign") {
  CHECK(Loaded({"--port=7002"}).port == 7002);
  CHECK(Loaded({"--port", "1", "--port", "7003"}).port == 7003);
  CHECK(Loaded({"--requirepass="}).requirepass.empty());
  CHECK(Loaded({"--requirepass", ""}).requirepass.empty());
  CHECK(Loaded({"--requirepass=--a=b"}).requirepass == "--a=b");
  CHECK(Loaded({"--slowlog-log-slower-than", "-1"}).slowlog_slower_than_us == -1);
  CHECK(Loaded({"--bind", "127.0.0.1 ::1"}).bind.size() == 2);
  CHECK(Loaded({"--loglevel", "warning"}).log_level == LogLevel::kWarning);
  CHECK(Loaded({"--save", "", "--appendonly", "yes"}).save.empty());
}

TEST_CASE("a wrong flag or variable is named with its place") {
  CHECK(Fault({"--foo", "1"}) == "flag --foo: there is no such option; try --help");
  CHECK(Fault({"--foo=1"}) == "flag --foo: there is no such option; try --help");
  CHECK(Fault({"-p", "1"}) == "flag -p: there is no such flag; try --help");
  CHECK(Fault({"--port"}) ==
        "flag --port: a value is missing (one that begins with -- goes behind an =)");
  CHECK(Fault({"--port", "--bind", "::1"}) ==
        "flag --port: a value is missing (one that begins with -- goes behind an =)");
  CHECK(Fault({"--port", "x"}) ==
        "flag --port: 'port': 'x': argument couldn't be parsed into an integer; write a whole "
        "number");
  CHECK(Fault({"--maxmemory", "5tb"}) ==
        "flag --maxmemory: 'maxmemory': '5tb': argument must be a memory value; write bytes, or a "
        "size such as 100mb or 1.5gb");
  CHECK(Fault({}, {"HOLDFAST_FOO=1"}) == "variable HOLDFAST_FOO: there is no such option");
  CHECK(Fault({}, {"HOLDFAST_PROT=1"}) ==
        "variable HOLDFAST_PROT: there is no such option; did you mean HOLDFAST_PORT?");
  CHECK(Fault({}, {"HOLDFAST_LOG_LEVEL=debug", "HOLDFAST_LOGLEVEL=notice"}) ==
        "variable HOLDFAST_LOGLEVEL: 'log-level' is given twice");
}

TEST_CASE("a flag's value may go on in the next words") {
  const TemporaryDirectory directory;
  const std::string file = directory.Write("h.yaml", "port: 7001\n");
  CHECK(Loaded({"--maxmemory", "2", "gb"}).maxmemory_bytes == 2ULL << 30);
  CHECK(Loaded({"--timeout", "5", "min", file}).timeout_s == 300);
  CHECK(Loaded({"--bind", "127.0.0.1", "-::1", "--port", "1"}).bind.size() == 2);
  CHECK(Loaded({"--bind", "127.0.0.1", file}).port == 7001);
  CHECK(Fault({"--bind", "127.0.0.1", "-x"}) == "flag -x: there is no such flag; try --help");
  CHECK(Loaded({"--save", "900", "1", "300", "10"}).save.size() == 2);
  CHECK(Loaded({"--bootstrap", file}).port == 7001);
  CHECK(Loaded({"--bootstrap", file}).bootstrap);
  CHECK_FALSE(Loaded({"--bootstrap", "off", file}).bootstrap);
  CHECK(Loaded({"--log_level", "debug"}).log_level == LogLevel::kDebug);
  CHECK(Fault({"--replicaof", "127.0.0.1", "7810"})
            .starts_with("flag --replicaof: 'replicaof': '127.0.0.1 7810': not possible. "));
  CHECK(Fault({"--requirepass", "my", "pass"}) ==
        "'pass': it is neither a flag nor a file; a value with blanks goes into quotes");
  CHECK(Fault({"--dir", "my", "disk"}).starts_with("'disk': it is neither a flag nor a file"));
  CHECK(Fault({"--latency-tracking", "perhaps"}).find("'perhaps'") != std::string::npos);
}

TEST_CASE("a word that was meant as a flag is recognized") {
  CHECK(Fault({"port", "1"}) == "'port': options begin with --, as in --port=\u2026");
  CHECK(Fault({"port=1"}) == "'port=1': options begin with --, as in --port=\u2026");
  CHECK(Fault({"-port", "1"}) == "flag -port: there is no such flag; did you mean --port?");
  CHECK(Fault({"\u2014port", "1"}).find("long dash") != std::string::npos);
  CHECK(Fault({"--max_memory", "1"}) ==
        "flag --max_memory: there is no such option; did you mean --maxmemory?");
  CHECK(Fault({}, {"HOLDFAST_IO_THREADS=4"}) ==
        "variable HOLDFAST_IO_THREADS: there is no such option; it is Redis's. Here use cores");
}

TEST_CASE("what Kubernetes says about a service named holdfast is no option") {
  const Config config =
      Loaded({}, {"HOLDFAST_SERVICE_HOST=10.0.0.1", "HOLDFAST_SERVICE_PORT=6379",
                  "HOLDFAST_SERVICE_PORT_CLIENTS=6379", "HOLDFAST_PORT=tcp://10.0.0.1:6379",
                  "HOLDFAST_PORT_6379_TCP=tcp://10.0.0.1:6379", "HOLDFAST_PORT_6379_TCP_PROTO=tcp",
                  "HOLDFAST_PORT_6379_TCP_PORT=6379", "HOLDFAST_PORT_6379_TCP_ADDR=10.0.0.1",
                  "HOLDFAST_TLS_SERVICE_HOST=10.0.0.2", "HOLDFAST_TLS_PORT=tcp://10.0.0.2:6380",
                  "HOLDFAST_TIMEOUT=5"});
  CHECK(config.timeout_s == 5);
  CHECK(config.port == 6379);
  CHECK(config.tls_port == 0);
  CHECK(Loaded({}, {"HOLDFAST_PORT=7001"}).port == 7001);
  CHECK_FALSE(Fault({}, {"HOLDFAST_PORT=x"}).empty());
  CHECK_FALSE(Fault({}, {"HOLDFAST_PORT_X=1"}).empty());
}

TEST_CASE("quotes and line ends in a variable's text are taken, and told of") {
  const auto remarks = [](const std::string& variable) {
    return Load({}, {variable}).value().remarks;
  };
  CHECK(remarks("HOLDFAST_REQUIREPASS=secret").empty());
  CHECK(remarks("HOLDFAST_PORT=\"7001\"").empty());
  REQUIRE(remarks("HOLDFAST_REQUIREPASS=secret\n").size() == 1);
  CHECK(remarks("HOLDFAST_REQUIREPASS=secret\n")[0].find("line break") != std::string::npos);
  REQUIRE(remarks("HOLDFAST_REQUIREPASS='secret'").size() == 1);
  CHECK(remarks("HOLDFAST_REQUIREPASS='secret'")[0].find("secret") == std::string::npos);
  CHECK(Loaded({}, {"HOLDFAST_REQUIREPASS='secret'"}).requirepass == "'secret'");
}

TEST_CASE("a fault in the file is named with its line") {
  const TemporaryDirectory directory;
  const auto fault = [&directory](const std::string& text) {
    const std::string file = directory.Write("h.yaml", text);
    const std::string message = Fault({file});
    REQUIRE(message.starts_with(file + ":"));
    return message.substr(file.size() + 1);
  };
  CHECK(fault("port: 1\n\n# x\nprot: 2\n") == "4: unknown option 'prot'; did you mean 'port'?");
  CHECK(fault("port: 1\nmaxmemory: 1 gg\n").starts_with("2: 'maxmemory': '1 gg': argument must"));
  CHECK(fault("log-level: debug\nport: 1\nloglevel: debug\n") == "3: 'loglevel' is given twice");
  CHECK(fault("port: 1\nport: 1\n") == "2: 'port' is given twice");
  CHECK(fault("requirepass:\n") == "1: 'requirepass' needs one value (\"\" is the empty one)");
  CHECK(fault("port: [1, 2]\n") == "1: 'port' needs one value");
  CHECK(fault("port: {a: 1}\n") == "1: 'port' needs one value");
  CHECK(fault("bind: [[127.0.0.1]]\n") == "1: 'bind' needs one value");
  CHECK(fault("- port\n") == "1: the file must hold lines of 'name: value'");
  CHECK(fault("just words\n") == "1: the file must hold lines of 'name: value'");
  CHECK(fault("? [a]\n: 1\n").ends_with(": the file must hold lines of 'name: value'"));
  CHECK(fault("port: 1\ndir: [x\n").find("not valid YAML: ") != std::string::npos);
  CHECK(fault("port: 1\n# \xc3\xb6\ndir: \"x\\\"\nport: 2\n") ==
        "3: the quotes of the value of 'dir' aren't closed");
  CHECK(fault("dir: 'x''\nport: 2\n") == "1: the quotes of the value of 'dir' aren't closed");
  CHECK(fault("port: 1\n---\nport: 2\n") == " the file must hold one YAML document");
  CHECK(fault("{\"port\": 1},\n") == "1: not valid YAML: a stray comma");
  CHECK(fault("# x\n, port: 1\n") == "2: not valid YAML: a stray comma");
  CHECK(Fault({directory.Write("big.yaml", std::string(2 << 20, '#'))}).find("1 MiB") !=
        std::string::npos);
}

TEST_CASE("lines that aren't YAML, but look like it, are explained") {
  const TemporaryDirectory directory;
  const auto fault = [&directory](const std::string& text) {
    const std::string file = directory.Write("h.yaml", text);
    const std::string message = Fault({file});
    return message.substr(std::min(file.size() + 1, message.size()));
  };
  const std::string column =
      " begins in another column than the names above; begin all in the first one";
  CHECK(fault("port: 1\n  timeout: 5\n") == "2: 'timeout'" + column);
  CHECK(fault("port: 1\n\ttimeout: 5\n") == "2: 'timeout'" + column);
  CHECK(fault("  port: 1\ntimeout: 5\n") == "2: 'timeout'" + column);
  CHECK(fault("dir: /x\n  log_level: debug\n") == "2: 'log-level'" + column);
  CHECK(fault("port: 1\ntimeout 5\n") == "2: a colon and a blank are missing behind 'timeout'");
  CHECK(fault("timeout = 5\n") == "1: a colon and a blank are missing behind 'timeout'");
  CHECK(fault("tls:\n  port: 6380\n") ==
        "1: 'tls' is no option, and there are no headings: write 'tls-port: \u2026' in the first "
        "column");
  CHECK(fault("holdfast:\n  port: 1\n").find("write 'port: ") != std::string::npos);
  CHECK(fault("io-threads: 4\n") ==
        "1: unknown option 'io-threads'; it is Redis's. Here use cores");
  CHECK(fault("appendonly: x\n").empty());
}

TEST_CASE("a file may be copied from a page") {
  const TemporaryDirectory directory;
  const Config config =
      Loaded({directory.Write("h.yaml", "```yaml\n port : 7001\n log_level: debug\n```\n")});
  CHECK(config.port == 7001);
  CHECK(config.log_level == LogLevel::kDebug);
  CHECK(Loaded({directory.Write("i.yaml", "  port: 7\n  timeout: 5\n")}).timeout_s == 5);
  CHECK(Loaded({directory.Write("p.yaml", "requirepass: a\u00a0b\n")}).requirepass == "a\u00a0b");
}

TEST_CASE("a no-break space before a value is refused, and doesn't become a part of it") {
  const TemporaryDirectory directory;
  for (const std::string line :
       {"\u00a0requirepass: hunter2", "requirepass\u00a0: hunter2", "requirepass:\u00a0hunter2",
        "requirepass: \u00a0hunter2", "  \u00a0hunter2", "- \u00a0hunter2", "\u00a0"}) {
    CAPTURE(line);
    const std::string message = Fault({directory.Write("h.yaml", "users:\n" + line + "\n")});
    CHECK(message.contains("h.yaml:2: a no-break space"));
    CHECK_FALSE(message.contains("hunter2"));
  }
  CHECK(Loaded({directory.Write("h.yaml", "requirepass: '\u00a0x'\n")}).requirepass == "\u00a0x");
}

TEST_CASE("a requirepass that isn't UTF-8 is refused, wherever it is given") {
  const TemporaryDirectory directory;
  for (const std::string& message :
       {Fault({directory.Write("h.yaml", "requirepass: hunter\xe4\n")}),
        Fault({directory.Write("redis.conf", "requirepass hunter\xe4\n")}),
        Fault({"--requirepass", "hunter\xe4"}), Fault({}, {"HOLDFAST_REQUIREPASS=hunter\xe4"})}) {
    CHECK(message.contains("'requirepass' isn't UTF-8"));
    CHECK_FALSE(message.contains("hunter"));
  }
  CHECK(Loaded({directory.Write("h.yaml", "# \xe4\nmasterauth: p\xe4ss\n")}).masterauth ==
        "p\xe4ss");
}

TEST_CASE("a secret's value is in no message") {
  const std::string message = Fault({"--port", "x", "--requirepass", "hunter2"});
  CHECK(message.find("hunter2") == std::string::npos);
  CHECK(message.find("'x'") != std::string::npos);
}

TEST_CASE("values may be lists where an option takes several") {
  const TemporaryDirectory directory;
  const std::string file = directory.Write(
      "h.yaml", "bind:\n- 127.0.0.1\n- ::1\nlatency-tracking-info-percentiles: [50, 99]\n");
  const Config config = Loaded({file});
  CHECK(config.bind == std::vector<std::string>{"127.0.0.1", "::1"});
  CHECK(config.latency_percentiles == std::vector<double>{50, 99});
}

TEST_CASE("quoted values end at their quotes") {
  const TemporaryDirectory directory;
  const std::string file = directory.Write(
      "h.yaml",
      "# \xc3\xb6\nlog-file: 'it''s'\nrequirepass: \"a\\\"b\"\npidfile: ''\ndir: 'a\n b'\n");
  const Config config = Loaded({file});
  CHECK(config.log_file == "it's");
  CHECK(config.requirepass == "a\"b");
  CHECK(config.pidfile.empty());
  CHECK(config.dir == "a b");
}

TEST_CASE("a value is the text that one sees") {
  const TemporaryDirectory directory;
  const auto password = [&directory](const std::string& text) {
    return Loaded({directory.Write("h.yaml", "requirepass: " + text + "\nport: 1\n")}).requirepass;
  };
  for (const char* text : {"!S3cret",   "&S3cret",
                           "*S3cret",   "%S3cret",
                           "@S3cret",   "`S3cret`",
                           "|S3cret",   ">S3cret",
                           "|",         ">",
                           "!",         "*",
                           "&",         "-",
                           "- x",       "? x",
                           ",x",        "]x",
                           "}x",        "pa#ss",
                           "a: b",      "a:",
                           "it's",      "a\"b",
                           "C:\\path",  "a, b",
                           "0x10",      "1_000",
                           "010",       "1e3",
                           "yes",       "no",
                           "on",        "off",
                           "=",         "<<",
                           "a\tb",      "\xc3\xb6 \xe2\x82\xac",
                           "a {b} [c]", "--- x",
                           "..."}) {
    CAPTURE(text);
    CHECK(password(text) == text);
    CHECK(password(std::string(text) + "   # of the clients") == text);
    CHECK(password(std::string(text) + " \r") == text);
  }
  CHECK(Loaded({directory.Write("h.yaml", "bind: *\n")}).bind ==
        std::vector<std::string>{"0.0.0.0"});
  CHECK(Loaded({directory.Write("h.yaml", "bind:\n  - *\n  - ::1 # own\n")}).bind ==
        std::vector<std::string>{"0.0.0.0", "::1"});
  CHECK(Loaded({directory.Write("h.yaml", "cluster-secret : !x\n")}).cluster_secret == "!x");
}

TEST_CASE("what could be meant in two ways is refused, without the secret") {
  const TemporaryDirectory directory;
  const auto fault = [&directory](const std::string& text) {
    const std::string file = directory.Write("h.yaml", "port: 1\n" + text + "\n");
    const std::string message = Fault({file});
    CAPTURE(text);
    REQUIRE(message.starts_with(file + ":"));
    CHECK(message.find("S3") == std::string::npos);
    return message.substr(file.size() + 1);
  };
  const std::string doubt =
      " has a # behind a blank; put the value in quotes ('...') if the # is part of it, or a blank "
      "behind the # of a comment";
  CHECK(fault("requirepass: S3 #cret") == "2: the value of 'requirepass'" + doubt);
  CHECK(fault("requirepass: #S3cret") == "2: the value of 'requirepass'" + doubt);
  CHECK(fault("requirepass: S3\n  cret #S3") == "3: the value of 'requirepass'" + doubt);
  CHECK(fault("users:\n- user al on >S3 #cret") == "3: the value of 'users'" + doubt);
  CHECK(fault("requirepass: !S3 cret") ==
        "2: the value of 'requirepass' begins with !, a tag to YAML; put it in quotes ('...') if "
        "that is text, or leave it out");
  CHECK(fault("requirepass: &S3 cret").starts_with("2: the value of 'requirepass' begins with &"));
  CHECK(fault("dir: !!str /S3").starts_with("2: the value of 'dir' begins with !"));
  CHECK(fault("bind: &S3\n- 127.0.0.1").starts_with("2: the value of 'bind' begins with &"));
  CHECK(fault("bind: [127.0.0.1, !S3]").starts_with("2: the value of 'bind' has a tag of YAML"));
  CHECK(fault("'requirepass': !S3").starts_with("2: the value of 'requirepass' has a tag"));
  CHECK(fault("requirepass:S3") == "2: a blank is missing behind 'requirepass' and its colon");
  CHECK(fault("requirepass: ~") == "2: 'requirepass' needs one value (\"\" is the empty one)");
  CHECK(fault("requirepass: [S3]") ==
        "2: 'requirepass' needs one value (in quotes when it is text that begins with a bracket)");
  CHECK(fault("requirepass: {S3").find("not valid YAML") != std::string::npos);
  CHECK(fault("requirepass: 'S3's'").find("not valid YAML") != std::string::npos);
  CHECK(fault("dir: 'S3\ntimeout: 1'") == "2: the quotes of the value of 'dir' aren't closed");
}

TEST_CASE("users are taken as ACL LIST shows them") {
  const TemporaryDirectory directory;
  const std::string hash = "#" + std::string(64, 'a');
  const std::string al = "user al on " + hash + " ~* resetchannels +@all";
  const std::string bo = "user bo on nopass %R~x:* &ch +get (~y:* +set)";
  const std::string both = al + " " + bo;
  for (const std::string& text :
       {"users:\n  # the first\n  - " + al + " # may do all\n  #- user old on\n  - " + bo + "\n",
        "users:\n- " + al + "\n\n- " + bo + "\nport: 1\n", "users: " + al + " " + bo + " # both\n",
        "users: |\n  " + al + "\n  " + bo + "\nport: 1\n", "users: >-\n  " + al + "\n\n  " + bo,
        "users:\n  " + al + " " + bo + "\n", "users: ['" + al + "', \"" + bo + "\"]\n",
        "users: #both\n#old\n- '" + al +
            "' #one\n- user bo on nopass %R~x:*\n  &ch +get (~y:* +set)\n"}) {
    CAPTURE(text);
    CHECK(GetOption(Loaded({directory.Write("h.yaml", text)}), *engine::FindOption("users")) ==
          both);
  }
  CHECK(Fault({directory.Write("h.yaml", "users:\n- user al on " + hash + "\n  ~* +@all\n")})
            .find("h.yaml:2: the value of 'users' has a #") != std::string::npos);
  // YAML takes a line that begins with # for a comment.
  CHECK(Fault({directory.Write("h.yaml", "users: user al on\n  " + hash + " ~*\n")})
            .find("h.yaml:2: the value of 'users' has a #") != std::string::npos);
}

TEST_CASE("--check-config looks at the users' rules, too") {
  CHECK(Fault({"--check-config", "--users", "user al +@nothing"}).starts_with("users: al: "));
  CHECK(Fault({"--check-config", "--users", "al on"}).starts_with("users: "));
  CHECK(Fault({"--check-config", "--users", "user al on >x ~* +@all"}).empty());
}

static std::string InUtf16(std::u16string_view text, bool is_little) {
  std::string bytes;
  for (const char16_t unit : text) {
    const char low = static_cast<char>(unit & 0xff);
    const char high = static_cast<char>(unit >> 8);
    bytes += is_little ? std::string{low, high} : std::string{high, low};
  }
  return bytes;
}

TEST_CASE("a file may come from Windows") {
  const TemporaryDirectory directory;
  const std::string text =
      "requirepass: \"p\xc3\xb6\xe2\x82\xac\xf0\x9f\x98\x80\"\r\nbind:\r\n- *\r\nport: 5\r\n";
  const auto check = [&directory](const std::string& bytes) {
    const Config config = Loaded({directory.Write("h.yaml", bytes)});
    CHECK(config.requirepass == "p\xc3\xb6\xe2\x82\xac\xf0\x9f\x98\x80");
    CHECK(config.bind == std::vector<std::string>{"0.0.0.0"});
    CHECK(config.port == 5);
  };
  check(text);
  check("\xef\xbb\xbf" + text);
  check("# old\rrequirepass: \"p\xc3\xb6\xe2\x82\xac\xf0\x9f\x98\x80\"\rbind: *\rport: 5\r");
  for (const bool is_little : {true, false}) {
    check(InUtf16(u"\ufeffrequirepass: \"p\u00f6\u20ac\U0001f600\"\r\nbind:\r\n- *\r\nport: 5\r\n",
                  is_little));
  }
}

TEST_CASE("values in UTF-16 are read as those in UTF-8") {
  const TemporaryDirectory directory;
  for (const bool is_little : {true, false}) {
    const auto file = [&](std::u16string_view text, const std::string& tail = "") {
      return directory.Write("h.yaml", InUtf16(text, is_little) + tail);
    };
    CHECK(Loaded({file(u"\ufeff# a\rrequirepass: !S3cret # b\r")}).requirepass == "!S3cret");
    // The bytes of the last two characters are those of a quote and a line end.
    CHECK(Loaded({file(u"\ufeff---\n  requirepass: a\\n\"'\t\u2200\u0a22")}).requirepass ==
          "a\\n\"'\t\u2200\u0a22");
    CHECK(Loaded({file(u"\ufeff")}).port == Config().port);
    CHECK(Fault({file(u"\ufeff\r\n\r\nprot: 1\r\n")}).contains("h.yaml:3: unknown option 'prot'"));
    CHECK(Fault({file(u"requirepass: !S3cret\n")}).contains("Save it as UTF-8"));
    CHECK(Fault({file(u"\ufeffport: 1\n", "x")}).contains("Save it as UTF-8"));
    CHECK(Fault({file(u"\ufeffport 1\n")}).contains("Save it as UTF-8"));
    const std::string including = "include " + file(u"\ufeffport 1\n");
    CHECK(Fault({directory.Write("redis.conf", including)})
              .contains("h.yaml: it seems to be UTF-16"));
  }
}

TEST_CASE("an empty file, or one of comments, changes nothing") {
  const TemporaryDirectory directory;
  CHECK(Same(Loaded({directory.Write("a.yaml", "")}), Config()));
  CHECK(Same(Loaded({directory.Write("b.yaml", "# only words\n")}), Config()));
}

TEST_CASE("the shipped file sets every option to its default") {
  CHECK(Same(Loaded({"conf/holdfast.yaml"}), Config()));
}

TEST_CASE("--help finds its topic among other words") {
  const auto text = [](const std::vector<std::string>& words) { return Load(words).value().text; };
  const std::string screen = Help("").value();
  CHECK(text({"-h"}) == screen);
  CHECK(text({"--help", "node.yaml"}) == screen);
  CHECK(text({"--help", "--port", "1"}) == screen);
  CHECK(text({"--no-such-flag", "--help"}) == screen);
  CHECK(text({"--config", "node.yaml", "--help"}) == screen);
  CHECK(text({"--help", "all"}) == Help("all").value());
  CHECK(text({"--help", "--port"}) == Help("port").value());
  CHECK(text({"--help=port"}) == Help("port").value());
  CHECK(text({"--dir", "d", "--restore=b", "-h"}) == Help("restore").value());
  CHECK(text({"--restore", "b", "--bootstrap", "-h"}) == Help("restore").value());
  CHECK(text({"--port", "1", "-h"}) == screen);
  CHECK(Loaded({"--log_file", "-h"}).log_file == "-h");
  CHECK_FALSE(Load({"--rename-command", "nosuch", "-h"}).value().exit);
  CHECK(Loaded({"--requirepass", "-h"}).requirepass == "-h");
  CHECK(Fault({"--help", "maxmemroy"}) ==
        "flag --help: there is no option or tool 'maxmemroy'; did you mean maxmemory?");
}

TEST_CASE("questions are answered instead of serving") {
  const LoadedConfig help = Load({"--port", "1", "--help"}).value();
  CHECK(help.exit);
  CHECK(help.text.find("--maxmemory-policy") != std::string::npos);
  const LoadedConfig version = Load({"--version"}).value();
  CHECK(version.exit);
  CHECK(version.text.find(engine::kVersion) != std::string::npos);
  const LoadedConfig check = Load({"--check-config", "--port", "1"}).value();
  CHECK(check.exit);
  CHECK(check.text == "the configuration is valid\n");
  CHECK(Fault({"--check-config", "--port", "65536"}) != "");

  const LoadedConfig print = Load({"--print-config", "--requirepass", "a\"b: #"}).value();
  CHECK(print.exit);
  const TemporaryDirectory directory;
  CHECK(Loaded({directory.Write("p.yaml", print.text)}).requirepass == "a\"b: #");
}

TEST_CASE("CONFIG REWRITE keeps what is there and changes only values") {
  Config config;
  config.port = 7000;
  config.maxmemory_bytes = 3ULL << 30;
  config.timeout_s = 9;
  config.bind = {"127.0.0.1", "::1"};
  config.requirepass = "pass: \"word\" #1";
  const std::string old_text =
      "# my file\n"
      "port: 6379   # the port\n"
      "\n"
      "maxmemory: 3072mb  # stays as it is spelled\n"
      "bind:\n"
      "  # a comment inside\n"
      "  - 127.0.0.1\n"
      "# before the timeout\n"
      "timeout: 5\n"
      "loglevel: notice";
  const Result<std::string> rewritten = RewriteText(old_text, config);
  REQUIRE(rewritten.ok());
  CHECK(rewritten.value() ==
        "# my file\n"
        "port: 7000\n"
        "\n"
        "maxmemory: 3072mb  # stays as it is spelled\n"
        "bind: \"127.0.0.1 ::1\"\n"
        "# before the timeout\n"
        "timeout: 9\n"
        "loglevel: notice\n"
        "requirepass: \"pass: \\\"word\\\" #1\"\n");
  CHECK(RewriteText(rewritten.value(), config).value() == rewritten.value());

  // An option that returned to its default is written, too, when the file names it.
  CHECK(RewriteText("timeout: 5\n", Config()).value() == "timeout: 0\n");
  CHECK(RewriteText("", Config()).value().empty());
}

TEST_CASE("CONFIG REWRITE survives every option at once") {
  Config config;
  const auto set = [&config](std::string_view name, std::string_view value) {
    REQUIRE(SetOption(&config, *engine::FindOption(name), value).ok());
  };
  set("durability", "os");
  set("maxmemory-policy", "allkeys-lru");
  set("maxmemory-clients", "7%");
  set("save", "60 1 30 2");
  set("latency-tracking", "no");
  set("latency-tracking-info-percentiles", "");
  set("client-output-buffer-limit", "normal 1kb 2kb 3");
  set("dir", "/var/lib/h\xc3\xb6ld fast");
  set("log-file", "null");
  const TemporaryDirectory directory;
  const std::string file =
      directory.Write("h.yaml", RewriteText(engine::DocumentedFile(Config()), config).value());
  CHECK(Same(Loaded({file}), config));
  const std::string empty = directory.Write("e.yaml", RewriteText("", config).value());
  CHECK(Same(Loaded({empty}), config));
}

TEST_CASE("CONFIG REWRITE keeps a password of any bytes, unless the next start would refuse it") {
  Config config;
  config.masterauth = std::string("\xff\x00\n\xc3\xb6\"'", 7);
  config.requirepass = config.masterauth.substr(1);
  const TemporaryDirectory directory;
  const std::string file = directory.Write("h.yaml", RewriteText("", config).value());
  CHECK(Same(Loaded({file}), config));
  config.requirepass = config.masterauth;
  CHECK(RewriteText("", config).status().message().contains("'requirepass' isn't UTF-8"));
}

TEST_CASE("CONFIG REWRITE takes a file in any encoding") {
  Config config;
  config.port = 7000;
  CHECK(RewriteText("# a\rport: 1\rtimeout: 0\r", config).value() ==
        "# a\nport: 7000\ntimeout: 0\n");
  CHECK(RewriteText("\xef\xbb\xbfport: 1\n", config).value() == "port: 7000\n");
  CHECK(RewriteText(std::string("\xff\xfep\0o\0r\0t\0:\0 \0"
                                "1\0",
                                16),
                    config)
            .value() == "port: 7000\n");
  CHECK(RewriteText("log_level: debug\nport: 7000\n", config).value() ==
        "log_level: notice\nport: 7000\n");
}

TEST_CASE("CONFIG REWRITE refuses what wouldn't read back as it is, and changes nothing") {
  Config config;
  config.port = 7000;
  config.requirepass = "x";
  const std::string one_line = "{port: 7000, requirepass: y}\n";
  CHECK(RewriteText(one_line, config).status().code() == Code::kUnsupported);
  const TemporaryDirectory directory;
  const std::string file = directory.Write("h.yaml", one_line);
  CHECK_FALSE(RewriteFile(file, config).ok());
  CHECK(Read(file) == one_line);
}

TEST_CASE("the file is replaced as a whole and keeps its permissions") {
  const TemporaryDirectory directory;
  const std::string file = directory.Write("h.yaml", "port: 1\n");
  REQUIRE(chmod(file.c_str(), 0600) == 0);
  Config config;
  config.port = 2;
  CHECK(RewriteFile(file, config).ok());
  CHECK(Read(file) == "port: 2\n");
  struct stat after;
  REQUIRE(stat(file.c_str(), &after) == 0);
  CHECK((after.st_mode & 0777) == 0600);
  const auto parent = std::filesystem::path(file).parent_path();
  CHECK(std::distance(std::filesystem::directory_iterator(parent),
                      std::filesystem::directory_iterator()) == 1);
  CHECK_FALSE(RewriteFile(file + ".not", config).ok());
}

}  // namespace holdfast::server
