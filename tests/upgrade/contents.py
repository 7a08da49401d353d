"""Everything that a release can store, and the questions that read it back (recordings.py).

Nothing here ends with time. Expiry times and histories reach beyond 2070. Leases are limited to ten years and receipts
to one, but a lease begins anew at each start, and the time of receipts stands still while no node runs.
"""

import shlex
from typing import Any

from etcd_json import etcd_of
from harness import Client, Server, wait_for
from search_model import Embeddings

Version = tuple[int, ...]

DAY_MS = 24 * 3600 * 1000
EXPIRY_MS = 4_102_444_800_000  # the year 2100
HISTORY_MS = 50 * 365 * DAY_MS
LEASE_MS = 3650 * DAY_MS
RECEIPT_MS = 366 * DAY_MS
# With four partitions, one hash tag for each.
TAGS = "bcda"


class Contents:
    """Writes through one node. Each part has a name, with which its keys begin."""

    def __init__(self, server: Server, version: Version) -> None:
        self.server = server
        self.version = version
        self.client: Client = server.client()
        self.database = 0
        self.questions: dict[str, list[str]] = {"contents": [], "not_restored": []}
        self.sessions: dict[str, list[str]] = {}  # the locks of each

    def select(self, database: int) -> None:
        self.client("SELECT", database)
        self.database = database
        self.ask("KEYS", "*")

    def ask(self, *words: Any, section: str = "contents") -> None:
        """Notes a question about the selected database. not_restored: a restore changes its answer."""
        self.note(shlex.join(map(str, (self.database, *words))), section)

    def ask_in(self, databases: tuple[int, ...], *words: Any) -> None:
        for database in databases:
            self.select(database)
            self.ask(*words)

    def note(self, question: str, section: str) -> None:
        if question not in self.questions[section]:
            self.questions[section].append(question)

    def write(self, part: str) -> None:
        writers = {
            (0, 1): (self.databases, self.strings, self.collections, self.stream, self.settings, self.locks),
            (0, 2): (self.expiring_fields, self.shared_locks, self.locks_of_sessions, self.receipts),
            (0, 3): (self.newer_commands, self.histories, self.database_in_memory, self.etcd_keys),
            (0, 4): (self.documents, self.vectors, self.bloom_filter, self.high_databases),
            (0, 5): (self.leased_jobs,),
        }
        for since, group in writers.items():
            if self.version >= since:
                for writer in group:
                    self.select(0)
                    writer(part)
        self.select(0)

    def string(self, key: str, value: Any, *options: Any) -> None:
        self.client("SET", key, value, *options)
        self.ask("GETREV", key)

    # --- 0.1.0 -----------------------------------------------------------------------------------

    def databases(self, part: str) -> None:
        """A flush and a swap each change the map of databases."""
        self.select(3)
        self.client("SET", "flushed", 1)
        self.client("FLUSHDB")
        self.client("SET", f"{part}:swapped", part)
        # Release 0.1.0 swaps only databases of a single partition.
        if self.version >= (0, 2):
            self.client("SWAPDB", 3, 4)
        self.ask_in((3, 4), "GETREV", f"{part}:swapped")

    def strings(self, part: str) -> None:
        for tag in TAGS:
            self.client("SET", f"{{{tag}}}{part}", "overwritten")
            self.string(f"{{{tag}}}{part}", tag)
        self.string(f"{part}:binary", bytes(range(0, 256, 15)))
        self.string(f"{part}:number", -12345)
        self.string(f"{{{TAGS[-1]}}}{part}:large", b"".join((b"%s %04d " % (part.encode(), line)) * 300 for line in range(1000)))
        self.string(f"{part}:volatile", "v", "PXAT", EXPIRY_MS)
        self.ask("PEXPIRETIME", f"{part}:volatile")
        self.client("SET", f"{part}:deleted", 1)
        self.client("DEL", f"{part}:deleted")
        self.client("PFADD", f"{part}:visitors", *range(100))
        self.ask("GETREV", f"{part}:visitors")

    def collections(self, part: str) -> None:
        """Small and large ones are stored in different forms."""
        for size in (3, 1000):
            name = f"{part}:{size}"
            self.client("HSET", f"{name}:hash", *(word for i in range(size) for word in (f"field{i}", i)))
            self.client("HDEL", f"{name}:hash", "field1")
            self.ask("HGETALL", f"{name}:hash")
            self.client("RPUSH", f"{name}:list", *range(size))
            self.client("LPOP", f"{name}:list")
            self.client("LINSERT", f"{name}:list", "BEFORE", 2, "inserted")
            self.client("PEXPIREAT", f"{name}:list", EXPIRY_MS)
            self.ask("LRANGE", f"{name}:list", 0, -1)
            self.ask("PEXPIRETIME", f"{name}:list")
            self.client("SADD", f"{name}:numbers", *range(size))
            self.ask("SMEMBERS", f"{name}:numbers")
            self.client("SADD", f"{name}:set", *(f"member{i}" for i in range(size)))
            self.ask("SMEMBERS", f"{name}:set")
            self.client("ZADD", f"{name}:zset", *(word for i in range(size) for word in (i / 2, f"member{i}")))
            self.client("RENAME", f"{name}:zset", f"{{{name}:zset}}renamed")
            self.ask("ZRANGE", f"{{{name}:zset}}renamed", 0, -1, "WITHSCORES")

    def stream(self, part: str) -> None:
        key = f"{part}:stream"
        self.client.pipeline(("XADD", key, f"{i}-1", "field", i) for i in range(1, 251))
        self.client("XGROUP", "CREATE", key, "group", 0)
        self.client("XGROUP", "CREATECONSUMER", key, "group", "idle")
        self.client("XREADGROUP", "GROUP", "group", "first", "COUNT", 4, "STREAMS", key, ">")
        self.client("XACK", key, "group", "1-1")
        self.client("XCLAIM", key, "group", "second", 0, "2-1")
        self.client("XDEL", key, "100-1")
        self.ask("XRANGE", key, "-", "+")
        self.ask("XPENDING", key, "group", "-", "+", 10)
        self.ask("XINFO", "STREAM", key)
        self.ask("XINFO", "GROUPS", key)
        self.ask("XINFO", "CONSUMERS", key, "group")

    def settings(self, part: str) -> None:
        function = f"{{function_name='{part}', callback=function() return '{part}' end, flags={{'no-writes'}}}}"
        self.client("FUNCTION", "LOAD", f"#!lua name={part}\nredis.register_function{function}")
        self.ask("FCALL_RO", part, 0)
        self.client("ACL", "SETUSER", part, "on", ">password", f"~{part}:*", "&news", "+get")
        self.ask("ACL", "GETUSER", part)
        # A single node forgets its settings when it ends.
        if "cluster_port" in self.server.options:
            self.client("CONFIG", "SET", "maxmemory-samples", 10 + len(part))
            self.ask("CONFIG", "GET", "maxmemory-samples")

    def locks(self, part: str) -> None:
        for tag in TAGS:
            token = self.client("LOCK", f"{{{tag}}}{part}:lock", "owner", LEASE_MS)
            self.ask("LOCKINFO", f"{{{tag}}}{part}:lock")
        self.string(f"{part}:fenced", "v", "FENCE", token)
        self.client("SEQNEXT", f"{part}:sequence", "COUNT", 5)

    # --- 0.2.0 -----------------------------------------------------------------------------------

    def expiring_fields(self, part: str) -> None:
        key = f"{part}:fields"
        self.client("HSET", key, "stays", 1, "expires", 2)
        self.client("HPEXPIREAT", key, EXPIRY_MS, "FIELDS", 1, "expires")
        self.ask("HGETALL", key)
        self.ask("HPEXPIRETIME", key, "FIELDS", 2, "stays", "expires")

    def shared_locks(self, part: str) -> None:
        for reader in ("first", "second"):
            token = self.client("LOCK", f"{part}:shared", reader, LEASE_MS, "SHARED")
            self.ask("HELD", f"{part}:shared", token)

    def locks_of_sessions(self, part: str) -> None:
        """Each partition has a session with locks in all four."""
        for home in TAGS:
            session = f"{{{home}}}{part}:session"
            self.client("SESSION", "OPEN", session, LEASE_MS)
            self.ask("SESSION", "INFO", session)
            self.sessions[session] = [f"{{{tag}}}{part}:of-{home}" for tag in TAGS]
            for lock in self.sessions[session]:
                wait_for("it is locked", lambda lock=lock: isinstance(self.client.ask("LOCK", lock, "owner", "SESSION", session), int))
                self.ask("LOCKINFO", lock)

    def receipts(self, part: str) -> None:
        """Without its receipt, the request would count again."""
        for tag in TAGS:
            request = ("ONCE", part, "PX", RECEIPT_MS, "INCR", f"{{{tag}}}{part}:once")
            self.client(*request)
            self.ask(*request)

    # --- 0.3.0 -----------------------------------------------------------------------------------

    def newer_commands(self, part: str) -> None:
        self.client("SADDEX", f"{part}:members", "PXAT", EXPIRY_MS, "MEMBERS", 1, "expires")
        self.ask("SPEXPIRETIME", f"{part}:members", "MEMBERS", 1, "expires")
        self.client("BLESS", "SET", f"{part}:number", "NO-EVICT")
        self.ask("BLESS", "GET", f"{part}:number")
        # The stream remembers this request for at most a day, so only its entry is asked for.
        self.client("XADD", f"{part}:idempotent", "IDMP", "producer", 1, "*", "field", 1)
        self.ask("XRANGE", f"{part}:idempotent", "-", "+")
        self.client("XNACK", f"{part}:stream", "group", "FAIL", "IDS", 1, "3-1")

    def histories(self, part: str) -> None:
        """One is in a single partition, and one in all."""
        for prefix in (f"{{app}}:{part}:", f"config:{part}:"):
            self.client("HISTORY", "KEEP", prefix, HISTORY_MS)
            self.client("MSET", f"{prefix}a", 1, f"{prefix}b", 1)
            revision = self.client("RANGE", prefix)[0]
            self.client("SET", f"{prefix}a", 2)
            self.client("DEL", f"{prefix}b")
            self.client("SET", f"{prefix}c", 3)
            self.ask("RANGE", prefix)
            self.ask("RANGE", prefix, "REV", revision, section="not_restored")
            self.ask("CHANGES", prefix, "AFTER", revision, section="not_restored")

    def database_in_memory(self, _part: str) -> None:
        self.select(1)
        self.client("FLUSHDB", "MEMORY")
        self.ask("INFO", "holdfast", "databases_in_memory")

    def etcd_keys(self, part: str) -> None:
        etcd = etcd_of(self.server)
        etcd.put(f"{part}/plain", "overwritten")
        self.client("HISTORY", "KEEP", "{etcd}:", HISTORY_MS)
        etcd.put(f"{part}/plain", "v")
        etcd.put(f"{part}/leased", "v", lease=etcd("lease/grant", TTL=LEASE_MS // 1000)["ID"])
        self.note(f"etcd {part}/", "contents")

    # --- 0.4.0 -----------------------------------------------------------------------------------

    def documents(self, part: str) -> None:
        index, prefix = f"{part}:people", f"{part}:person:"
        self.client(*f"FT.CREATE {index} ON JSON PREFIX 1 {prefix} SCHEMA $.age AS age NUMERIC $.bio AS bio TEXT $.town AS town TAG".split())
        for age in range(20):
            self.client("JSON.SET", f"{prefix}{age}", "$", f'{{"age":{age},"bio":"runs","town":"Oslo","tags":[]}}')
            self.client("JSON.ARRAPPEND", f"{prefix}{age}", "$.tags", age)
        # Changes of a large document are stored as a journal.
        self.client("JSON.SET", f"{part}:document", "$", str(list(range(5000))))
        self.client("JSON.ARRAPPEND", f"{part}:document", "$", '"appended"')
        self.ask("JSON.GET", f"{part}:document")
        self.ask("JSON.MGET", *(f"{prefix}{age}" for age in range(20)), "$")
        self.ask("FT.SEARCH", index, "@age:[10 11] @town:{Oslo} running", "NOCONTENT", "SORTBY", "age")

    def vectors(self, part: str) -> None:
        """Any eight letters are a vector of two numbers."""
        index = f"{part}:vectors"
        self.client(*f"FT.CREATE {index} PREFIX 1 {index}: SCHEMA v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2".split())
        for letter in "ABCD":
            self.client("HSET", f"{index}:{letter}", "v", letter * 8)
        nearest = ("*=>[KNN 2 @v $v AS distance]", "NOCONTENT", "SORTBY", "distance")
        self.ask("FT.SEARCH", index, *nearest, "PARAMS", 2, "v", "B" * 8, "DIALECT", 2)

    def bloom_filter(self, part: str) -> None:
        """It has grown beyond its first capacity."""
        self.client("BF.MADD", f"{part}:filter", *range(300))
        self.ask("BF.MEXISTS", f"{part}:filter", *range(0, 600, 20))
        self.ask("BF.INFO", f"{part}:filter")

    def high_databases(self, part: str) -> None:
        self.select(20)
        self.string(f"{part}:high", part)
        self.select(21)
        self.client("SET", f"{part}:swapped", part)
        self.client("SWAPDB", 21, 22)
        self.ask_in((21, 22), "GETREV", f"{part}:swapped")
        self.client("ACL", "SETUSER", f"{part}-limited", "on", ">password", "~*", "+@all", "db=20")

    # --- 0.5.0 -----------------------------------------------------------------------------------

    def leased_jobs(self, part: str) -> None:
        self.client("ZADD", f"{part}:jobs", 1, "leased", 2, "due")
        self.client("ZMPOP", 1, f"{part}:jobs", "MIN", "DUE", "LEASE", LEASE_MS)
        self.ask("ZRANGE", f"{part}:jobs", 0, -1, "WITHSCORES")

    def centres(self) -> None:
        """Indexes whose vectors have got a centre. Few vectors stay, since they can't be compressed."""
        model = Embeddings()
        model.create(self.client)
        model.change(self.client, 600)
        wait_for("the vectors get centres", lambda: model.are_centred(self.client))
        self.client("DEL", *sorted(model.keys)[5:])
        for index in model.METRICS:
            self.ask("FT.INFO", index)
