"""Replies as they came, and whether two of them say the same. For tests/fuzz/sequences.

A reply is (kind, value): the first byte on the wire, and bytes, a list of replies, or None for a null.
So `+OK` and `$2 OK`, or a set and an array, are not the same.
"""

import re
from dataclasses import dataclass


@dataclass(frozen=True)
class Known:
    """An intended difference: command and both replies match."""

    command: str  # regular expressions
    holdfast: str
    redis: str
    reason: str
    beside: str = ""  # only in a sequence in which a command matches
    ends: bool = False  # what comes behind it isn't compared: the states differ


KNOWN = (
    Known(r"^B[LRZ]", "-ERR timeout is out of range", "-ERR timeout is negative",
          "Redis converts a number that is too large for its type, which C++ doesn't define"),
    Known("^OBJECT REFCOUNT", ":1", ":", "values aren't shared with requests, or with each other"),
    Known("^OBJECT IDLETIME", ":", ":", "small integers, which are shared, are all used at once in Redis"),
    Known("^(OBJECT|XGROUP|XINFO) HELP", "(not allowed from script|string|table)", "", "scripts get no help here"),
    Known("^OBJECT HELP", "REVISION <key>", "", "Redis has no revisions"),
    Known("^OBJECT ENCODING", "listpack", "skiplist",
          "SORT changes how Redis keeps a sorted set that it only reads", beside="^SORT"),
    Known("^OBJECT ENCODING", "(int|embstr)", "(embstr|raw)",
          "the encoding of a string is told by its value here", beside="^(INCRBYFLOAT|INCREX|APPEND|SET(RANGE|BIT)|BITFIELD)"),
    Known("^LPOS .* RANK -9223372036854775808", "-ERR value is out of range, must be greater", "",
          "Redis takes the absolute value of it, which C++ doesn't define"),
    Known("^EVAL.* LPOS .* RANK -9223372036854775808", "", "", "the same"),
    Known("^EXEC", r"\(nil", r"^\[", "all changes of a stream are seen by WATCH here", beside="^X(GROUP|READG|ACK|CLAIM|AUTOC)", ends=True),
    Known("^EXEC", r"^\[", r"\(nil", "what is written with a time that has passed isn't written at all here",
          beside=r"(EXAT|PXAT) \+?\d{1,10}( |$)", ends=True),
    Known("^OBJECT ENCODING", "(listpack|intset)", "(hashtable|skiplist)",
          "what is copied, or read again from the disk, is kept as its elements are now",
          beside="^(@|COPY|RESTORE)"),
    Known("^Z", "", r"(^|[\[ ,':])-0(?![.\d])", "whether -0 is kept, is told by how Redis keeps the set"),
    Known("^Z", r"(^|[\[ ,':])-0(?![.\d])", "", "the same, where Redis has read it from a dump"),
    Known("", "INVALIDOBJ", "^[^-]", "damage is found where Redis doesn't look", beside="^(APPEND|SET|BITFIELD)", ends=True),
    # What Redis has corrected or added after 7.0, which the sequences are compared with.
    Known("^OBJECT ENCODING", "listpack", "hashtable", "small sets of strings are listpacks since 7.2"),
    Known("^OBJECT ENCODING", "quicklist", "listpack", "small lists are called so since 7.2, but not here"),
    Known("^BIT(COUNT|POS) ", "(^-ERR|table)", "", "arguments are checked for missing keys, too, since 7.2"),
    Known("^XSETID ", "-ERR The ID specified in XSETID is smaller than current max", "OK", "checked since 7.2", ends=True),
    Known("^Z(REV)?RANK ", "", "-ERR wrong number of arguments", "WITHSCORE came with 7.2", ends=True),
    Known("^(GETRANGE|SUBSTR) ", "^''$", "", "an end in front of the first byte leaves nothing since 8.2"),
    Known("^BITOP (DIFF|ANDOR|ONE)", "", "-ERR syntax error", "came with 8.2", ends=True),
    Known("^XREAD ", "", "-ERR Invalid stream ID", "`+` is the last entry since 7.4"),
    Known("^XINFO ", "", "", "who has asked a group in vain is a consumer since 7.2",
          beside="(^| )X(READGROUP|CLAIM|AUTOCLAIM) "),
    Known("^XGROUP CREATECONSUMER", ":0", ":1", "the same",
          beside="(^| )X(READGROUP|CLAIM|AUTOCLAIM) "),
    Known("^XREAD(GROUP)? ", "", "is not allowed with BLOCK option from scripts", "allowed since 7.2", ends=True),
    Known("^B(L|R|Z)", "", "command is not allowed from script", "the same", ends=True),
    # Of the commands that Redis has got since.
    Known("^OBJECT ENCODING", "listpack", "listpackex", "hashes whose fields expire have no name of their own"),
    Known("^OBJECT ENCODING", "embstr", "raw", "longer strings are part of their key here"),
    Known("^XACKDEL", "-ERR Invalid stream ID", r"^\[:-1", "ids are looked at first"),
    Known("^SORT", "^[^-]", "-ERR One or more scores", "Redis takes errno from an earlier command", ends=True),
    Known("^SCAN [^0]", "-ERR invalid cursor", "^\\[", "a cursor that no SCAN gave, in a slot that doesn't exist"),
    Known("^RESTORE", "-ERR invalid expire time", "OK", "Redis adds without looking at the overflow", ends=True),
)  # fmt: skip

# A hexadecimal number, or one with a blank in front.
ODD_NUMBER = r"\(?(0x| \d)"
# Where Holdfast answers as Redis 7.0 does, and a later Redis otherwise: Debian 13 has 8.0.
KNOWN_AFTER_7_0 = (
    Known("^XREAD(GROUP)? ", "-ERR Unbalanced XREAD list", "-ERR Unbalanced 'xread", "other words"),
    Known("^[HSZ]?SCAN ", "", "-ERR invalid cursor", "an empty or negative cursor is refused there"),
    Known(r"^LSET .* -?\d{10,} ", "-ERR index out of range", "OK", "the index overflows in Redis", ends=True),
    Known("^LREM .* -9223372036854775808 ", "", "-ERR value is out of range", "refused there", ends=True),
    Known(f"^Z.* {ODD_NUMBER}", "", "-ERR .*not a( valid)? float", "refused there", ends=True),
    Known(r"^Z(REV)?RANGE.* LIMIT -\d", r"^(:0|\[\])$", r"^[:\[]", "a negative offset counts from the end of a skip list there", ends=True),
    Known("^PF", "-WRONGTYPE", "-INVALIDOBJ", "damage is found before another key's type there"),
)  # fmt: skip


class Undefined(Exception):
    """The rest of the sequence isn't compared."""


TOLERANCE_MS = 60_000
TIMES = {"TTL": 60, "EXPIRETIME": 60, "PTTL": TOLERANCE_MS, "PEXPIRETIME": TOLERANCE_MS}
FIELD_TIMES = {"HTTL", "HPTTL", "HEXPIRETIME", "HPEXPIRETIME"}
ELEMENTS = {"SMEMBERS", "SPOP", "SINTER", "SUNION", "SDIFF", "KEYS", "HKEYS", "HVALS"}
SCANS = {"SCAN", "SSCAN", "HSCAN", "ZSCAN"}
BY_CHANCE = {"SRANDMEMBER", "HRANDFIELD", "ZRANDMEMBER", "RANDOMKEY", "DUMP"}
# Of XINFO: how Redis keeps a stream.
INSIDE = (b"radix-tree-keys", b"radix-tree-nodes")
# And what Redis 7.0 lacks, or tells wrongly.
NEWER = (b"inactive", b"active-time")
CORRECTED = (b"lag", b"entries-read")


# Commands whose arguments Redis has taken otherwise since 7.0. Some scripts tell only of which type
# the reply is, which hides the error that would explain a difference.
CHANGED = re.compile("(GETRANGE|SUBSTR|BIT(COUNT|POS|OP)|XSETID|Z(REV)?RANK|XREAD(GROUP)?|B[LRZ][A-Z]*) ", re.I)
# Commands whose replies may have scores or coordinates, which a later Redis writes with other digits.
WITH_SCORES = re.compile("B?Z|GEO|EXEC")
# As CHANGED, for KNOWN_AFTER_7_0.
CHANGED_AFTER_7_0 = re.compile(rf"Z.* {ODD_NUMBER}|L(SET|REM) .* -?\d{{10,}} ", re.I | re.S)


# Commands whose errors each version of Redis says in other words; set when it is a newer one.
rephrased: frozenset[str] = frozenset()
# Set when the system's Redis is later than 7.0.
is_after_7_0 = False


class Incomplete(Exception):
    pass


class Replies:
    """Replies out of a stream of bytes."""

    def __init__(self):
        self.data = bytearray()  # a reply of 500 MB comes in thousands of pieces

    def take(self, more: bytes) -> list:
        """The replies that are complete with this."""
        self.data += more
        replies, at = [], 0
        while at < len(self.data):
            try:
                reply, at = self._parse(at)
            except Incomplete:
                break
            replies.append(reply)
        del self.data[:at]
        return replies

    def _parse(self, at: int):
        end = self.data.find(b"\r\n", at)
        if end < 0:
            raise Incomplete
        kind, text, at = chr(self.data[at]), bytes(self.data[at + 1 : end]), end + 2
        if kind in "$=":
            length = int(text)
            if length < 0:
                return (kind, None), at
            if len(self.data) < at + length + 2:
                raise Incomplete
            return (kind, bytes(self.data[at : at + length])), at + length + 2
        if kind in "*~>%":
            count = int(text) * (2 if kind == "%" else 1)
            if count < 0:
                return (kind, None), at
            items = []
            for _ in range(count):
                item, at = self._parse(at)
                items.append(item)
            return (kind, items), at
        if kind not in "+-:_#,(":
            raise ValueError(f"a reply begins with {kind!r} {text[:40]!r}")
        return (kind, None if kind == "_" else text), at


def show(reply) -> str:
    kind, value = reply
    if value is None:
        return "(nil)" if kind == "_" else f"(nil {kind})"
    if isinstance(value, list):
        brackets = {"*": "[]", "~": "~[]", "%": "%[]", ">": ">[]"}[kind]
        return f"{brackets[:-1]}{', '.join(map(show, value))}{brackets[-1]}"
    if kind == "$":
        return repr(value)[1:]
    return kind + value.decode("latin-1")


def same(words: list[str], ours, theirs, commands: list[str]) -> bool:
    """Whether these replies of Holdfast and of Redis to a command mean the same. `commands`: those
    of the sequence."""
    if ours == theirs:
        return True
    if words[0].upper() in ("EVAL", "EVAL_RO") and len(words) > 3:
        if "type(" in words[1] and (CHANGED.match(" ".join(words[3:])) or words[3].upper() in rephrased):
            raise Undefined
        if "type(" in words[1] and is_after_7_0 and CHANGED_AFTER_7_0.match(" ".join(words[3:])):
            raise Undefined
        words = words[3:]
    upper = [word.upper() for word in words]
    head = upper[0]
    (our_kind, our), (their_kind, their) = ours, theirs
    if rephrased and (our_kind == their_kind == "-" and head in rephrased or same_values(ours, theirs)):
        return True
    if is_after_7_0 and WITH_SCORES.match(head) and same_values(ours, theirs):
        return True
    if our_kind == their_kind and our is not None and their is not None and our_kind != "-":
        if head in TIMES and our_kind == ":":
            return min(int(our), int(their)) > 0 and abs(int(our) - int(their)) <= TIMES[head]
        if isinstance(our, list) and same_lists(head, upper, our, their):
            return True
    if head == "DBSIZE" and our_kind == their_kind == ":":
        return int(our) < int(their)  # Redis counts keys that have expired until it looks at them
    if head in BY_CHANCE and our_kind == their_kind and (our is None) == (their is None):
        return not isinstance(our, list) or len(our) == len(their)
    if our_kind == their_kind == "-" and re.sub(b"\0[^']*", b"", our) == their:
        return True  # Redis's errors quote an argument up to a NUL
    return is_known(" ".join(words), show(ours), show(theirs), commands)


def is_known(command: str, ours: str, theirs: str, commands: list[str]) -> bool:
    for known in KNOWN + (KNOWN_AFTER_7_0 if is_after_7_0 else ()):
        matches = re.search(known.command, command, re.I | re.S) and re.search(known.holdfast, ours)
        if not matches or not re.search(known.redis, theirs):
            continue
        if known.beside and not any(re.search(known.beside, command, re.I) for command in commands):
            continue
        if known.ends:
            raise Undefined
        return True
    return False


def same_lists(head: str, upper: list[str], ours: list, theirs: list) -> bool:
    if head in ELEMENTS:
        return counted(ours) == counted(theirs)
    if head == "HGETALL":
        return pairs(ours) == pairs(theirs)
    if head in SCANS and len(ours) == len(theirs) == 2:
        if ours[0] != theirs[0] or upper[1 if head == "SCAN" else 2] != "0":
            return True  # a cursor is whatever the server likes
        as_pairs = head in ("HSCAN", "ZSCAN") and "NOVALUES" not in upper
        return (pairs if as_pairs else counted)(ours[1][1]) == (pairs if as_pairs else counted)(theirs[1][1])
    if head.startswith("GEO") and not {"ASC", "DESC", "COUNT"} & set(upper):
        return counted(ours) == counted(theirs)
    if head.startswith("SORT"):
        is_free = "BY" in upper and ("ALPHA" in upper or any("*" not in w for w in after(upper, "BY")))
        return is_free and counted(ours) == counted(theirs)
    if head == "XPENDING":
        return len(ours) == len(theirs) and all(map(same_pending, ours, theirs))
    if head == "XINFO":
        return same_info(ours, theirs)
    if head in FIELD_TIMES or (head == "XREADGROUP" and "CLAIM" in upper):
        return same_numbers(("*", ours), ("*", theirs))
    return False


def same_values(ours, theirs) -> bool:
    """The same but for the digits of numbers: since 7.2 Redis writes no more than they need."""
    (our_kind, our), (their_kind, their) = ours, theirs
    if our_kind != their_kind or our is None or their is None:
        return ours == theirs
    if isinstance(our, list) and isinstance(their, list):
        return len(our) == len(their) and all(map(same_values, our, their))
    try:
        return our == their or (set(b".e") & set(our + their) and float(our) == float(their))
    except (TypeError, ValueError):
        return False


def same_numbers(ours, theirs) -> bool:
    """The same but for times that were read one after the other."""
    (our_kind, our), (their_kind, their) = ours, theirs
    if our_kind != their_kind:
        return False
    if isinstance(our, list) and isinstance(their, list):
        return len(our) == len(their) and all(map(same_numbers, our, their))
    return our == their or (our_kind == ":" and min(int(our), int(their)) >= 0 and abs(int(our) - int(their)) <= TOLERANCE_MS)


def after(words: list[str], name: str) -> list[str]:
    return [words[i + 1] for i, word in enumerate(words[:-1]) if word == name]


def counted(items: list) -> list:
    return sorted(map(repr, items))


def pairs(items: list) -> list:
    return counted(list(zip(items[::2], items[1::2]))) if len(items) % 2 == 0 else items


def same_pending(ours, theirs) -> bool:
    """[id, consumer, idle, count]"""
    left, right = ours[1], theirs[1]
    if not isinstance(left, list) or not isinstance(right, list) or len(left) != 4 or len(right) != 4:
        return ours == theirs
    return left[:2] == right[:2] and left[3] == right[3] and abs(int(left[2][1]) - int(right[2][1])) <= TOLERANCE_MS


def same_info(ours: list, theirs: list) -> bool:
    """What XINFO says, but for times and how it is kept."""
    ours = [item for i, item in enumerate(ours) if item[1] not in NEWER and (i == 0 or ours[i - 1][1] not in NEWER)]
    if len(ours) != len(theirs):
        return False
    name = None
    for left, right in zip(ours, theirs):
        if isinstance(left[1], list) and isinstance(right[1], list):
            if left[0] != right[0] or not same_info(left[1], right[1]):
                return False
        elif left != right and name not in INSIDE + CORRECTED:
            if left[0] != ":" or right[0] != ":":
                return False
            is_time = name == b"idle" or min(int(left[1]), int(right[1])) > 10**11
            if not is_time or abs(int(left[1]) - int(right[1])) > TOLERANCE_MS:
                return False
        name = left[1]
    return True


READS = {
    b"string": [["GET"]],
    b"hash": [["HGETALL"]],
    b"list": [["LRANGE", 0, -1]],
    b"set": [["SMEMBERS"]],
    b"zset": [["ZRANGE", 0, -1, "WITHSCORES"]],
    b"stream": [["XRANGE", "-", "+"], ["XINFO STREAM", "FULL", "COUNT", 0]],
}


def reads_of(kind: bytes, key: bytes) -> list[list]:
    """The commands that read all of a key."""
    commands = [["TYPE", key], ["PEXPIRETIME", key], ["OBJECT", "ENCODING", key]]
    for name, *rest in READS.get(kind, []):
        commands.append([*name.split(), key, *map(str, rest)])
    return commands


def reads_of_times(kind: bytes, key: bytes, ask) -> list[list]:
    """The commands that read when the elements of a key expire. `ask` is that of a Side."""
    if kind not in (b"hash", b"set"):
        return []
    lists, reads, block = ("HKEYS", "HPEXPIRETIME", "FIELDS") if kind == b"hash" else ("SMEMBERS", "SPEXPIRETIME", "MEMBERS")
    names = [name for _, name in ask(0, lists, key)[1]]
    return [[reads, key, block, str(len(names)), *names]]


def same_at_holdfasts(words: list[str], ours, theirs) -> bool:
    """Whether a Holdfast has read the same as the one that it follows. No difference of KNOWN applies."""
    if words[0] == "XINFO":
        return without_local_figures(ours) == without_local_figures(theirs)
    if words[0] in ("KEYS", "SMEMBERS", "HGETALL"):
        return same_lists(words[0], words, ours[1], theirs[1])
    return ours == theirs


def without_local_figures(reply):
    """XINFO's reply without how a stream is kept, and without the times of consumers, which aren't passed on."""
    kind, items = reply
    if not isinstance(items, list):
        return reply
    local = (*INSIDE, b"seen-time", b"active-time")
    return kind, [without_local_figures(item) for i, item in enumerate(items) if i == 0 or items[i - 1][1] not in local]
