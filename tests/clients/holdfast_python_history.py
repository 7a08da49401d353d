"""Histories by the Python client of utils/clients: python3 holdfast_python_history.py <port>. See
common.js for the agreement with tests/clients/run; following.py has what needs a cluster."""

import socketserver
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from common import DEADLINE_S, equal, fails, finish, flush_all, holds, options, port, refusals, restart

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "utils/clients/python"))

import redis  # noqa: E402
from holdfast import Cache, Changed, Client, Entry, Gone, History, NotDone  # noqa: E402

HOUR = 3_600_000
ADDRESS = f"127.0.0.1:{port}"
client = Client(ADDRESS, timeout_s=DEADLINE_S, **options)


def kept(prefix: str) -> History:
    history = History(prefix, page_size=2, client=client)
    history.keep(HOUR, most_bytes=1 << 20)
    return history


def told(update) -> tuple:
    return update.reset, {entry.key: entry.value for entry in update.entries}


def pages() -> None:
    history = kept("list:")
    names = [b"list:a", b"list:a\0", b"list:b", b"list:\xfe", b"list:\xff"]
    equal([page.entries for page in history.pages()], [[]])
    client("MSET", *(word for name in names for word in (name, 1)))
    seen = []
    for page in history.pages():
        seen += [entry.key for entry in page.entries]
        client.transaction(("DEL", names[-1]), ("SET", "list:c", 1))
    equal(seen, names)
    equal(history.page(5, revision=page.revision)[::2], (page.revision, None))
    equal([entry.key for entry in history.page(9, start="list:b", end="list:d").entries], [b"list:b", b"list:c"])
    client.plain("HISTORY", "TRIM", "list:", history.revision())
    fails(Gone, "begins at", history.page, 1, revision=page.revision)
    fails(ValueError, "at least one", history.page, 0)


def changes() -> None:
    history = kept("{c}:")
    client("MSET", "{c}:a", 1, "{c}:b", 1, "{c}:c", 1)
    client("DEL", "{c}:a")
    client("SET", "{c}:b", 2, "PX", 1)
    equal(next(history.follow(3)).entries, [Entry(b"{c}:b", None, 4, 0, 0, expired=True)])
    updates = list(history.changes(previous=True))
    equal([(update.revision, len(update.entries)) for update in updates], [(1, 3), (2, 1), (3, 1), (4, 1)])
    equal(updates[1].entries, [Entry(b"{c}:a", None, 2, 0, 0, False, Entry(b"{c}:a", b"1", 1, 1, 1))])
    begun = history.changes()
    next(begun)
    client.plain("HISTORY", "TRIM", "{c}:", 3)
    fails(Gone, "begins at 3", list, begun)
    fails(Gone, "begins at 3", list, history.changes(0))
    equal([update.revision for update in history.changes()], [4])
    equal([told(update) for update in history.follow(1, wait_s=0.01)], [(True, {b"{c}:c": b"1"})])
    equal(list(history.follow(4, wait_s=0.01)), [])


def following() -> None:
    kept("config:")
    client("MSET", "config:db:a", 1, "config:db:b", 1, "config:db:c", 1, "config:other", 1)
    # Each of its calls gives up long before the server is back.
    impatient = Client(ADDRESS, timeout_s=0.001, **options)
    updates = History("config:db:", page_size=2, client=impatient).follow()
    copy = {b"old": 1}
    next(updates).apply(copy)
    equal(copy, {b"config:db:a": b"1", b"config:db:b": b"1", b"config:db:c": b"1"})
    client("SET", "config:other", 2)
    client.transaction(("SET", "config:db:a", 2), ("DEL", "config:db:b"))
    next(updates).apply(copy)
    equal(copy, {b"config:db:a": b"2", b"config:db:c": b"1"})
    waited = []
    waiting = threading.Thread(target=lambda: waited.append(told(next(updates))), daemon=True)
    waiting.start()
    restart()
    client("SET", "config:db:a", 3)
    waiting.join(DEADLINE_S)
    equal(waited, [(False, {b"config:db:a": b"3"})])
    flush_all()
    equal(told(next(updates)), (True, {}))
    client.plain("HISTORY", "DROP", "config:")
    fails(redis.ResponseError, "history is not kept", next, updates)


def cache() -> None:
    history = kept("price:")
    for reader, as_read in ((client, str.encode), (Client(ADDRESS, decode_responses=True, **options), str)):
        client("DEL", "price:a", "price:b")
        copy = Cache(History("price:", page_size=2, client=reader))
        equal(copy.get("price:a"), None)
        for number in range(7):
            client("MSET", "price:a", number, "price:b", number)
        equal(copy.get("price:a", max_age_s=3600), None)
        equal(copy.get_many(["price:a", b"price:b"]), [as_read("6")] * 2)
        client("DEL", "price:b")
        client.plain("HISTORY", "TRIM", "price:", history.revision())
        equal(copy.get_many(["price:a", "price:b"]), [as_read("6"), None])
    fails(ValueError, "only keys that begin", copy.get, "other")

    def is_fresh(_) -> bool:
        written = client("INCR", "price:n")
        return int(copy.get("price:n")) >= written

    with ThreadPoolExecutor(4) as pool:
        holds(all(pool.map(is_fresh, range(100))), "no thread reads an old value")


def tagged_part() -> None:
    """REVISION of it is above every cursor."""
    kept("user:")
    part = History("user:{42}:", client=client)
    copy = Cache(part)
    for name in (b"ann", b"bob"):
        client("SET", "user:{42}:name", name)
        equal([copy.get("user:{42}:name") for _ in range(2)], [name] * 2)
    equal([update.entries[0].value for update in part.changes()], [b"ann", b"bob"])


def another_kind() -> None:
    kept("app:")
    client("SET", "app:{a}:k", 1)
    part = History("app:{a}:", client=client)
    copy, cursor = Cache(part), part.revision()
    equal(copy.get("app:{a}:k"), b"1")
    client.plain("HISTORY", "DROP", "app:")
    kept("app:{a}:")
    client("SET", "app:{a}:k", 2)
    equal(copy.get("app:{a}:k"), b"2")
    fails(Gone, "begins at", list, part.changes(cursor))
    equal(told(next(part.follow(cursor))), (True, {b"app:{a}:k": b"2"}))


def without_past() -> None:
    history = History("order:", page_size=2, client=client)
    history.keep(0)
    names = [b"order:%d" % i for i in range(7)]
    client("MSET", *(word for name in names for word in (name, 1)))
    equal([entry.key for page in history.pages() for entry in page.entries], names)
    fails(redis.ResponseError, "only the order of names", list, history.pages(revision=history.revision()))
    fails(redis.ResponseError, "only the order of names", Cache(history).get, "order:0")


def guards() -> None:
    client("SET", "a", 1)
    read = {"a": client.plain("GETREV", "a")[1], "missing": 0}
    # The repetition is answered as the first one was, though that has changed the key.
    equal([client.transaction(("INCR", "a"), if_revisions=read, once="id") for _ in range(2)], [[2], [2]])
    fails(Changed, "CHANGED a", client.transaction, ("SET", "b", 1), if_revisions=read)
    equal(client.plain("EXISTS", "b"), 0)


class CutOff(socketserver.StreamRequestHandler):
    """A node that has lost the others."""

    def handle(self) -> None:
        for line in self.rfile:
            if line.startswith(b"*"):
                self.wfile.write(b"-TRYAGAIN ask another one\r\n")


def cut_off() -> None:
    if options:
        return
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), CutOff) as mock:
        mock.daemon_threads = True
        threading.Thread(target=mock.serve_forever, args=(0.01,), daemon=True).start()
        address = f"127.0.0.1:{mock.server_address[1]}"
        alone = History("price:", client=Client(address, timeout_s=0.05))
        fails(NotDone, "TRYAGAIN", next, alone.follow())
        fails(NotDone, "TRYAGAIN", Cache(alone).get, "price:a")
        for _ in range(8):  # a client begins at any node
            holds(next(History("price:", client=Client([address, ADDRESS])).follow()).reset, "the other node answers")
        mock.shutdown()


pages()
changes()
following()
cache()
tagged_part()
another_kind()
without_past()
guards()
cut_off()
refusals()
finish()
