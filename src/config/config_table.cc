// The table of options. The order is the order of conf/holdfast.yaml; `make docs` writes that file
// and the reference anew after a change here. A meaning is also read alone, as by `--help NAME`.
#include <string>
#include <string_view>

#include "config/config.h"
#include "config/config_values.h"
#include "data/store/record.h"

namespace holdfast::engine {
namespace {

constexpr int64_t kMiB = 1024 * 1024;
constexpr int64_t kIntMax = 2147483647;

constexpr std::string_view kDurabilities[] = {"fsync", "os"};
constexpr std::string_view kLogWriters[] = {"auto", "thread", "core"};
constexpr std::string_view kReads[] = {"quorum", "lease", "local"};
constexpr std::string_view kTlsAuths[] = {"yes", "no", "optional"};
constexpr std::string_view kTlsUserNames[] = {"CN", "URI", "off"};
constexpr std::string_view kMemoryPolicies[] = {"volatile-lru",   "volatile-lfu", "volatile-random",
                                                "volatile-ttl",   "allkeys-lru",  "allkeys-lfu",
                                                "allkeys-random", "noeviction",   "same"};
constexpr auto kPolicies = std::span(kMemoryPolicies).first<std::size(kMemoryPolicies) - 1>();
constexpr std::string_view kLogFormats[] = {"legacy", "logfmt", "json"};
constexpr std::string_view kLogLevels[] = {"debug", "verbose", "notice", "warning", "nothing"};

// --- values that follow from others or never change ---------------------------------------------

std::string GetAppendfsync(const Config& config) {
  return config.durability == Durability::kFsync ? "always" : "no";
}
std::string GetYes(const Config&) { return "yes"; }
std::string GetNo(const Config&) { return "no"; }
std::string GetEmpty(const Config&) { return ""; }
std::string GetZero(const Config&) { return "0"; }

constexpr std::string_view kNetwork = "Network";
constexpr std::string_view kHttp = "HTTP";
constexpr std::string_view kEtcd = "etcd";
constexpr std::string_view kEncryption = "Encryption";
constexpr std::string_view kAccess = "Access control";
constexpr std::string_view kData = "Data and threads";
constexpr std::string_view kCluster = "Cluster";
constexpr std::string_view kMoving = "Moving in from Redis";
constexpr std::string_view kMemory = "Memory";
constexpr std::string_view kRequests = "Requests and replies";
constexpr std::string_view kScripts = "Scripts";
constexpr std::string_view kSearch = "Search";
constexpr std::string_view kWatching = "Watching the server";
constexpr std::string_view kRedis = "Redis's own";

// One option a paragraph: what it is called, what it means, what it may be.
// clang-format off
constexpr Option kOptions[] = {
    {.section = kNetwork, .name = "port", .type = OptionType::kInteger, .default_value = "6379",
     .meaning = "The TCP port for clients; 0: none, when there is a tls-port or a unixsocket.",
     .flags = kRuntime | kListener, .min = 0, .max = 65535, .field = &Config::port},
    {.section = kNetwork, .name = "bind", .type = OptionType::kSpecial,
     .default_value = "127.0.0.1",
     .meaning = "The IPv4 and IPv6 addresses to listen on, separated by blanks or commas; * is every "
                "IPv4 address. One behind a dash (-::1) is left out on a machine that doesn't have "
                "it. A name is looked up once, at the start. Set requirepass before listening "
                "on anything but the own machine.",
     .flags = kRuntime | kListener | kList, .field = SpecialField{SetBind, GetBind}},
    {.section = kNetwork, .name = "unixsocket", .type = OptionType::kString, .default_value = "",
     .meaning = "The path of a Unix socket for clients on this machine; empty: none.",
     .field = &Config::unixsocket},
    {.section = kNetwork, .name = "unixsocketperm", .type = OptionType::kSpecial,
     .default_value = "0",
     .meaning = "The mode of unixsocket in octal, such as 770: clients need the right to write to "
                "it. 0: as the umask says.",
     .field = SpecialField{SetUnixsocketperm, GetUnixsocketperm}},
    {.section = kNetwork, .name = "requirepass", .type = OptionType::kString, .default_value = "",
     .meaning = "The password that clients must give by AUTH or HELLO; empty: none.",
     .flags = kRuntime | kSecret | kOfUser, .field = &Config::requirepass},
    {.section = kNetwork, .name = "maxclients", .type = OptionType::kInteger,
     .default_value = "10000", .unit = "connections",
     .meaning = "How many clients may be connected; more are refused with an error. It is lowered "
                "to what the limit of open files (ulimit -n) has room for: four fifths of it, "
                "less some hundred.",
     .flags = kRuntime, .min = 1, .max = 1000000, .field = &Config::maxclients},
    {.section = kNetwork, .name = "timeout", .type = OptionType::kInteger, .default_value = "0",
     .unit = "seconds",
     .meaning = "A client that sent nothing for so long is disconnected; 0: never.",
     .flags = kRuntime, .max = kIntMax, .field = &Config::timeout_s},
    {.section = kNetwork, .name = "tcp-keepalive", .type = OptionType::kInteger,
     .default_value = "300", .unit = "seconds",
     .meaning = "TCP probes of idle connections, so that vanished clients are noticed; 0: none.",
     .flags = kRuntime, .max = kIntMax, .field = &Config::tcp_keepalive_s},
    {.section = kNetwork, .name = "tcp-backlog", .type = OptionType::kInteger,
     .default_value = "511", .unit = "connections",
     .meaning = "How many connections may wait to be accepted; the kernel's net.core.somaxconn "
                "limits it too.",
     .min = 1, .max = 65535, .field = &Config::tcp_backlog},

    {.section = kHttp, .name = "http-port", .type = OptionType::kInteger, .default_value = "0",
     .meaning = "The TCP port for Redis commands by HTTP, metrics and health checks; 0: none.",
     .max = 65535, .field = &Config::http_port},
    {.section = kHttp, .name = "http-bind", .type = OptionType::kSpecial,
     .default_value = "127.0.0.1",
     .meaning = "The addresses that http-port listens on, separated by blanks or commas; * is "
                "every IPv4 address. A client that reaches it sees metrics and health without a "
                "password, but neither keys nor values.",
     .flags = kList, .field = SpecialField{SetHttpBind, GetHttpBind}},
    {.section = kHttp, .name = "http-tls", .type = OptionType::kBool, .default_value = "no",
     .meaning = "Whether http-port speaks HTTPS, with the certificates and rules of tls-port.",
     .field = &Config::http_tls},
    {.section = kHttp, .name = "http-hosts", .type = OptionType::kString, .default_value = "",
     .meaning = "The names, separated by blanks, under which browsers may use http-port; "
                "addresses and localhost are always allowed. Other programs may use any name.",
     .flags = kList, .field = &Config::http_hosts},
    {.section = kHttp, .name = "http-max-body", .type = OptionType::kMemory,
     .default_value = "100mb",
     .meaning = "The largest body of an HTTP request or answer. A larger request is answered with "
                "status 413.",
     .min = 1024, .max = 1024 * kMiB, .field = &Config::http_max_body_bytes},
    {.section = kHttp, .name = "http-timeout", .type = OptionType::kInteger,
     .default_value = "60", .unit = "seconds",
     .meaning = "An HTTP request that takes longer to arrive is answered with status 408, and a "
                "command that takes longer with 504.",
     .min = 1, .max = 3600, .field = &Config::http_timeout_s},

    {.section = kEtcd, .name = "etcd-port", .type = OptionType::kInteger, .default_value = "0",
     .meaning = "The TCP port for clients of etcd, at the addresses of bind; etcd's own is 2379. "
                "0: none.",
     .max = 65535, .field = &Config::etcd_port},
    {.section = kEtcd, .name = "etcd-tls", .type = OptionType::kBool, .default_value = "no",
     .meaning = "Whether etcd-port speaks TLS, with the certificates and rules of tls-port.",
     .field = &Config::etcd_tls},
    {.section = kEtcd, .name = "etcd-announce", .type = OptionType::kSpecial, .default_value = "",
     .meaning = "The URL at which etcd's list of members sends clients to this node, such as "
                "https://node-1.example:2379. Empty: its address for clients, with etcd-port.",
     .field = SpecialField{SetEtcdAnnounce, GetEtcdAnnounce}},
    {.section = kEtcd, .name = "etcd-keyspaces", .type = OptionType::kSpecial, .default_value = "",
     .meaning = "Users who have another keyspace than etcd, as user=keyspace, separated by blanks. "
                "Each keyspace is an etcd of its own, whose keys begin with {keyspace}: for Redis "
                "clients. Give all nodes the same.",
     .flags = kList, .field = SpecialField{SetEtcdKeyspaces, GetEtcdKeyspaces}},
    {.section = kEtcd, .name = "etcd-max-txn-ops", .type = OptionType::kInteger,
     .default_value = "128",
     .meaning = "The most compares, and the most operations of one list, in a transaction at "
                "etcd-port.",
     .flags = kRuntime, .min = 1, .max = 100'000, .field = &Config::etcd_max_txn_ops},

    {.section = kEncryption, .name = "tls-port", .type = OptionType::kInteger,
     .default_value = "0",
     .meaning = "The TCP port for clients that speak TLS; 0: none.",
     .flags = kRuntime | kListener | kTls, .max = 65535, .field = &Config::tls_port},
    {.section = kEncryption, .name = "tls-cert-file", .type = OptionType::kString,
     .default_value = "",
     .meaning = "The file with the node's certificate (PEM), followed by those between it and the "
                "CA's. Setting it or any other option of TLS, to the same value as well, and "
                "SIGHUP have all files read anew, and so does tls-auto-reload-interval; "
                "connections that are open stay as they are.",
     .flags = kRuntime | kTls, .field = &Config::tls_cert_file},
    {.section = kEncryption, .name = "tls-key-file", .type = OptionType::kString,
     .default_value = "",
     .meaning = "The file with the private key of tls-cert-file.",
     .flags = kRuntime | kTls, .field = &Config::tls_key_file},
    {.section = kEncryption, .name = "tls-key-file-pass", .type = OptionType::kString,
     .default_value = "",
     .meaning = "The password of tls-key-file, when it is encrypted.",
     .flags = kRuntime | kTls | kSecret, .field = &Config::tls_key_file_pass},
    {.section = kEncryption, .name = "tls-ca-cert-file", .type = OptionType::kString,
     .default_value = "",
     .meaning = "The file with the certificates of the CAs, one of which has to have signed those of "
                "clients and of the other nodes.",
     .flags = kRuntime | kTls, .field = &Config::tls_ca_cert_file},
    {.section = kEncryption, .name = "tls-ca-cert-dir", .type = OptionType::kString,
     .default_value = "",
     .meaning = "A directory with the certificates of the CAs, as an alternative to "
                "tls-ca-cert-file, with names that `openssl rehash` gives.",
     .flags = kRuntime | kTls, .field = &Config::tls_ca_cert_dir},
    {.section = kEncryption, .name = "tls-auth-clients", .type = OptionType::kEnum,
     .default_value = "yes",
     .meaning = "Whether clients must show a certificate of the CA: yes, no, or optional: they may "
                "have none.",
     .flags = kRuntime | kTls, .choices = kTlsAuths, .field = &Config::tls_auth_clients},
    {.section = kEncryption, .name = "tls-auth-clients-user", .type = OptionType::kEnum,
     .default_value = "off",
     .meaning = "Which name in a client's certificate logs it in as the user of that name, at "
                "tls-port and etcd-port: CN, the common name; URI, an alternative name; or off.",
     .flags = kRuntime, .choices = kTlsUserNames, .field = &Config::tls_auth_clients_user},
    {.section = kEncryption, .name = "tls-cluster", .type = OptionType::kBool,
     .default_value = "no",
     .meaning = "Whether nodes talk to each other by TLS, on the same cluster-port. Each must show a "
                "certificate of the CA, whatever tls-auth-clients says, and know the "
                "cluster-secret. The same on all nodes.",
     .field = &Config::tls_cluster},
    {.section = kEncryption, .name = "tls-client-cert-file", .type = OptionType::kString,
     .default_value = "",
     .meaning = "The certificate to show to nodes that this one dials; empty: tls-cert-file.",
     .flags = kRuntime | kTls, .field = &Config::tls_client_cert_file},
    {.section = kEncryption, .name = "tls-client-key-file", .type = OptionType::kString,
     .default_value = "",
     .meaning = "The file with the private key of tls-client-cert-file.",
     .flags = kRuntime | kTls, .field = &Config::tls_client_key_file},
    {.section = kEncryption, .name = "tls-client-key-file-pass", .type = OptionType::kString,
     .default_value = "",
     .meaning = "The password of tls-client-key-file, when it is encrypted.",
     .flags = kRuntime | kTls | kSecret, .field = &Config::tls_client_key_file_pass},
    {.section = kEncryption, .name = "tls-protocols", .type = OptionType::kString,
     .default_value = "",
     .meaning = "Which of TLSv1.2 and TLSv1.3 are spoken, separated by blanks; empty: both.",
     .flags = kRuntime | kTls, .field = &Config::tls_protocols},
    {.section = kEncryption, .name = "tls-ciphers", .type = OptionType::kString,
     .default_value = "",
     .meaning = "The ciphers of TLS 1.2, as `openssl ciphers` names them; empty: OpenSSL's choice.",
     .flags = kRuntime | kTls, .field = &Config::tls_ciphers},
    {.section = kEncryption, .name = "tls-ciphersuites", .type = OptionType::kString,
     .default_value = "",
     .meaning = "The cipher suites of TLS 1.3, as `openssl ciphers` names them; empty: OpenSSL's "
                "choice.",
     .flags = kRuntime | kTls, .field = &Config::tls_ciphersuites},
    {.section = kEncryption, .name = "tls-prefer-server-ciphers", .type = OptionType::kBool,
     .default_value = "no",
     .meaning = "Whether this node's order of ciphers counts, not the client's.",
     .flags = kRuntime | kTls, .field = &Config::tls_prefer_server_ciphers},
    {.section = kEncryption, .name = "tls-dh-params-file", .type = OptionType::kString,
     .default_value = "",
     .meaning = "A file with parameters for Diffie-Hellman, of TLS 1.2; empty: OpenSSL's own.",
     .flags = kRuntime | kTls, .field = &Config::tls_dh_params_file},
    {.section = kEncryption, .name = "tls-session-caching", .type = OptionType::kBool,
     .default_value = "yes",
     .meaning = "Whether clients that come again may resume their session, which saves most of a "
                "handshake's work.",
     .flags = kRuntime | kTls, .field = &Config::tls_session_caching},
    {.section = kEncryption, .name = "tls-session-cache-size", .type = OptionType::kInteger,
     .default_value = "20480", .unit = "sessions",
     .meaning = "How many sessions of TLS 1.2 are kept for clients to resume; 0: no limit.",
     .flags = kRuntime | kTls, .max = kIntMax, .field = &Config::tls_session_cache_size},
    {.section = kEncryption, .name = "tls-session-cache-timeout", .type = OptionType::kInteger,
     .default_value = "300", .unit = "seconds",
     .meaning = "For how long a TLS session may be resumed.",
     .flags = kRuntime | kTls, .max = kIntMax, .field = &Config::tls_session_cache_timeout_s},
    {.section = kEncryption, .name = "tls-auto-reload-interval", .type = OptionType::kInteger,
     .default_value = "2", .unit = "seconds",
     .meaning = "How often the server looks whether the files of certificates and keys have "
                "changed, and then reads them again; 0: never.",
     .flags = kRuntime | kTls, .max = kIntMax, .field = &Config::tls_auto_reload_interval_s},

    {.section = kAccess, .name = "protected-mode", .type = OptionType::kBool,
     .default_value = "yes",
     .meaning = "As long as the default user needs no password, only clients on the own machine "
                "are served.",
     .flags = kRuntime, .field = &Config::protected_mode},
    {.section = kAccess, .name = "users", .type = OptionType::kSpecial, .default_value = "",
     .meaning = "Users as ACL LIST shows them, each beginning with the word user: a list of 'user "
                "alice on >secret ~cache:* +@all'. A start applies what has been edited "
                "here since the last one.",
     .flags = kSecret | kHidden | kList, .field = SpecialField{SetUsers, GetUsers}},
    {.section = kAccess, .name = "disabled-commands", .type = OptionType::kSpecial,
     .default_value = "",
     .meaning = "Commands, as in 'flushall config|set', that no user may run, whatever "
                "its rules are. In a cluster they are disabled as long as any node names them.",
     .flags = kList, .field = SpecialField{SetDisabledCommands, GetDisabledCommands}},
    {.section = kAccess, .name = "enable-protected-configs", .type = OptionType::kBool,
     .default_value = "yes",
     .meaning = "Whether CONFIG SET may change dbfilename. It never changes dir.",
     .field = &Config::enable_protected_configs},
    {.section = kAccess, .name = "aclfile", .type = OptionType::kString, .default_value = "",
     .meaning = "A file of users, one a line as ACL LIST shows them, which ACL LOAD reads and ACL "
                "SAVE writes. At the start it counts like the option users.",
     .field = &Config::aclfile},
    {.section = kAccess, .name = "acl-pubsub-default", .type = OptionType::kSpecial,
     .default_value = "resetchannels",
     .meaning = "The channels of a new user: allchannels or resetchannels (none).",
     .flags = kRuntime | kShared,
     .field = SpecialField{SetAclPubsubDefault, GetAclPubsubDefault}},
    {.section = kAccess, .name = "acllog-max-len", .type = OptionType::kInteger,
     .default_value = "128", .unit = "entries",
     .meaning = "How many refusals ACL LOG remembers.",
     .flags = kRuntime, .max = 1000000, .field = &Config::acllog_max_len},

    {.section = kData, .name = "dir", .type = OptionType::kSpecial, .default_value = "./data",
     .meaning = "The data directory; created when it doesn't exist.",
     .field = SpecialField{SetDir, GetDir}},
    {.section = kData, .name = "databases", .type = OptionType::kInteger, .default_value = "16",
     .meaning = "How many databases SELECT can choose from, 1 to 32. Give all nodes the same.",
     .min = 1, .max = data::kLogicalDatabases, .field = &Config::databases},
    {.section = kData, .name = "cores", .type = OptionType::kInteger, .default_value = "0",
     .unit = "threads",
     .meaning = "Threads that execute commands; 0: one for each CPU, and no more than a container "
                "may use. It may differ at every start.",
     .max = 1024, .field = &Config::cores},
    {.section = kData, .name = "spread-clients", .type = OptionType::kBool, .default_value = "no",
     .meaning = "Whether all cores get the same number of clients. Otherwise clients stay on as few "
                "cores as their load needs, which takes less CPU time.",
     .flags = kRuntime, .field = &Config::spread_clients},
    {.section = kData, .name = "partitions", .type = OptionType::kInteger, .default_value = "0",
     .meaning = "Into how many parts the slots of a new data directory are divided; they split and "
                "merge by themselves later, but don't merge below this number. Another number at a "
                "later start is refused. 0: a new directory begins with one partition, and idle "
                "ones merge down to one.",
     .max = 1024, .field = &Config::partitions},
    {.section = kData, .name = "partition-max-bytes", .type = OptionType::kMemory,
     .default_value = "1gb", .unit = "bytes",
     .meaning = "A partition with more is split, and idle neighbours that have less than a quarter "
                "of it together are merged, if rebalance is on. 0: no size splits a partition.",
     .flags = kRuntime | kShared, .field = &Config::partition_max_bytes},
    {.section = kData, .name = "durability", .type = OptionType::kEnum, .default_value = "fsync",
     .meaning = "When a write is acknowledged: fsync: once it is on disk; os: once the operating "
                "system has it, so that a power loss loses the last writes. A node of a cluster "
                "always does as with fsync.",
     .choices = kDurabilities, .field = &Config::durability},
    {.section = kData, .name = "log-writer", .type = OptionType::kEnum, .default_value = "auto",
     .meaning = "Which thread writes the log: thread: one of its own; core: that of a core, between "
                "its clients' requests, which takes less CPU time but lets reads wait for the disk; "
                "auto: a core while the disk takes less than a millisecond and nothing is read.",
     .choices = kLogWriters, .field = &Config::log_writer},
    {.section = kData, .name = "io-uring", .type = OptionType::kBool, .default_value = "yes",
     .meaning = "Whether replies to many clients leave by one system call. Where the kernel is "
                "older than 5.18 or refuses io_uring, as in many containers, each has its own anyway.",
     .field = &Config::io_uring},
    {.section = kData, .name = "flush-interval-ms", .type = OptionType::kInteger,
     .default_value = "5000", .unit = "milliseconds",
     .meaning = "How long changes may wait before they are written from the log to LevelDB. They "
                "are durable before that: this is work saved (a key that changes often is written "
                "once) against time at the next start.",
     .min = 1, .max = 3600000, .field = &Config::flush_interval_ms},
    {.section = kData, .name = "flush-max-bytes", .type = OptionType::kMemory,
     .default_value = "64mb", .unit = "bytes",
     .meaning = "Changes of this size are written to LevelDB before the interval is over.",
     .min = 64 * 1024, .max = 1024 * kMiB, .field = &Config::flush_max_bytes},
    {.section = kData, .name = "flush-table-bytes", .type = OptionType::kMemory,
     .default_value = "32mb", .unit = "bytes",
     .meaning = "Changes of this size become a file of LevelDB at once, without passing its log and "
                "its write buffer. It is lowered to fit maxmemory. 0: none do.",
     .min = 0, .max = 1024 * kMiB, .field = &Config::flush_table_bytes},
    {.section = kData, .name = "persist-queue-limit", .type = OptionType::kMemory,
     .default_value = "256mb", .unit = "bytes",
     .meaning = "Changes of a core that LevelDB hasn't taken yet; when there are more, writes "
                "wait. At its default, it is lowered to fit maxmemory.",
     .min = kMiB, .max = 65536 * kMiB, .field = &Config::persist_queue_limit_bytes},
    {.section = kData, .name = "wal-segment-bytes", .type = OptionType::kMemory,
     .default_value = "64mb", .unit = "bytes",
     .meaning = "Size at which a file of the write-ahead log is finished and the next one begun.",
     .min = 64 * 1024, .max = 1024 * kMiB, .field = &Config::wal_segment_bytes},
    {.section = kData, .name = "disk-reserve-bytes", .type = OptionType::kMemory,
     .default_value = "256mb", .unit = "bytes",
     .meaning = "With less free space on the disk, not counting what the stores have yet to write, "
                "commands that need room are refused. Half of it, at most 128mb, is kept in the "
                "file `ballast` of the data directory, for a disk that others have filled.",
     .field = &Config::disk_reserve_bytes},
    {.section = kData, .name = "dbfilename", .type = OptionType::kSpecial,
     .default_value = "dump.rdb",
     .meaning = "A snapshot file in the data directory, as Redis writes it, which SAVE and BGSAVE "
                "replace; empty: dump.rdb. No write depends on it.",
     .flags = kRuntime, .field = SpecialField{SetDbfilename, GetDbfilename}},
    {.section = kData, .name = "save", .type = OptionType::kSpecial, .default_value = "",
     .unit = "seconds changes",
     .meaning = "Writes the snapshot file after so many seconds with at least so many changes. Several "
                "pairs are possible, as in 3600 1 300 100.",
     .flags = kRuntime | kList, .field = SpecialField{SetSave, GetSave}},
    {.section = kData, .name = "backup-dir", .type = OptionType::kString, .default_value = "",
     .meaning = "The directory in which BACKUP TO makes new ones; empty: it is refused. It is created "
                "if its parent is there.",
     .field = &Config::backup_dir},
    {.section = kData, .name = "log-archive-dir", .type = OptionType::kString, .default_value = "",
     .meaning = "Where the log's segments go, instead of being deleted, so that a backup can be "
                "brought to any later moment; empty: they are deleted. Each node has a directory in "
                "it. Delete what is older than the oldest backup that you keep.",
     .field = &Config::log_archive_dir},
    {.section = kData, .name = "log-archive-interval", .type = OptionType::kInteger,
     .default_value = "60", .unit = "seconds",
     .meaning = "The time after which a change is on its way to log-archive-dir at the latest.",
     .min = 1, .max = 86400, .field = &Config::log_archive_interval_s},
    {.section = kData, .name = "scrub-interval", .type = OptionType::kInteger,
     .default_value = "86400", .unit = "seconds",
     .meaning = "How often the stored data is read to find damage, and a cluster compares its "
                "copies. 0: never.",
     .flags = kRuntime, .max = kIntMax, .field = &Config::scrub_interval_s},
    {.section = kData, .name = "scrub-rate", .type = OptionType::kMemory,
     .default_value = "8mb", .unit = "bytes",
     .meaning = "How much the search for damage reads in a second, at most. The comparison of "
                "copies reads as much again.",
     .flags = kRuntime, .min = kMiB, .max = 65536 * kMiB, .field = &Config::scrub_rate},
    {.section = kData, .name = "shutdown-timeout", .type = OptionType::kInteger,
     .default_value = "10", .unit = "seconds",
     .meaning = "How long SIGTERM and SHUTDOWN wait for clients to take their last replies.",
     .flags = kRuntime, .max = kIntMax, .field = &Config::shutdown_timeout_s},

    {.section = kCluster, .name = "cluster-port", .type = OptionType::kInteger,
     .default_value = "0",
     .meaning = "The TCP port for the other nodes of the cluster, on the first address of bind; "
                "0: this node is alone.",
     .max = 65535, .field = &Config::cluster_port},
    {.section = kCluster, .name = "cluster-secret", .type = OptionType::kString,
     .default_value = "",
     .meaning = "What the nodes of a cluster must share to talk to each other; needed with a "
                "cluster-port. It is never sent, and CONFIG GET doesn't show it.",
     .flags = kSecret | kUnreadable, .field = &Config::cluster_secret},
    {.section = kCluster, .name = "cluster-secret-previous", .type = OptionType::kString,
     .default_value = "",
     .meaning = "The cluster-secret before this one. It is accepted, too, so that nodes can get a "
                "new secret one after the other. Leave it out when all have it.",
     .flags = kSecret | kUnreadable, .field = &Config::cluster_secret_previous},
    {.section = kCluster, .name = "cluster-encryption", .type = OptionType::kBool,
     .default_value = "yes",
     .meaning = "Whether links between nodes are encrypted with a key from cluster-secret. A link is "
                "plain only if both nodes say no. With tls-cluster, certificates are used instead.",
     .field = &Config::cluster_encryption},
    {.section = kCluster, .name = "cluster-announce", .type = OptionType::kSpecial,
     .default_value = "",
     .meaning = "The address or name, and the port, at which other nodes reach this one, where that "
                "is not the first address of bind with cluster-port.",
     .field = SpecialField{SetClusterAnnounce, GetClusterAnnounce}},
    {.section = kCluster, .name = "client-announce", .type = OptionType::kSpecial,
     .default_value = "",
     .meaning = "The address or name, and the port, that clients are told for this node, as by "
                "CLUSTER NODES, where that is not the first address of bind with port.",
     .flags = kRuntime, .field = SpecialField{SetClientAnnounce, GetClientAnnounce}},
    {.section = kCluster, .name = "sentinel-master-name", .type = OptionType::kSpecial,
     .default_value = "mymaster",
     .meaning = "The name under which SENTINEL knows the master. Clients with a Sentinel "
                "configuration have it there.",
     .flags = kRuntime, .field = SpecialField{SetSentinelMasterName, GetSentinelMasterName}},
    {.section = kCluster, .name = "sentinel-roles", .type = OptionType::kBool,
     .default_value = "no",
     .meaning = "Whether ROLE says slave at the nodes that SENTINEL names as replicas. Predis needs "
                "that to read through Sentinel. These nodes accept writes all the same.",
     .flags = kRuntime | kShared, .field = &Config::sentinel_roles},
    {.section = kCluster, .name = "cluster-many-masters", .type = OptionType::kBool,
     .default_value = "no",
     .meaning = "Whether clients for Redis Cluster are told of each node that leads as a master, "
                "instead of one master for all slots. Their requests then go straight to the "
                "leaders. But each master has all keys and key events, so clients that ask every "
                "master get them several times.",
     .flags = kRuntime | kShared, .field = &Config::cluster_many_masters},
    {.section = kCluster, .name = "cluster-nodes", .type = OptionType::kSpecial,
     .default_value = "",
     .meaning = "Cluster addresses (10.0.0.1:16379) of all nodes, separated by blanks or commas, the "
                "same on each of them. They found a cluster when all of them have answered and none "
                "belongs to one. A node without data joins the cluster of the others.",
     .flags = kList, .field = SpecialField{SetClusterNodes, GetClusterNodes}},
    {.section = kCluster, .name = "bootstrap", .type = OptionType::kBool, .default_value = "no",
     .meaning = "yes is refused, since it could found a second cluster at any later start. Run "
                "holdfast --found DIR once instead.",
     .flags = kRedisOnly, .field = &Config::bootstrap},
    {.section = kCluster, .name = "bootstrap-wait", .type = OptionType::kInteger,
     .default_value = "2500", .unit = "milliseconds",
     .meaning = "How long a node without data listens before it founds a cluster by itself. "
                "Nodes of an earlier one dial its address at least every two seconds; it "
                "joins them then.",
     .max = 600000, .field = &Config::bootstrap_wait_ms},
    {.section = kCluster, .name = "join", .type = OptionType::kSpecial, .default_value = "",
     .meaning = "Cluster addresses (10.0.0.1:16379) of nodes whose cluster this one joins, "
                "separated by blanks or commas; any one that answers will do. A node that belongs to a "
                "cluster asks them while it can't reach all of its nodes.",
     .flags = kList, .field = SpecialField{SetJoin, GetJoin}},
    {.section = kCluster, .name = "cluster-snapshot-rate", .type = OptionType::kMemory,
     .default_value = "128mb", .unit = "bytes",
     .meaning = "How much of its data a core sends in a second, at most, to nodes that the log "
                "can't help any more.",
     .flags = kRuntime, .min = kMiB, .max = 65536 * kMiB, .field = &Config::cluster_snapshot_rate},
    {.section = kCluster, .name = "cluster-log-retention", .type = OptionType::kMemory,
     .default_value = "16mb", .unit = "bytes",
     .meaning = "How much of each partition's log stays in memory for nodes that lag; one that "
                "needs more gets a snapshot. During a snapshot four times as much stays, and at "
                "least 256mb. At its default, it is lowered to fit maxmemory.",
     .min = kMiB, .max = 65536 * kMiB, .field = &Config::cluster_log_retention_bytes},
    {.section = kCluster, .name = "handover-timeout", .type = OptionType::kInteger,
     .default_value = "30", .unit = "seconds",
     .meaning = "How long a leader that is to be replaced, or whose node stops, goes on serving while "
                "it copies its databases in memory to the next one. Keys that haven't arrived by then "
                "are lost.",
     .flags = kRuntime, .max = 3600, .field = &Config::handover_timeout_s},
    {.section = kCluster, .name = "cluster-election-timeout", .type = OptionType::kInteger,
     .default_value = "400", .unit = "milliseconds",
     .meaning = "A node that hears nothing from a leader for this long asks to become the leader. "
                "It doesn't wait if the leader's process has ended. The same on all nodes.",
     .min = 50, .max = 60000, .field = &Config::election_timeout_ms},
    {.section = kCluster, .name = "cluster-heartbeat-interval", .type = OptionType::kInteger,
     .default_value = "60", .unit = "milliseconds",
     .meaning = "How often a leader shows the other nodes that it is there; at most half of "
                "cluster-election-timeout.",
     .min = 5, .max = 30000, .field = &Config::heartbeat_interval_ms},
    {.section = kCluster, .name = "loop-stall-limit", .type = OptionType::kInteger,
     .default_value = "10000", .unit = "milliseconds",
     .meaning = "A leader keeps its place while it works on something long, such as one command on "
                "a million keys. When a core has answered nothing for this long, others take over "
                "what it leads.",
     .min = 100, .max = 3600000, .field = &Config::loop_stall_limit_ms},
    {.section = kCluster, .name = "cluster-retry-timeout", .type = OptionType::kInteger,
     .default_value = "2000", .unit = "milliseconds",
     .meaning = "How long a request waits for a leader of its keys while there is none that can be "
                "reached, as during an election; then it is answered with TRYAGAIN or CLUSTERDOWN, "
                "and has had no effect. Below the timeout of the clients, so that they learn that. "
                "0: it doesn't wait.",
     .flags = kRuntime, .max = 3600000, .field = &Config::cluster_retry_timeout_ms},
    {.section = kCluster, .name = "replication-factor", .type = OptionType::kInteger,
     .default_value = "0", .unit = "nodes",
     .meaning = "How many nodes have each partition. More nodes than that share data and load. 0: "
                "five, but all nodes in a cluster that 0.2.0 or an earlier release has founded. The "
                "cluster remembers its founder's value; only CONFIG SET changes it.",
     .flags = kRuntime | kShared, .max = 15, .field = &Config::replication_factor},
    {.section = kCluster, .name = "zone", .type = OptionType::kString, .default_value = "",
     .meaning = "A name for the nodes that may fail together with this one, such as a rack or a "
                "data center. A partition has no two copies in one zone while there are others.",
     .flags = kRuntime, .field = &Config::zone},
    {.section = kCluster, .name = "standby-zones", .type = OptionType::kSpecial,
     .default_value = "",
     .meaning = "Zones whose nodes have copies of all partitions and no vote, so that no write waits "
                "for them. Naming the other zones switches over. The cluster remembers its "
                "founder's value; only CONFIG SET changes it.",
     .flags = kRuntime | kShared | kFounding | kList,
     .field = SpecialField{SetStandbyZones, GetStandbyZones}},
    {.section = kCluster, .name = "standby-copies", .type = OptionType::kInteger,
     .default_value = "0", .unit = "nodes",
     .meaning = "How many nodes of the standby zones have each partition. 0: as "
                "replication-factor. The cluster remembers its founder's value; only CONFIG SET "
                "changes it.",
     .flags = kRuntime | kShared | kFounding, .max = 15, .field = &Config::standby_copies},
    {.section = kCluster, .name = "standby-snapshot-rate", .type = OptionType::kMemory,
     .default_value = "16mb", .unit = "bytes",
     .meaning = "As cluster-snapshot-rate, for what a core sends to the standby zones.",
     .flags = kRuntime, .min = kMiB, .max = 65536 * kMiB, .field = &Config::standby_snapshot_rate},
    {.section = kCluster, .name = "no-leader-zones", .type = OptionType::kSpecial,
     .default_value = "",
     .meaning = "Zones whose nodes vote, but lead only while no other voter can. The cluster "
                "remembers its founder's value; only CONFIG SET changes it.",
     .flags = kRuntime | kShared | kFounding | kList,
     .field = SpecialField{SetNoLeaderZones, GetNoLeaderZones}},
    {.section = kCluster, .name = "weight", .type = OptionType::kInteger, .default_value = "1",
     .meaning = "This node's share of the partitions: one of weight 2 gets twice as much as one of "
                "weight 1.",
     .flags = kRuntime, .min = 1, .max = 100, .field = &Config::weight},
    {.section = kCluster, .name = "replace-after", .type = OptionType::kInteger,
     .default_value = "600", .unit = "seconds",
     .meaning = "When a node can't be reached for this long, its partitions are copied to nodes "
                "that don't have them. 0: only after CLUSTER REMOVENODE.",
     .flags = kRuntime | kShared, .max = 31536000, .field = &Config::replace_after_s},
    {.section = kCluster, .name = "borrow-max-bytes", .type = OptionType::kMemory,
     .default_value = "1gb", .unit = "bytes",
     .meaning = "How much is copied to a node, at most, that needs partitions which it doesn't "
                "have: for a snapshot file, a Redis that follows, the past of a history, or a request that "
                "needs one leader. It needs the memory and the disk for that.",
     .flags = kRuntime | kShared, .field = &Config::borrow_max_bytes},
    {.section = kCluster, .name = "rebalance", .type = OptionType::kBool, .default_value = "yes",
     .meaning = "Whether partitions split, merge and move by themselves, and their leaders: apart "
                "until each node and core has its share, and together where requests use them "
                "together. no: copies move only to replace nodes that are gone, and into zones that "
                "lack one.",
     .flags = kRuntime | kShared, .field = &Config::rebalance},
    {.section = kCluster, .name = "rebalance-period", .type = OptionType::kInteger,
     .default_value = "10000", .unit = "milliseconds",
     .meaning = "How often a node measures its load. Leaders move by the mean of 30 periods, a "
                "partition is split after 2 busy ones and merged after 360 idle ones, and a copy "
                "that was borrowed stays for 6.",
     .flags = kRuntime | kShared, .min = 50, .max = 3600000, .field = &Config::rebalance_period_ms},
    {.section = kCluster, .name = "reads", .type = OptionType::kEnum, .default_value = "quorum",
     .meaning = "How a node makes sure that a read sees every write acknowledged before it: quorum: "
                "a majority confirms, after the read has arrived, that the leader still leads; "
                "lease: the leader answers by itself while a majority has promised to elect nobody "
                "else, which is as safe as the nodes' monotonic clocks run alike (within a tenth "
                "of cluster-election-timeout) and don't stand still while a machine is paused; "
                "local: not at all. The node that the client is connected to answers from what it "
                "has, which may be old: even a client's own write may be missing.",
     .choices = kReads, .field = &Config::reads},

    {.section = kMoving, .name = "masterauth", .alias = "primaryauth",
     .type = OptionType::kString, .default_value = "",
     .meaning = "The password of the Redis that REPLICAOF names; empty: it asks for none.",
     .flags = kRuntime | kSecret | kShared, .field = &Config::masterauth},
    {.section = kMoving, .name = "masteruser", .alias = "primaryuser",
     .type = OptionType::kString, .default_value = "",
     .meaning = "The user to log in as at the Redis that REPLICAOF names; empty: its default "
                "user.",
     .flags = kRuntime | kShared, .field = &Config::masteruser},
    {.section = kMoving, .name = "tls-replication", .type = OptionType::kBool,
     .default_value = "no",
     .meaning = "Whether the Redis that REPLICAOF names is reached by TLS. It has to show a "
                "certificate of the CA for that name or address.",
     .flags = kRuntime | kTls, .field = &Config::tls_replication},
    {.section = kMoving, .name = "repl-backlog-size", .type = OptionType::kMemory,
     .default_value = "1mb", .unit = "bytes",
     .meaning = "A Redis that follows this server, and lost its connection, goes on where it was when it "
                "has missed no more than that. Otherwise it gets all data again.",
     .flags = kRuntime, .min = 1, .field = &Config::repl_backlog_bytes},
    {.section = kMoving, .name = "repl-ping-replica-period", .alias = "repl-ping-slave-period",
     .type = OptionType::kInteger, .default_value = "10", .unit = "seconds",
     .meaning = "How often a Redis that follows this server hears from it when nothing is "
                "written.",
     .flags = kRuntime, .min = 1, .max = INT32_MAX, .field = &Config::repl_ping_replica_period},

    {.section = kMemory, .name = "maxmemory", .type = OptionType::kMemory, .default_value = "0",
     .unit = "bytes",
     .meaning = "When the keys of the node and the buffers of its clients take more, maxmemory-policy "
                "decides; 0: no limit. The buffers of the log and the stores follow it, so that the "
                "process takes at most 1.3 times as much and 32mb, or in a cluster 1.4 times.",
     .flags = kRuntime | kShared, .field = &Config::maxmemory_bytes},
    {.section = kMemory, .name = "maxmemory-policy", .type = OptionType::kEnum,
     .default_value = "noeviction",
     .meaning = "At maxmemory: noeviction refuses commands that need memory, the others delete "
                "keys: the least recently used (lru), the least often used (lfu), those that expire "
                "soonest (ttl), or random ones; of all keys or only of those with an expiry "
                "(volatile).",
     .flags = kRuntime | kShared, .choices = kPolicies, .field = &Config::maxmemory_policy},
    {.section = kMemory, .name = "memory-databases", .type = OptionType::kSpecial,
     .default_value = "",
     .meaning = "Numbers of databases, as in '1 2', or the word all, that are to be in memory only, for "
                "caches: a failover, or the restart of a single node, empties them. One that has keys "
                "on disk stops the start. One that no node names any more is emptied, and durable "
                "again.",
     .flags = kList, .field = SpecialField{SetMemoryDatabases, GetMemoryDatabases}},
    {.section = kMemory, .name = "memory-databases-policy", .type = OptionType::kEnum,
     .default_value = "same",
     .meaning = "The policy of eviction for databases in memory only; see maxmemory-policy. Their "
                "keys are evicted first. same: as maxmemory-policy.",
     .flags = kRuntime | kShared, .choices = kMemoryPolicies, .field = &Config::memory_databases_policy},
    {.section = kMemory, .name = "cache-databases", .type = OptionType::kSpecial,
     .default_value = "",
     .meaning = "Numbers of databases, as in '1 2', that are durable caches: logged and replicated like "
                "the others, but evicted by cache-policy, and before any key of the others.",
     .flags = kRuntime | kShared | kList, .field = SpecialField{SetCacheDatabases, GetCacheDatabases}},
    {.section = kMemory, .name = "cache-policy", .type = OptionType::kEnum,
     .default_value = "allkeys-lru",
     .meaning = "The policy of eviction for cache-databases; see maxmemory-policy.",
     .flags = kRuntime | kShared, .choices = kPolicies, .field = &Config::cache_policy},
    {.section = kMemory, .name = "maxmemory-samples", .type = OptionType::kInteger,
     .default_value = "5", .unit = "keys",
     .meaning = "How many keys are compared to choose one to delete.",
     .flags = kRuntime | kShared, .min = 1, .max = 1000, .field = &Config::maxmemory_samples},
    {.section = kMemory, .name = "resident-memory", .type = OptionType::kMemory,
     .default_value = "0", .unit = "bytes",
     .meaning = "When the keys of the node take more, values that weren't used for long leave "
                "memory, once they are in the store, and are read again when they are asked for; "
                "names, expiry times and revisions stay. 0: everything stays. Unlike maxmemory it "
                "deletes nothing; it is to be the smaller one when both are set.",
     .flags = kRuntime | kShared, .field = &Config::resident_memory_bytes},
    {.section = kMemory, .name = "once-max-memory", .type = OptionType::kMemory,
     .default_value = "64mb", .unit = "bytes",
     .meaning = "What the replies may take that the node keeps for requests with ONCE. When they do, "
                "further ones are refused until some have expired: none is dropped before its time. "
                "One takes about 110 bytes and the reply's own, so 64mb are enough for 1000 requests "
                "a second that are kept for ten minutes. Renewals of leases, and acknowledgements of "
                "jobs, still pass. 0: ONCE is refused for all else.",
     .flags = kRuntime | kShared, .field = &Config::once_max_memory_bytes},
    {.section = kMemory, .name = "lfu-log-factor", .type = OptionType::kInteger,
     .default_value = "10",
     .meaning = "With an lfu policy a key's uses are counted up to 255, each with a chance of 1 in "
                "(counter - 5) times this, plus 1.",
     .flags = kRuntime | kShared, .min = 0, .max = kIntMax, .field = &Config::lfu_log_factor},
    {.section = kMemory, .name = "lfu-decay-time", .type = OptionType::kInteger,
     .default_value = "1", .unit = "minutes",
     .meaning = "With an lfu policy the counter of a key's uses loses one each time that this has "
                "passed; 0: never.",
     .flags = kRuntime | kShared, .min = 0, .max = kIntMax, .field = &Config::lfu_decay_time_min},
    {.section = kMemory, .name = "hash-max-listpack-entries", .alias = "hash-max-ziplist-entries",
     .type = OptionType::kInteger, .default_value = "512", .unit = "fields",
     .meaning = "A hash of more fields becomes a hash table: more memory, and as quick at any size.",
     .flags = kRuntime | kShared, .min = 0, .field = &Config::hash_max_listpack_entries},
    {.section = kMemory, .name = "hash-max-listpack-value", .alias = "hash-max-ziplist-value",
     .type = OptionType::kInteger, .default_value = "64", .unit = "bytes",
     .meaning = "A hash with a longer field or value becomes a hash table.",
     .flags = kRuntime | kShared, .min = 0, .field = &Config::hash_max_listpack_value},
    {.section = kMemory, .name = "set-max-intset-entries", .type = OptionType::kInteger,
     .default_value = "512", .unit = "members",
     .meaning = "A set of more integers becomes a hash table, as does one of other members.",
     .flags = kRuntime | kShared, .min = 0, .field = &Config::set_max_intset_entries},
    {.section = kMemory, .name = "set-max-listpack-entries", .type = OptionType::kInteger,
     .default_value = "128", .unit = "members",
     .meaning = "OBJECT ENCODING calls a set whose members aren't all integers listpack until it "
                "has had more of them, as Redis does. Here such a set is a hash table all the "
                "same, which takes no more.",
     .flags = kRuntime | kShared, .min = 0, .field = &Config::set_max_listpack_entries},
    {.section = kMemory, .name = "set-max-listpack-value", .type = OptionType::kInteger,
     .default_value = "64", .unit = "bytes",
     .meaning = "OBJECT ENCODING calls a set listpack only until it has had a longer member; see "
                "set-max-listpack-entries.",
     .flags = kRuntime | kShared, .min = 0, .field = &Config::set_max_listpack_value},
    {.section = kMemory, .name = "zset-max-listpack-entries", .alias = "zset-max-ziplist-entries",
     .type = OptionType::kInteger, .default_value = "128", .unit = "members",
     .meaning = "A sorted set of more members becomes a table and a tree.",
     .flags = kRuntime | kShared, .min = 0, .field = &Config::zset_max_listpack_entries},
    {.section = kMemory, .name = "zset-max-listpack-value", .alias = "zset-max-ziplist-value",
     .type = OptionType::kInteger, .default_value = "64", .unit = "bytes",
     .meaning = "A sorted set with a longer member becomes a table and a tree.",
     .flags = kRuntime | kShared, .min = 0, .field = &Config::zset_max_listpack_value},
    {.section = kMemory, .name = "hll-sparse-max-bytes", .type = OptionType::kMemory,
     .default_value = "3000", .unit = "bytes",
     .meaning = "A HyperLogLog whose runs of registers take more is kept as plain registers, 12 KB.",
     .flags = kRuntime | kShared, .min = 0, .field = &Config::hll_sparse_max_bytes},
    {.section = kMemory, .name = "stream-node-max-bytes", .type = OptionType::kMemory,
     .default_value = "4096", .unit = "bytes",
     .meaning = "A stream keeps its entries together in nodes of at most this size. 0: no limit.",
     .flags = kRuntime | kShared, .min = 0, .field = &Config::stream_node_max_bytes},
    {.section = kMemory, .name = "stream-node-max-entries", .type = OptionType::kInteger,
     .default_value = "100", .unit = "entries",
     .meaning = "A node of a stream has at most so many entries. MAXLEN ~ and MINID ~ take whole "
                "nodes away. 0: no limit.",
     .flags = kRuntime | kShared, .min = 0, .field = &Config::stream_node_max_entries},
    {.section = kMemory, .name = "maxmemory-clients", .type = OptionType::kMemoryOrPercent,
     .default_value = "0", .unit = "bytes, or percent of maxmemory",
     .meaning = "When the buffers of all clients take more, the largest clients are disconnected; "
                "0: no limit.",
     .flags = kRuntime | kShared, .min = -100, .field = &Config::maxmemory_clients},
    {.section = kMemory, .name = "tracking-table-max-keys", .type = OptionType::kInteger,
     .default_value = "1000000", .unit = "keys",
     .meaning = "Keys that clients of CLIENT TRACKING have read and are to hear of; beyond it some "
                "are told as changed and forgotten. 0: no limit.",
     .flags = kRuntime, .max = INT64_MAX, .field = &Config::tracking_table_max_keys},
    {.section = kMemory, .name = "hz", .type = OptionType::kInteger, .default_value = "10",
     .unit = "times a second",
     .meaning = "How often each core looks for expired keys.",
     .flags = kRuntime, .min = 1, .max = 500, .field = &Config::hz},
    {.section = kMemory, .name = "active-expire-effort", .type = OptionType::kInteger,
     .default_value = "1",
     .meaning = "How many expired keys that nobody reads are deleted at once: 500 times this.",
     .flags = kRuntime | kShared, .min = 1, .max = 10, .field = &Config::active_expire_effort},

    {.section = kRequests, .name = "proto-max-bulk-len", .type = OptionType::kMemory,
     .default_value = "512mb", .unit = "bytes",
     .meaning = "The largest value of a key and argument of a command.",
     .flags = kRuntime | kShared, .min = kMiB, .max = 512 * kMiB, .field = &Config::max_bulk_bytes},
    {.section = kRequests, .name = "request-changes-limit", .type = OptionType::kMemory,
     .default_value = "2000mb", .unit = "bytes",
     .meaning = "What one request may write in a partition. A transaction or script counts as one "
                "request. One that would write more answers an error and changes nothing.",
     .flags = kRuntime | kShared, .min = 64 << 10, .max = kMostRequestChanges,
     .field = &Config::request_changes_limit_bytes},
    {.section = kRequests, .name = "client-query-buffer-limit", .type = OptionType::kMemory,
     .default_value = "1gb", .unit = "bytes",
     .meaning = "A client whose unfinished request is larger is disconnected.",
     .flags = kRuntime, .min = kMiB, .field = &Config::query_buffer_limit_bytes},
    {.section = kRequests, .name = "client-output-buffer-limit", .type = OptionType::kSpecial,
     .default_value = "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60",
     .unit = "class, bytes, bytes, seconds",
     .meaning = "For each class (normal, slave, pubsub): a client with more bytes of replies "
                "waiting than the first number is disconnected, also one above the second for the "
                "given seconds. 0: no own limit; every buffer ends at 1gb nevertheless. A client "
                "with 16mb unread is served again when it reads.",
     .flags = kRuntime | kShared | kList, .field = SpecialField{SetOutputLimits, GetOutputLimits}},

    {.section = kScripts, .name = "busy-reply-threshold", .alias = "lua-time-limit",
     .type = OptionType::kInteger, .default_value = "5000", .unit = "milliseconds",
     .meaning = "While a script runs, other requests to its partition wait; when it has run for so "
                "long, they are answered BUSY, and SCRIPT KILL can end it.",
     .flags = kRuntime | kShared, .min = 1, .max = kIntMax, .field = &Config::busy_reply_threshold_ms},
    {.section = kScripts, .name = "lua-memory-limit", .type = OptionType::kMemory,
     .default_value = "256mb", .unit = "bytes",
     .meaning = "What the scripts of one core may hold in Lua; one that needs more ends with an "
                "error.",
     .flags = kRuntime, .min = 4 * kMiB, .max = 1024 * kMiB, .field = &Config::script_memory_bytes},
    {.section = kScripts, .name = "script-cache-size", .type = OptionType::kMemory,
     .default_value = "64mb", .unit = "bytes",
     .meaning = "Scripts that this node keeps for EVALSHA. Beyond that those that were used longest "
                "ago are forgotten, and what SCRIPT LOAD has brought only when nothing else is left.",
     .flags = kRuntime, .min = kMiB, .field = &Config::script_cache_bytes},

    {.section = kSearch, .name = "query-timeout", .alias = "search-timeout",
     .type = OptionType::kInteger, .default_value = "2000", .unit = "milliseconds",
     .meaning = "A search that takes longer ends with an error, unless it has a TIMEOUT of its own. "
                "0: a minute.",
     .flags = kRuntime | kShared, .min = 0, .max = 60'000, .field = &Config::query_timeout_ms},
    {.section = kSearch, .name = "default-dialect", .alias = "search-default-dialect",
     .type = OptionType::kInteger, .default_value = "1",
     .meaning = "The dialect of a search that has no DIALECT of its own. Valkey Search has only "
                "dialect 2.",
     .flags = kRuntime | kShared, .min = 1, .max = 4, .field = &Config::default_dialect},

    {.section = kWatching, .name = "log-level", .alias = "loglevel", .type = OptionType::kEnum,
     .default_value = "notice",
     .meaning = "The least important messages to log: debug, verbose, notice, warning or nothing.",
     .flags = kRuntime, .choices = kLogLevels, .field = &Config::log_level},
    {.section = kWatching, .name = "log-format", .type = OptionType::kEnum,
     .default_value = "legacy",
     .meaning = "The form of the log's lines: legacy, which is plain text, logfmt or json.",
     .flags = kRuntime, .choices = kLogFormats, .field = &Config::log_format},
    {.section = kWatching, .name = "hide-user-data-from-log", .type = OptionType::kBool,
     .default_value = "no",
     .meaning = "Keeps the names of users, keys and indexes, and the arguments of commands, out of "
                "the log, including the audit log. What scripts log themselves stays.",
     .field = &Config::hide_user_data_from_log},
    {.section = kWatching, .name = "log-file", .alias = "logfile", .type = OptionType::kString,
     .default_value = "",
     .meaning = "The file to log to, appended; empty: standard output.",
     .field = &Config::log_file},
    {.section = kWatching, .name = "pidfile", .type = OptionType::kString, .default_value = "",
     .meaning = "A file for the process id, removed at the end; empty: none.",
     .field = &Config::pidfile},
    {.section = kWatching, .name = "slowlog-log-slower-than",
     .alias = "commandlog-execution-slower-than", .type = OptionType::kInteger,
     .default_value = "10000", .unit = "microseconds",
     .meaning = "Commands that execute for longer are kept for SLOWLOG GET; 0: all, -1: none.",
     .flags = kRuntime, .min = -1, .field = &Config::slowlog_slower_than_us},
    {.section = kWatching, .name = "slowlog-max-len",
     .alias = "commandlog-slow-execution-max-len", .type = OptionType::kInteger,
     .default_value = "128", .unit = "commands",
     .meaning = "How many commands are kept for SLOWLOG GET.",
     .flags = kRuntime, .max = 1000000, .field = &Config::slowlog_max_len},
    {.section = kWatching, .name = "latency-monitor-threshold", .type = OptionType::kInteger,
     .default_value = "0", .unit = "milliseconds",
     .meaning = "Events that take so long are kept for LATENCY LATEST and HISTORY; 0: none.",
     .flags = kRuntime, .field = &Config::latency_monitor_threshold_ms},
    {.section = kWatching, .name = "notify-keyspace-events", .type = OptionType::kSpecial,
     .default_value = "", .unit = "letters",
     .meaning = "The events of keys that clients may subscribe to, on __keyspace@<db>__:<key> (K) "
                "and __keyevent@<db>__:<event> (E): g of any type, $ strings, l lists, s sets, h "
                "hashes, z sorted sets, t streams, x expired, e evicted; A for all these; n new "
                "keys, o overwritten ones, c changes of the type, m reads of missing ones. S, T, I "
                "and V name the fields of hashes and members of sets that changed. Empty: none.",
     .flags = kRuntime | kShared, .field = SpecialField{SetKeyEvents, GetKeyEvents}},
    {.section = kWatching, .name = "latency-tracking", .type = OptionType::kBool,
     .default_value = "yes",
     .meaning = "Whether execution times of each command are counted for INFO latencystats.",
     .flags = kRuntime, .field = &Config::latency_tracking},
    {.section = kWatching, .name = "latency-tracking-info-percentiles",
     .type = OptionType::kSpecial, .default_value = "50 99 99.9", .unit = "percent",
     .meaning = "The percentiles that INFO latencystats shows, separated by blanks.",
     .flags = kRuntime | kList, .field = SpecialField{SetPercentiles, GetPercentiles}},

    // What these say is shown when somebody asks for another value at the start. Those with kRuntime
    // are kept for tools that set them.
    {.section = kRedis, .name = "appendonly", .type = OptionType::kSpecial, .default_value = "yes",
     .meaning = "Every write goes to the log; durability: os leaves out the wait for the disk, and "
                "memory-databases the log.",
     .flags = kRedisOnly, .field = SpecialField{nullptr, GetYes}},
    {.section = kRedis, .name = "appendfsync", .type = OptionType::kSpecial,
     .default_value = "always",
     .meaning = "Shows durability: fsync is always, os is no.",
     .flags = kRedisOnly, .field = SpecialField{nullptr, GetAppendfsync}},
    {.section = kRedis, .name = "aof-use-rdb-preamble", .type = OptionType::kSpecial,
     .default_value = "no",
     .meaning = "The log holds entries and nothing else.",
     .flags = kRedisOnly | kHidden, .field = SpecialField{nullptr, GetNo}},
    {.section = kRedis, .name = "daemonize", .type = OptionType::kSpecial, .default_value = "no",
     .meaning = "The process stays in the foreground; a service manager puts it into the background.",
     .flags = kRedisOnly, .field = SpecialField{nullptr, GetNo}},
    {.section = kRedis, .name = "replicaof", .alias = "slaveof", .type = OptionType::kSpecial,
     .default_value = "",
     .meaning = "Nodes form a cluster instead: give each a cluster-port, and all of them the same "
                "cluster-nodes, or this one join with the other's cluster-port. To follow a Redis, send "
                "REPLICAOF when the server runs.",
     .flags = kRedisOnly | kNeeded, .field = SpecialField{nullptr, GetEmpty}},
    {.section = kRedis, .name = "replica-read-only", .alias = "slave-read-only",
     .type = OptionType::kSpecial, .default_value = "yes",
     .meaning = "Only the log changes a follower.",
     .flags = kRedisOnly, .field = SpecialField{nullptr, GetYes}},
    {.section = kRedis, .name = "cluster-one-master", .type = OptionType::kBool,
     .default_value = "yes",
     .meaning = "Clients for Redis Cluster are told of one master, unless cluster-many-masters is "
                "set.",
     .flags = kRedisOnly | kRuntime | kInert, .field = &Config::cluster_one_master},
    {.section = kRedis, .name = "list-max-listpack-size", .alias = "list-max-ziplist-size",
     .type = OptionType::kInteger, .default_value = "-2",
     .meaning = "Items of a list lie together by 128, whatever it says.",
     .flags = kRedisOnly | kRuntime | kInert, .min = INT32_MIN, .max = INT32_MAX,
     .field = &Config::list_max_listpack_size},
    {.section = kRedis, .name = "list-compress-depth", .type = OptionType::kInteger,
     .default_value = "0",
     .meaning = "Items of a list aren't compressed.",
     .flags = kRedisOnly | kRuntime | kInert, .min = 0, .max = INT32_MAX,
     .field = &Config::list_compress_depth},
    {.section = kRedis, .name = "sanitize-dump-payload", .type = OptionType::kSpecial,
     .default_value = "yes",
     .meaning = "What RESTORE is given is always checked.",
     .flags = kRedisOnly, .field = SpecialField{nullptr, GetYes}},
    {.section = kRedis, .name = "key-load-delay", .type = OptionType::kSpecial,
     .default_value = "0",
     .meaning = "Redis's own tests slow down loading by it.",
     .flags = kRedisOnly | kHidden, .field = SpecialField{nullptr, GetZero}},
};
// clang-format on

}  // namespace

std::span<const Option> Options() { return kOptions; }

}  // namespace holdfast::engine
