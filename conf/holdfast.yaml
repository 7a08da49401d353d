# Holdfast: every option with its default.
#
# Each can also be given as a variable (log-level: HOLDFAST_LOG_LEVEL) or as a flag
# (--log-level notice); flags win over variables, variables over this file. Sizes are bytes
# and take kb, mb, gb (powers of 1024) or k, m, g (powers of 1000); times take ms, s, min, h.
# "CONFIG SET" marks what may be changed while the server runs.
#
# A value is the text that you see behind its name, up to a comment, which is a # behind a blank.
# In quotes ('pa #ss', a ' inside twice) it may hold anything; what could be meant in two ways is
# refused.

# --- Network ---

# The TCP port for clients; 0: none, when there is a tls-port or a unixsocket. (0 to 65535; CONFIG
# SET)
port: 6379

# The IPv4 and IPv6 addresses to listen on, separated by blanks or commas; * is every IPv4 address.
# One behind a dash (-::1) is left out on a machine that doesn't have it. A name is looked up once,
# at the start. Set requirepass before listening on anything but the own machine. (CONFIG SET)
bind: 127.0.0.1

# The path of a Unix socket for clients on this machine; empty: none.
unixsocket: ""

# The mode of unixsocket in octal, such as 770: clients need the right to write to it. 0: as the
# umask says.
unixsocketperm: 0

# The password that clients must give by AUTH or HELLO; empty: none. (CONFIG SET, for the whole
# cluster)
requirepass: ""

# How many clients may be connected; more are refused with an error. It is lowered to what the limit
# of open files (ulimit -n) has room for: four fifths of it, less some hundred. (connections; 1 to
# 1000000; CONFIG SET)
maxclients: 10000

# A client that sent nothing for so long is disconnected; 0: never. (seconds; CONFIG SET)
timeout: 0

# TCP probes of idle connections, so that vanished clients are noticed; 0: none. (seconds; CONFIG
# SET)
tcp-keepalive: 300

# How many connections may wait to be accepted; the kernel's net.core.somaxconn limits it too.
# (connections; 1 to 65535)
tcp-backlog: 511

# --- HTTP ---

# The TCP port for Redis commands by HTTP, metrics and health checks; 0: none. (0 to 65535)
http-port: 0

# The addresses that http-port listens on, separated by blanks or commas; * is every IPv4 address. A
# client that reaches it sees metrics and health without a password, but neither keys nor values.
http-bind: 127.0.0.1

# Whether http-port speaks HTTPS, with the certificates and rules of tls-port.
http-tls: no

# The names, separated by blanks, under which browsers may use http-port; addresses and localhost
# are always allowed. Other programs may use any name.
http-hosts: ""

# The largest body of an HTTP request or answer. A larger request is answered with status 413. (1kb
# to 1gb)
http-max-body: 100mb

# An HTTP request that takes longer to arrive is answered with status 408, and a command that takes
# longer with 504. (seconds; 1 to 3600)
http-timeout: 60

# --- etcd ---

# The TCP port for clients of etcd, at the addresses of bind; etcd's own is 2379. 0: none. (0 to
# 65535)
etcd-port: 0

# Whether etcd-port speaks TLS, with the certificates and rules of tls-port.
etcd-tls: no

# The URL at which etcd's list of members sends clients to this node, such as
# https://node-1.example:2379. Empty: its address for clients, with etcd-port.
etcd-announce: ""

# Users who have another keyspace than etcd, as user=keyspace, separated by blanks. Each keyspace is
# an etcd of its own, whose keys begin with {keyspace}: for Redis clients. Give all nodes the same.
etcd-keyspaces: ""

# The most compares, and the most operations of one list, in a transaction at etcd-port. (1 to
# 100000; CONFIG SET)
etcd-max-txn-ops: 128

# --- Encryption ---

# The TCP port for clients that speak TLS; 0: none. (0 to 65535; CONFIG SET)
tls-port: 0

# The file with the node's certificate (PEM), followed by those between it and the CA's. Setting it
# or any other option of TLS, to the same value as well, and SIGHUP have all files read anew, and so
# does tls-auto-reload-interval; connections that are open stay as they are. (CONFIG SET)
tls-cert-file: ""

# The file with the private key of tls-cert-file. (CONFIG SET)
tls-key-file: ""

# The password of tls-key-file, when it is encrypted. (CONFIG SET)
tls-key-file-pass: ""

# The file with the certificates of the CAs, one of which has to have signed those of clients and of
# the other nodes. (CONFIG SET)
tls-ca-cert-file: ""

# A directory with the certificates of the CAs, as an alternative to tls-ca-cert-file, with names
# that `openssl rehash` gives. (CONFIG SET)
tls-ca-cert-dir: ""

# Whether clients must show a certificate of the CA: yes, no, or optional: they may have none.
# (CONFIG SET)
tls-auth-clients: yes

# Which name in a client's certificate logs it in as the user of that name, at tls-port and
# etcd-port: CN, the common name; URI, an alternative name; or off. (CONFIG SET)
tls-auth-clients-user: off

# Whether nodes talk to each other by TLS, on the same cluster-port. Each must show a certificate of
# the CA, whatever tls-auth-clients says, and know the cluster-secret. The same on all nodes.
tls-cluster: no

# The certificate to show to nodes that this one dials; empty: tls-cert-file. (CONFIG SET)
tls-client-cert-file: ""

# The file with the private key of tls-client-cert-file. (CONFIG SET)
tls-client-key-file: ""

# The password of tls-client-key-file, when it is encrypted. (CONFIG SET)
tls-client-key-file-pass: ""

# Which of TLSv1.2 and TLSv1.3 are spoken, separated by blanks; empty: both. (CONFIG SET)
tls-protocols: ""

# The ciphers of TLS 1.2, as `openssl ciphers` names them; empty: OpenSSL's choice. (CONFIG SET)
tls-ciphers: ""

# The cipher suites of TLS 1.3, as `openssl ciphers` names them; empty: OpenSSL's choice. (CONFIG
# SET)
tls-ciphersuites: ""

# Whether this node's order of ciphers counts, not the client's. (CONFIG SET)
tls-prefer-server-ciphers: no

# A file with parameters for Diffie-Hellman, of TLS 1.2; empty: OpenSSL's own. (CONFIG SET)
tls-dh-params-file: ""

# Whether clients that come again may resume their session, which saves most of a handshake's work.
# (CONFIG SET)
tls-session-caching: yes

# How many sessions of TLS 1.2 are kept for clients to resume; 0: no limit. (sessions; CONFIG SET)
tls-session-cache-size: 20480

# For how long a TLS session may be resumed. (seconds; CONFIG SET)
tls-session-cache-timeout: 300

# How often the server looks whether the files of certificates and keys have changed, and then reads
# them again; 0: never. (seconds; CONFIG SET)
tls-auto-reload-interval: 2

# --- Access control ---

# As long as the default user needs no password, only clients on the own machine are served. (CONFIG
# SET)
protected-mode: yes

# Users as ACL LIST shows them, each beginning with the word user: a list of 'user alice on >secret
# ~cache:* +@all'. A start applies what has been edited here since the last one.
users: ""

# Commands, as in 'flushall config|set', that no user may run, whatever its rules are. In a cluster
# they are disabled as long as any node names them.
disabled-commands: ""

# Whether CONFIG SET may change dbfilename. It never changes dir.
enable-protected-configs: yes

# A file of users, one a line as ACL LIST shows them, which ACL LOAD reads and ACL SAVE writes. At
# the start it counts like the option users.
aclfile: ""

# The channels of a new user: allchannels or resetchannels (none). (CONFIG SET, for the whole
# cluster)
acl-pubsub-default: resetchannels

# How many refusals ACL LOG remembers. (entries; 0 to 1000000; CONFIG SET)
acllog-max-len: 128

# --- Data and threads ---

# The data directory; created when it doesn't exist.
dir: ./data

# How many databases SELECT can choose from, 1 to 32. Give all nodes the same. (1 to 32)
databases: 16

# Threads that execute commands; 0: one for each CPU, and no more than a container may use. It may
# differ at every start. (threads; 0 to 1024)
cores: 0

# Whether all cores get the same number of clients. Otherwise clients stay on as few cores as their
# load needs, which takes less CPU time. (CONFIG SET)
spread-clients: no

# Into how many parts the slots of a new data directory are divided; they split and merge by
# themselves later, but don't merge below this number. Another number at a later start is refused.
# 0: a new directory begins with one partition, and idle ones merge down to one. (0 to 1024)
partitions: 0

# A partition with more is split, and idle neighbours that have less than a quarter of it together
# are merged, if rebalance is on. 0: no size splits a partition. (bytes; CONFIG SET, for the whole
# cluster)
partition-max-bytes: 1gb

# When a write is acknowledged: fsync: once it is on disk; os: once the operating system has it, so
# that a power loss loses the last writes. A node of a cluster always does as with fsync.
durability: fsync

# Which thread writes the log: thread: one of its own; core: that of a core, between its clients'
# requests, which takes less CPU time but lets reads wait for the disk; auto: a core while the disk
# takes less than a millisecond and nothing is read.
log-writer: auto

# Whether replies to many clients leave by one system call. Where the kernel is older than 5.18 or
# refuses io_uring, as in many containers, each has its own anyway.
io-uring: yes

# How long changes may wait before they are written from the log to LevelDB. They are durable before
# that: this is work saved (a key that changes often is written once) against time at the next
# start. (milliseconds; 1 to 3600000)
flush-interval-ms: 5000

# Changes of this size are written to LevelDB before the interval is over. (bytes; 64kb to 1gb)
flush-max-bytes: 64mb

# Changes of this size become a file of LevelDB at once, without passing its log and its write
# buffer. It is lowered to fit maxmemory. 0: none do. (bytes; 0 to 1gb)
flush-table-bytes: 32mb

# Changes of a core that LevelDB hasn't taken yet; when there are more, writes wait. At its default,
# it is lowered to fit maxmemory. (bytes; 1mb to 64gb)
persist-queue-limit: 256mb

# Size at which a file of the write-ahead log is finished and the next one begun. (bytes; 64kb to
# 1gb)
wal-segment-bytes: 64mb

# With less free space on the disk, not counting what the stores have yet to write, commands that
# need room are refused. Half of it, at most 128mb, is kept in the file `ballast` of the data
# directory, for a disk that others have filled. (bytes)
disk-reserve-bytes: 256mb

# A snapshot file in the data directory, as Redis writes it, which SAVE and BGSAVE replace; empty:
# dump.rdb. No write depends on it. (CONFIG SET)
dbfilename: dump.rdb

# Writes the snapshot file after so many seconds with at least so many changes. Several pairs are
# possible, as in 3600 1 300 100. (seconds changes; CONFIG SET)
save: ""

# The directory in which BACKUP TO makes new ones; empty: it is refused. It is created if its parent
# is there.
backup-dir: ""

# Where the log's segments go, instead of being deleted, so that a backup can be brought to any
# later moment; empty: they are deleted. Each node has a directory in it. Delete what is older than
# the oldest backup that you keep.
log-archive-dir: ""

# The time after which a change is on its way to log-archive-dir at the latest. (seconds; 1 to
# 86400)
log-archive-interval: 60

# How often the stored data is read to find damage, and a cluster compares its copies. 0: never.
# (seconds; CONFIG SET)
scrub-interval: 86400

# How much the search for damage reads in a second, at most. The comparison of copies reads as much
# again. (bytes; 1mb to 64gb; CONFIG SET)
scrub-rate: 8mb

# How long SIGTERM and SHUTDOWN wait for clients to take their last replies. (seconds; CONFIG SET)
shutdown-timeout: 10

# --- Cluster ---

# The TCP port for the other nodes of the cluster, on the first address of bind; 0: this node is
# alone. (0 to 65535)
cluster-port: 0

# What the nodes of a cluster must share to talk to each other; needed with a cluster-port. It is
# never sent, and CONFIG GET doesn't show it.
cluster-secret: ""

# The cluster-secret before this one. It is accepted, too, so that nodes can get a new secret one
# after the other. Leave it out when all have it.
cluster-secret-previous: ""

# Whether links between nodes are encrypted with a key from cluster-secret. A link is plain only if
# both nodes say no. With tls-cluster, certificates are used instead.
cluster-encryption: yes

# The address or name, and the port, at which other nodes reach this one, where that is not the
# first address of bind with cluster-port.
cluster-announce: ""

# The address or name, and the port, that clients are told for this node, as by CLUSTER NODES, where
# that is not the first address of bind with port. (CONFIG SET)
client-announce: ""

# The name under which SENTINEL knows the master. Clients with a Sentinel configuration have it
# there. (CONFIG SET)
sentinel-master-name: mymaster

# Whether ROLE says slave at the nodes that SENTINEL names as replicas. Predis needs that to read
# through Sentinel. These nodes accept writes all the same. (CONFIG SET, for the whole cluster)
sentinel-roles: no

# Whether clients for Redis Cluster are told of each node that leads as a master, instead of one
# master for all slots. Their requests then go straight to the leaders. But each master has all keys
# and key events, so clients that ask every master get them several times. (CONFIG SET, for the
# whole cluster)
cluster-many-masters: no

# Cluster addresses (10.0.0.1:16379) of all nodes, separated by blanks or commas, the same on each
# of them. They found a cluster when all of them have answered and none belongs to one. A node
# without data joins the cluster of the others.
cluster-nodes: ""

# How long a node without data listens before it founds a cluster by itself. Nodes of an earlier one
# dial its address at least every two seconds; it joins them then. (milliseconds; 0 to 600000)
bootstrap-wait: 2500

# Cluster addresses (10.0.0.1:16379) of nodes whose cluster this one joins, separated by blanks or
# commas; any one that answers will do. A node that belongs to a cluster asks them while it can't
# reach all of its nodes.
join: ""

# How much of its data a core sends in a second, at most, to nodes that the log can't help any more.
# (bytes; 1mb to 64gb; CONFIG SET)
cluster-snapshot-rate: 128mb

# How much of each partition's log stays in memory for nodes that lag; one that needs more gets a
# snapshot. During a snapshot four times as much stays, and at least 256mb. At its default, it is
# lowered to fit maxmemory. (bytes; 1mb to 64gb)
cluster-log-retention: 16mb

# How long a leader that is to be replaced, or whose node stops, goes on serving while it copies its
# databases in memory to the next one. Keys that haven't arrived by then are lost. (seconds; 0 to
# 3600; CONFIG SET)
handover-timeout: 30

# A node that hears nothing from a leader for this long asks to become the leader. It doesn't wait
# if the leader's process has ended. The same on all nodes. (milliseconds; 50 to 60000)
cluster-election-timeout: 400

# How often a leader shows the other nodes that it is there; at most half of
# cluster-election-timeout. (milliseconds; 5 to 30000)
cluster-heartbeat-interval: 60

# A leader keeps its place while it works on something long, such as one command on a million keys.
# When a core has answered nothing for this long, others take over what it leads. (milliseconds; 100
# to 3600000)
loop-stall-limit: 10000

# How long a request waits for a leader of its keys while there is none that can be reached, as
# during an election; then it is answered with TRYAGAIN or CLUSTERDOWN, and has had no effect. Below
# the timeout of the clients, so that they learn that. 0: it doesn't wait. (milliseconds; 0 to
# 3600000; CONFIG SET)
cluster-retry-timeout: 2000

# How many nodes have each partition. More nodes than that share data and load. 0: five, but all
# nodes in a cluster that 0.2.0 or an earlier release has founded. The cluster remembers its
# founder's value; only CONFIG SET changes it. (nodes; 0 to 15; CONFIG SET, for the whole cluster)
replication-factor: 0

# A name for the nodes that may fail together with this one, such as a rack or a data center. A
# partition has no two copies in one zone while there are others. (CONFIG SET)
zone: ""

# Zones whose nodes have copies of all partitions and no vote, so that no write waits for them.
# Naming the other zones switches over. The cluster remembers its founder's value; only CONFIG SET
# changes it. (CONFIG SET, for the whole cluster)
standby-zones: ""

# How many nodes of the standby zones have each partition. 0: as replication-factor. The cluster
# remembers its founder's value; only CONFIG SET changes it. (nodes; 0 to 15; CONFIG SET, for the
# whole cluster)
standby-copies: 0

# As cluster-snapshot-rate, for what a core sends to the standby zones. (bytes; 1mb to 64gb; CONFIG
# SET)
standby-snapshot-rate: 16mb

# Zones whose nodes vote, but lead only while no other voter can. The cluster remembers its
# founder's value; only CONFIG SET changes it. (CONFIG SET, for the whole cluster)
no-leader-zones: ""

# This node's share of the partitions: one of weight 2 gets twice as much as one of weight 1. (1 to
# 100; CONFIG SET)
weight: 1

# When a node can't be reached for this long, its partitions are copied to nodes that don't have
# them. 0: only after CLUSTER REMOVENODE. (seconds; 0 to 31536000; CONFIG SET, for the whole
# cluster)
replace-after: 600

# How much is copied to a node, at most, that needs partitions which it doesn't have: for a snapshot
# file, a Redis that follows, the past of a history, or a request that needs one leader. It needs
# the memory and the disk for that. (bytes; CONFIG SET, for the whole cluster)
borrow-max-bytes: 1gb

# Whether partitions split, merge and move by themselves, and their leaders: apart until each node
# and core has its share, and together where requests use them together. no: copies move only to
# replace nodes that are gone, and into zones that lack one. (CONFIG SET, for the whole cluster)
rebalance: yes

# How often a node measures its load. Leaders move by the mean of 30 periods, a partition is split
# after 2 busy ones and merged after 360 idle ones, and a copy that was borrowed stays for 6.
# (milliseconds; 50 to 3600000; CONFIG SET, for the whole cluster)
rebalance-period: 10000

# How a node makes sure that a read sees every write acknowledged before it: quorum: a majority
# confirms, after the read has arrived, that the leader still leads; lease: the leader answers by
# itself while a majority has promised to elect nobody else, which is as safe as the nodes'
# monotonic clocks run alike (within a tenth of cluster-election-timeout) and don't stand still
# while a machine is paused; local: not at all. The node that the client is connected to answers
# from what it has, which may be old: even a client's own write may be missing.
reads: quorum

# --- Moving in from Redis ---

# The password of the Redis that REPLICAOF names; empty: it asks for none. (CONFIG SET, for the
# whole cluster)
masterauth: ""

# The user to log in as at the Redis that REPLICAOF names; empty: its default user. (CONFIG SET, for
# the whole cluster)
masteruser: ""

# Whether the Redis that REPLICAOF names is reached by TLS. It has to show a certificate of the CA
# for that name or address. (CONFIG SET)
tls-replication: no

# A Redis that follows this server, and lost its connection, goes on where it was when it has missed
# no more than that. Otherwise it gets all data again. (bytes; CONFIG SET)
repl-backlog-size: 1mb

# How often a Redis that follows this server hears from it when nothing is written. (seconds; CONFIG
# SET)
repl-ping-replica-period: 10

# --- Memory ---

# When the keys of the node and the buffers of its clients take more, maxmemory-policy decides; 0:
# no limit. The buffers of the log and the stores follow it, so that the process takes at most 1.3
# times as much and 32mb, or in a cluster 1.4 times. (bytes; CONFIG SET, for the whole cluster)
maxmemory: 0

# At maxmemory: noeviction refuses commands that need memory, the others delete keys: the least
# recently used (lru), the least often used (lfu), those that expire soonest (ttl), or random ones;
# of all keys or only of those with an expiry (volatile). (CONFIG SET, for the whole cluster)
maxmemory-policy: noeviction

# Numbers of databases, as in '1 2', or the word all, that are to be in memory only, for caches: a
# failover, or the restart of a single node, empties them. One that has keys on disk stops the
# start. One that no node names any more is emptied, and durable again.
memory-databases: ""

# The policy of eviction for databases in memory only; see maxmemory-policy. Their keys are evicted
# first. same: as maxmemory-policy. (CONFIG SET, for the whole cluster)
memory-databases-policy: same

# Numbers of databases, as in '1 2', that are durable caches: logged and replicated like the others,
# but evicted by cache-policy, and before any key of the others. (CONFIG SET, for the whole cluster)
cache-databases: ""

# The policy of eviction for cache-databases; see maxmemory-policy. (CONFIG SET, for the whole
# cluster)
cache-policy: allkeys-lru

# How many keys are compared to choose one to delete. (keys; 1 to 1000; CONFIG SET, for the whole
# cluster)
maxmemory-samples: 5

# When the keys of the node take more, values that weren't used for long leave memory, once they are
# in the store, and are read again when they are asked for; names, expiry times and revisions stay.
# 0: everything stays. Unlike maxmemory it deletes nothing; it is to be the smaller one when both
# are set. (bytes; CONFIG SET, for the whole cluster)
resident-memory: 0

# What the replies may take that the node keeps for requests with ONCE. When they do, further ones
# are refused until some have expired: none is dropped before its time. One takes about 110 bytes
# and the reply's own, so 64mb are enough for 1000 requests a second that are kept for ten minutes.
# Renewals of leases, and acknowledgements of jobs, still pass. 0: ONCE is refused for all else.
# (bytes; CONFIG SET, for the whole cluster)
once-max-memory: 64mb

# With an lfu policy a key's uses are counted up to 255, each with a chance of 1 in (counter - 5)
# times this, plus 1. (CONFIG SET, for the whole cluster)
lfu-log-factor: 10

# With an lfu policy the counter of a key's uses loses one each time that this has passed; 0: never.
# (minutes; CONFIG SET, for the whole cluster)
lfu-decay-time: 1

# A hash of more fields becomes a hash table: more memory, and as quick at any size. (fields; CONFIG
# SET, for the whole cluster)
hash-max-listpack-entries: 512

# A hash with a longer field or value becomes a hash table. (bytes; CONFIG SET, for the whole
# cluster)
hash-max-listpack-value: 64

# A set of more integers becomes a hash table, as does one of other members. (members; CONFIG SET,
# for the whole cluster)
set-max-intset-entries: 512

# OBJECT ENCODING calls a set whose members aren't all integers listpack until it has had more of
# them, as Redis does. Here such a set is a hash table all the same, which takes no more. (members;
# CONFIG SET, for the whole cluster)
set-max-listpack-entries: 128

# OBJECT ENCODING calls a set listpack only until it has had a longer member; see
# set-max-listpack-entries. (bytes; CONFIG SET, for the whole cluster)
set-max-listpack-value: 64

# A sorted set of more members becomes a table and a tree. (members; CONFIG SET, for the whole
# cluster)
zset-max-listpack-entries: 128

# A sorted set with a longer member becomes a table and a tree. (bytes; CONFIG SET, for the whole
# cluster)
zset-max-listpack-value: 64

# A HyperLogLog whose runs of registers take more is kept as plain registers, 12 KB. (bytes; CONFIG
# SET, for the whole cluster)
hll-sparse-max-bytes: 3000

# A stream keeps its entries together in nodes of at most this size. 0: no limit. (bytes; CONFIG
# SET, for the whole cluster)
stream-node-max-bytes: 4kb

# A node of a stream has at most so many entries. MAXLEN ~ and MINID ~ take whole nodes away. 0: no
# limit. (entries; CONFIG SET, for the whole cluster)
stream-node-max-entries: 100

# When the buffers of all clients take more, the largest clients are disconnected; 0: no limit.
# (bytes, or percent of maxmemory; CONFIG SET, for the whole cluster)
maxmemory-clients: 0

# Keys that clients of CLIENT TRACKING have read and are to hear of; beyond it some are told as
# changed and forgotten. 0: no limit. (keys; CONFIG SET)
tracking-table-max-keys: 1000000

# How often each core looks for expired keys. (times a second; 1 to 500; CONFIG SET)
hz: 10

# How many expired keys that nobody reads are deleted at once: 500 times this. (1 to 10; CONFIG SET,
# for the whole cluster)
active-expire-effort: 1

# --- Requests and replies ---

# The largest value of a key and argument of a command. (bytes; 1mb to 512mb; CONFIG SET, for the
# whole cluster)
proto-max-bulk-len: 512mb

# What one request may write in a partition. A transaction or script counts as one request. One that
# would write more answers an error and changes nothing. (bytes; 64kb to 2000mb; CONFIG SET, for the
# whole cluster)
request-changes-limit: 2000mb

# A client whose unfinished request is larger is disconnected. (bytes; CONFIG SET)
client-query-buffer-limit: 1gb

# For each class (normal, slave, pubsub): a client with more bytes of replies waiting than the first
# number is disconnected, also one above the second for the given seconds. 0: no own limit; every
# buffer ends at 1gb nevertheless. A client with 16mb unread is served again when it reads. (class,
# bytes, bytes, seconds; CONFIG SET, for the whole cluster)
client-output-buffer-limit: normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60

# --- Scripts ---

# While a script runs, other requests to its partition wait; when it has run for so long, they are
# answered BUSY, and SCRIPT KILL can end it. (milliseconds; CONFIG SET, for the whole cluster)
busy-reply-threshold: 5000

# What the scripts of one core may hold in Lua; one that needs more ends with an error. (bytes; 4mb
# to 1gb; CONFIG SET)
lua-memory-limit: 256mb

# Scripts that this node keeps for EVALSHA. Beyond that those that were used longest ago are
# forgotten, and what SCRIPT LOAD has brought only when nothing else is left. (bytes; CONFIG SET)
script-cache-size: 64mb

# --- Search ---

# A search that takes longer ends with an error, unless it has a TIMEOUT of its own. 0: a minute.
# (milliseconds; 0 to 60000; CONFIG SET, for the whole cluster)
query-timeout: 2000

# The dialect of a search that has no DIALECT of its own. Valkey Search has only dialect 2. (1 to 4;
# CONFIG SET, for the whole cluster)
default-dialect: 1

# --- Watching the server ---

# The least important messages to log: debug, verbose, notice, warning or nothing. (CONFIG SET)
log-level: notice

# The form of the log's lines: legacy, which is plain text, logfmt or json. (CONFIG SET)
log-format: legacy

# Keeps the names of users, keys and indexes, and the arguments of commands, out of the log,
# including the audit log. What scripts log themselves stays.
hide-user-data-from-log: no

# The file to log to, appended; empty: standard output.
log-file: ""

# A file for the process id, removed at the end; empty: none.
pidfile: ""

# Commands that execute for longer are kept for SLOWLOG GET; 0: all, -1: none. (microseconds; CONFIG
# SET)
slowlog-log-slower-than: 10000

# How many commands are kept for SLOWLOG GET. (commands; 0 to 1000000; CONFIG SET)
slowlog-max-len: 128

# Events that take so long are kept for LATENCY LATEST and HISTORY; 0: none. (milliseconds; CONFIG
# SET)
latency-monitor-threshold: 0

# The events of keys that clients may subscribe to, on __keyspace@<db>__:<key> (K) and
# __keyevent@<db>__:<event> (E): g of any type, $ strings, l lists, s sets, h hashes, z sorted sets,
# t streams, x expired, e evicted; A for all these; n new keys, o overwritten ones, c changes of the
# type, m reads of missing ones. S, T, I and V name the fields of hashes and members of sets that
# changed. Empty: none. (letters; CONFIG SET, for the whole cluster)
notify-keyspace-events: ""

# Whether execution times of each command are counted for INFO latencystats. (CONFIG SET)
latency-tracking: yes

# The percentiles that INFO latencystats shows, separated by blanks. (percent; CONFIG SET)
latency-tracking-info-percentiles: 50 99 99.9
