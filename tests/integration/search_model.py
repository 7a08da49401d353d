"""Dumb models of indexes, on hashes and on documents: random changes and queries, answered by a look at all keys."""

import fnmatch
import json
import math
import operator
import random
import statistics
import struct

from harness import Client, Server, equal
from text_model import bm25, draw_text, term, text_condition

SCRIPT = "return redis.call(unpack(ARGV))"
WORDS = ["a", "A", "ab", "abc", "b c", "bc", "é", "Éa", "x|y", "p-q", "*", "$w", "}"]
PLACES = [(10.0, 54.0), (10.1, 54.0), (11.0, 55.0), (179.95, 0.0), (-179.95, 0.0), (0.0, 85.0)]
FIELDS = {"t": "TAG INDEXMISSING", "u": "TAG CASESENSITIVE", "n": "NUMERIC INDEXMISSING", "m": "NUMERIC", "g": "GEO"}
FIELDS |= {"w": "TEXT WEIGHT 2", "x": "TEXT NOSTEM", "v": "VECTOR HNSW 6 TYPE FLOAT32 DIM 3 DISTANCE_METRIC L2 INDEXMISSING"}


def kilometres(a, b) -> float:
    (x1, y1), (x2, y2) = map(math.radians, a), map(math.radians, b)
    return 12745.6 * math.asin(math.sqrt(math.sin((y2 - y1) / 2) ** 2 + math.cos(y1) * math.cos(y2) * math.sin((x2 - x1) / 2) ** 2))


def escaped(word: str) -> str:
    return "".join(c if c.isalnum() else "\\" + c for c in word)


def floats(vector) -> bytes:
    return struct.pack(f"<{len(vector)}f", *vector)


def distance(a, b) -> float:
    return sum((x - y) ** 2 for x, y in zip(a, b, strict=True))


def shown(value):
    """As in a reply."""
    if isinstance(value, list):
        return [shown(item) for item in value]
    return None if value is None else (value if isinstance(value, str) else f"{value + 0:.12g}").encode()


def draw(kind: str, field: str) -> list:
    """A field's values."""
    if field == "t":
        return random.choices(WORDS, k=random.randint(1, 3))
    if field == "u":
        return [random.choice("uU") + str(random.randrange(200))]
    count = random.randint(1, 2) if kind == "j" and field != "m" else 1
    if field in "wx":
        return [draw_text() for _ in range(count)]
    if field == "v":
        return [random.choices(range(-3, 4), k=3)]
    if field == "g":
        return random.choices(PLACES, k=count)
    return ["bad"] if random.random() < 0.02 else [random.randint(-8, 8) / 2 for _ in range(count)]


def stored(kind: str, values: list):
    if kind == "h" and isinstance(values[0], list):
        return floats(values[0])
    values = [f"{one[0]},{one[1]}" if isinstance(one, tuple) else one for one in values]
    return ",".join(map(str, values)) if kind == "h" else values if len(values) > 1 else values[0]


def condition(parameters: list) -> tuple:
    """Its text, and a test of a key's fields."""
    word, other = random.choices(WORDS, k=2)
    low, high = (random.choice([-math.inf, math.inf, *range(-4, 5)]) for _ in range(2))
    number, digit, place, radius = random.choice("nm"), random.randrange(10), random.choice(PLACES), random.choice([1, 20, 500, 19000])
    parameters += [name := f"p{len(parameters)}", word, f"v{name}", floats(vector := draw("h", "v")[0])]
    text, field, holds = random.choice(
        [
            (f"@t:{{${name}}}", "t", lambda v: v.lower() == word.lower()),
            (f'@t:{{ {escaped(word)} | "{other}" }}', "t", lambda v: v.lower() in (word.lower(), other.lower())),
            (f"@t:{{{escaped(word)}*}}", "t", lambda v: v.lower().startswith(word.lower())),
            (f"@t:{{*${name}*}}", "t", lambda v: word.lower() in v.lower()),
            ("@t:{w'?a'}", "t", lambda v: v == "Éa"),
            (f"@u:{{*{digit}}}", "u", lambda v: v.endswith(str(digit))),
            (f"@u:{{w'U*{digit}?'}}", "u", lambda v: fnmatch.fnmatchcase(v, f"U*{digit}?")),
            (f"@u:{{u{digit}}}", "u", lambda v: v == f"u{digit}"),
            (f"@{number}:[{low} {high}]", number, lambda v: low <= v <= high),
            (f"@{number}:[({low} ({high}]", number, lambda v: low < v < high),
            (f"@{number}>={low}", number, lambda v: v >= low),
            (f"@{number}<{high}", number, lambda v: v < high),
            (f"@{number}:[{low}]", number, lambda v: v == low),
            (f"@g:[{place[0]} {place[1]} {radius} km]", "g", lambda v: kilometres(v, place) <= radius),
            (f"@v:[VECTOR_RANGE {3 * digit} $v{name}]", "v", lambda v: distance(v, vector) <= 3 * digit),
        ]
    )
    return text, lambda fields: any(map(holds, fields.get(field, ())))


def query(parameters: list, depth: int) -> tuple:
    kind = random.choice(["and", "or", "not"] if depth else ["all", "missing", *["condition"] * 10, *["text"] * 6])
    if kind == "text":
        return text_condition()
    if kind == "condition":
        return condition(parameters)
    if not depth:
        field = random.choice("tnv")
        return ("*", lambda _: True) if kind == "all" else (f"ismissing(@{field})", lambda fields: field not in fields)
    (a, is_a), (b, is_b) = query(parameters, depth - 1), query(parameters, random.randrange(depth))
    return {
        "and": (f"({a} {b})", lambda fields: is_a(fields) and is_b(fields)),
        "or": (f"({a}|{b})", lambda fields: is_a(fields) or is_b(fields)),
        "not": (f"-{a}", lambda fields: not is_a(fields)),
    }[kind]


class Catalog:
    """The indexes are h and j, on the keys h:… and j:…."""

    def __init__(self, names=150):
        self.names = names
        self.keys: dict[str, dict] = {}  # in the order of their creation

    def create(self, c: Client) -> None:
        c(*"FT.CREATE h PREFIX 1 h: SCHEMA".split(), *" ".join(f"{name} {kind}" for name, kind in FIELDS.items()).split())
        c(*"FT.CREATE j ON JSON PREFIX 1 j: SCHEMA".split(), *" ".join(f"$.{name} AS {name} {kind}" for name, kind in FIELDS.items()).split())

    def change(self) -> tuple:
        """Makes one, and returns its request."""
        kind, field, choice = random.choice("hj"), random.choice(list(FIELDS)), random.random()
        key, other = (f"{kind}:{random.randrange(self.names)}" for _ in range(2))
        if key not in self.keys:
            self.keys[key] = {name: draw(kind, name) for name in FIELDS if random.random() < 0.85}
            whole = self.whole(key)
            return ("HSET", key, *(word for pair in whole.items() for word in pair)) if kind == "h" else ("JSON.SET", key, "$", json.dumps(whole))
        if choice < 0.15:
            del self.keys[key]
            return random.choice([("DEL", key), ("PEXPIREAT", key, 1), ("RENAME", key, "elsewhere")])
        if choice < 0.3 and other not in self.keys:
            renames = choice < 0.22
            self.keys[other] = self.keys.pop(key) if renames else dict(self.keys[key])
            return "RENAME" if renames else "COPY", key, other
        if choice < 0.4:
            self.keys[key].pop(field, None)
            return ("HDEL", key, field) if kind == "h" else ("JSON.DEL", key, f"$.{field}")
        self.keys[key][field] = draw(kind, field)
        value = self.whole(key)[field]
        return ("HSET", key, field, value) if kind == "h" else ("JSON.SET", key, f"$.{field}", json.dumps(value))

    def whole(self, key: str) -> dict:
        return {"rest": "x" * 100} | {name: stored(key[0], values) for name, values in self.keys[key].items()}

    def matches(self, kind: str, holds=lambda _: True) -> list[str]:
        return [key for key, fields in self.keys.items() if key[0] == kind and ["bad"] not in fields.values() and holds(fields)]

    def search(self) -> tuple:
        """A request, and its reply."""
        kind, parameters = random.choice("hj"), []
        text, holds = query(parameters, random.choice([0, 0, 1, 2, 3]))
        found = self.matches(kind, holds)
        if random.random() < 0.2:
            count, vector = random.choice([0, 1, 5, 30]), draw(kind, "v")[0]
            text, parameters = f"{text}=>[KNN {count} @v $near AS d]", [*parameters, "near", floats(vector)]
            distances = {key: distance(self.keys[key]["v"][0], vector) for key in found if "v" in self.keys[key]}
            found, ways = sorted(distances, key=distances.get)[:count], [self.page, self.groups]
        else:
            ways = [self.page, self.page, self.ranked, self.groups, self.rows]
        request, reply = random.choice(ways)(kind, text, found)
        return (*request, "PARAMS", len(parameters), *parameters, "DIALECT", 2), reply

    def page(self, kind: str, text: str, found: list) -> tuple:
        order = ("SCORER", "DOCSCORE")
        if field := random.choice([None, *"tunmw"]):
            found = [key for key in self.keys if key in found]

            def value(key: str):
                values = self.keys[key][field]
                return stored(kind, values).lower() if kind == "h" and field in "tuw" else values[0]

            step = random.choice([1, -1])
            order = ("SORTBY", field, "ASC" if step == 1 else "DESC")
            found = sorted((key for key in found if field in self.keys[key]), key=value)[::step] + [key for key in found if field not in self.keys[key]][::step]
        offset, count = random.choice([0, 0, 1, 7]), random.choice([0, 1, 3, 10, 1000])
        reply = [len(found)]
        for key in found[offset : offset + count]:
            reply += [key.encode(), [b"u", self.keys[key]["u"][0].encode()] if "u" in self.keys[key] else []]
        return ("FT.SEARCH", kind, text, *order, "LIMIT", offset, count, "RETURN", 1, "u"), reply

    def ranked(self, kind: str, text: str, found: list) -> tuple:
        (a, in_a), (b, in_b), (c, in_c) = term(), term(), term()
        keys = {key: self.keys[key] for key in self.matches(kind)}
        of_a, of_b, of_c = bm25(keys, in_a, 1), bm25(keys, in_b, 3), bm25(keys, in_c, 1)
        scores = {key: of_a[key] + of_b[key] + of_c[key] for key in found if of_a[key] or of_b[key]}
        page = [word.encode() for key in sorted(scores, key=lambda key: -scores[key])[:10] for word in (key, f"{scores[key]:.17g}")]
        return ("FT.SEARCH", kind, f"--{text} ({a} | {b}=>{{$weight: 3}}) ~{c}", "NOCONTENT", "WITHSCORES"), [len(scores), *page]

    def groups(self, kind: str, text: str, found: list) -> tuple:
        groups: dict = {}
        for fields in (self.keys[key] for key in found if "n" in self.keys[key]):
            groups.setdefault(math.floor(fields["m"][0] / 3) if "m" in fields else None, []).append(fields["n"][0] / 10)
        reducers = {
            "COUNT 0": len, "SUM 1 z": math.fsum, "AVG 1 z": statistics.fmean, "MIN 1 z": min, "MAX 1 z": max, "QUANTILE 2 z 0.5": statistics.median_low,
            "STDDEV 1 z": lambda zs: statistics.stdev(zs) if len(zs) > 1 else 0, "COUNT_DISTINCT 1 z": lambda zs: len(set(zs)),
            "TOLIST 1 z": lambda zs: sorted(set(zs)), "FIRST_VALUE 1 z": lambda zs: zs[0], "FIRST_VALUE 4 z BY z DESC": max,
        }  # fmt: skip
        steps = "FILTER exists(@n) APPLY floor(@m/3) AS y APPLY @n/10 AS z GROUPBY 1 @y".split()
        rows = [["y", y] for y in sorted(groups, key=lambda y: (y is None, y))]
        for name, reduce in reducers.items():
            steps += ["REDUCE", *name.split(), "AS", name]
            rows = [[*row, name, reduce(groups[row[1]])] for row in rows]
        return ("FT.AGGREGATE", kind, text, *steps), [len(rows), *shown(rows)]

    def rows(self, kind: str, text: str, found: list) -> tuple:
        rows = [["__key", key, "rest", "x" * 100, "m", self.keys[key]["m"][0]] for key in found if self.keys[key].get("m", [9])[0] < 3]
        steps = f"LOAD 4 __key {'rest' if kind == 'h' else '$.rest'} AS rest FILTER @m<3 SORTBY 2 @m DESC LIMIT 2 12".split()
        return ("FT.AGGREGATE", kind, text, *steps), [len(rows), *shown(sorted(rows, key=lambda row: -row[-1])[2:14])]

    def fill(self, c: Client, changes=300) -> "Catalog":
        for _ in range(changes):
            c(*self.change())
        return self

    def check(self, c: Client, searches=30) -> None:
        for _ in range(searches):
            request, reply = self.search()
            equal(c(*request), reply, str(request))

    def check_keys(self, c: Client) -> None:
        """Without their order, for a copy that has created them anew."""
        for kind in "hj":
            equal(sorted(c("FT.SEARCH", kind, "*", "NOCONTENT", "LIMIT", 0, 1000)[1:]), sorted(key.encode() for key in self.matches(kind)))
            tags = {tag.lower().encode() for key in self.matches(kind) for tag in self.keys[key].get("t", ())}
            equal(c("FT.TAGVALS", kind, "t"), sorted(tags))
            equal(info(c, kind)["num_docs"], len(self.matches(kind)))

    def run(self, c: Client, rounds: int) -> None:
        for _ in range(rounds):
            self.fill(c, 5).check(c, 5)
        self.check_keys(c)


class Embeddings:
    """Vectors in a few groups that share a large offset, on the keys e:…. Each metric has an index of its name."""

    DIMENSIONS = 256
    METRICS = {
        "L2": distance,
        "IP": lambda a, b: 1 - sum(map(operator.mul, a, b)),
        "COSINE": lambda a, b: 1 - sum(map(operator.mul, a, b)) / math.hypot(*a) / math.hypot(*b),
    }

    def __init__(self, offset: float = 3, seed: int = 1):
        self.random = random.Random(seed)
        self.groups = [[self.random.gauss(0, 1) for _ in range(self.DIMENSIONS)] for _ in range(10)]
        self.move(offset)
        self.keys: dict[bytes, list[float]] = {}

    def move(self, offset: float) -> None:
        """For the vectors that are drawn from now on."""
        self.offset = [self.random.gauss(0, offset) for _ in range(self.DIMENSIONS)]

    def draw(self) -> list[float]:
        return [a + b + self.random.gauss(0, 2) for a, b in zip(self.offset, self.random.choice(self.groups), strict=True)]

    def create(self, c: Client) -> None:
        for metric in self.METRICS:
            c(*f"FT.CREATE {metric} PREFIX 1 e: SCHEMA n TAG v VECTOR HNSW 6 TYPE FLOAT32 DIM {self.DIMENSIONS} DISTANCE_METRIC {metric}".split())

    def change(self, c: Client, count: int, names: int = 600) -> None:
        requests = []
        for key in (b"e:%d" % self.random.randrange(names) for _ in range(count)):
            if self.random.random() < 0.05:
                self.keys.pop(key, None)
                requests.append(("DEL", key))
            else:
                self.keys[key] = self.draw()
                requests.append(("HSET", key, "v", floats(self.keys[key])))
        assert all(isinstance(reply, int) for reply in c.pipeline(requests))

    def are_centred(self, c: Client) -> bool:
        return all(info(c, metric).get("centred") == [b"v"] for metric in self.METRICS)

    def check(self, c: Client, searches: int = 4) -> None:
        """A range is whole. Of the ten nearest, few may be missed."""
        for metric, measure in self.METRICS.items():
            missed = 0
            for vector in (self.draw() for _ in range(searches)):
                distances = {key: measure(vector, other) for key, other in self.keys.items()}
                keys = sorted(distances, key=distances.get)
                # The widest gap, so that rounding decides nothing.
                count = max(range(3, 20), key=lambda at: distances[keys[at]] - distances[keys[at - 1]])
                radius = (distances[keys[count]] + distances[keys[count - 1]]) / 2
                options = ("NOCONTENT", "LIMIT", 0, 20, "PARAMS", 2, "v", floats(vector), "DIALECT", 2)
                if radius >= 0:  # that of a product may not be
                    equal(set(c("FT.SEARCH", metric, f"@v:[VECTOR_RANGE {radius} $v]", *options)[1:]), set(keys[:count]), metric)
                missed += len(set(keys[:10]) - set(c("FT.SEARCH", metric, "*=>[KNN 10 @v $v]", *options)[1:]))
            assert missed <= searches, (metric, missed)


def calls(c: Client, command: str) -> int:
    """How many have ended at this node."""
    return int(c.info("commandstats").get(f"cmdstat_{command}", "calls=0").split(",")[0].removeprefix("calls="))


def info(c: Client, index: str) -> dict:
    reply = c("FT.INFO", index)
    return dict(zip(reply[::2], reply[1::2], strict=True))


def indexed(c: Client) -> Catalog:
    """Some keys are older than the indexes."""
    catalog = Catalog().fill(c, 150)
    catalog.create(c)
    return catalog.fill(c, 150)


def shop(**options) -> tuple[Server, Client]:
    server = Server(**({"partitions": 4, "cores": 2} | options))
    c = server.client()
    c(*"FT.CREATE i PREFIX 1 k: SCHEMA t TAG price AS n NUMERIC SORTABLE g GEO".split())
    for key, tag, price in (("k:1", "Tea, green", 3), ("k:2", "cup", 1), ("k:3", "tea", 2)):
        c("HSET", key, "t", tag, "price", price)
    return server, c


def found(c: Client, query: str, *options, index="i") -> str:
    return "".join(key.decode()[-1] for key in c("FT.SEARCH", index, query, "NOCONTENT", *options)[1:])
