"""Clusters with more nodes than copies of a partition."""

from harness import Server, equal, wait_for
from nodes import members, node, node_id, raft
from resp import Push


def places(server: Server) -> list[dict]:
    """CLUSTER PARTITIONS, with sets of ids."""
    with server.client(resp=3) as c:
        rows = [{name.decode(): value for name, value in row.items()} for row in c("CLUSTER", "PARTITIONS")]
    for row in rows:
        row["leader"] = row["leader"] and row["leader"].decode()
        for name in ("voters", "learners", "planned", "standbys"):
            row[name] = {each.decode() for each in row.get(name, ())}
    return rows


def copies(server: Server) -> set[int]:
    """The partitions that the node has."""
    with server.client() as c:
        lines = c.info("raft")
        return {p for p in range(int(c.config("partitions"))) if "role=none" not in lines[f"partition_{p}"]}


def rests(nodes: list[Server], factor: int, counts: list[int] | None = None, leaders=True) -> bool:
    """Whether nothing moves, and each node has just what it should, as all see it. Without `leaders` these may be changing."""
    ids = [node_id(each) for each in nodes]
    rows = places(nodes[0])
    if not all(row["voters"] == row["planned"] <= set(ids) and len(row["voters"]) == factor and not row["learners"] for row in rows):
        return False
    if leaders and not all(row["leader"] for row in rows):
        return False
    held = [{row["id"] for row in rows if each in row["voters"]} for each in ids]
    if counts is not None and sorted(map(len, held)) != sorted(counts):
        return False
    told = [(row["voters"], leaders and row["leader"]) for row in rows]
    return all(copies(each) == own and [(row["voters"], leaders and row["leader"]) for row in places(each)] == told for each, own in zip(nodes, held))


def shares(size: int, factor: int, partitions: int) -> list[int]:
    each, more = divmod(factor * partitions, size)
    return [each + 1] * more + [each] * (size - more)


def placed(size=4, factor=2, partitions=4, own=lambda _: {}, even=True, **options) -> list[Server]:
    """`own` makes the options of the node with this number."""
    options |= {"replication_factor": factor, "partitions": partitions}
    options.setdefault("cores", 1)
    nodes = [node(**options, **own(0))]
    nodes += [node(nodes[0], **options, **own(i)) for i in range(1, size)]
    wait_for("all are members", lambda: all(members(each, size) for each in nodes))
    wait_for("each has its share", lambda: rests(nodes, factor, shares(size, factor, partitions) if even else None), 40)
    return nodes


def stay(nodes: list[Server]) -> list[Server]:
    """Nothing moves by itself any more."""
    with nodes[0].client() as c:
        equal(c("CONFIG", "SET", "rebalance", "no"), "OK")
    return nodes


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def plan_value(voters: list[str], leader="0") -> bytes:
    """Leader 0 is any; see src/cluster/placement/plans.h."""
    return b"\1" + varint(len(voters)) + b"".join(varint(int(each, 16)) for each in sorted(voters)) + varint(int(leader, 16))


def plan(server: Server, partition: int, voters: list[str]):
    """Writes a plan, as the meta group's leader would. It stays with `rebalance no`."""
    with server.client() as c:
        return c.ask("CLUSTER", "SETPLACE", 0, f"place/plan/{partition}", plan_value(voters))


def move(nodes: list[Server], partition: int, voters: list[Server]) -> None:
    ids = [node_id(each) for each in voters]

    def has_moved() -> bool:
        row = places(voters[0])[partition]
        if row["planned"] != set(ids):
            plan(voters[0], partition, ids)
        return row["voters"] == row["planned"] == set(ids) and all((partition in copies(each)) == (each in voters) for each in nodes)

    wait_for("it has moved", has_moved)
    wait_for("it has a leader", lambda: all(raft(each, f"partition_{partition}")["leader"] in ids for each in nodes))


def without(nodes: list[Server], partition: int) -> Server:
    """A node that has no copy of it."""
    return next(each for each in nodes if partition not in copies(each))


def hears_no_more(c) -> bool:
    """Whether nothing comes for a while. Only word to forget everything may come."""
    try:
        equal(c.read(0.5), Push([b"invalidate", None]))
    except TimeoutError:
        return True
    return False
