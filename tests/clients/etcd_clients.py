#!/usr/bin/env python3
"""Real clients of etcd, and the requests of programs that Debian doesn't have, at the followers of a cluster.

That of Node.js needs what tests/clients/run has installed (`make test-full`). Those in Go are long, because the
first compilation of etcd's client takes a minute."""

import base64
import contextlib
import functools
import http.client
import json
import os
import signal
import subprocess
import sys
import threading
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "integration"))

from etcd_json import etcd_cluster, etcd_of, etcd_server  # noqa: E402
from harness import ROOT, Server, equal, long, main, temp_dir, test, wait_for  # noqa: E402
from nodes import leader_of, node_id, others  # noqa: E402
from npm import install_node_modules  # noqa: E402

DEBIANS_PYTHON = "/usr/bin/python3"  # which need not be the first in $PATH
DEBIANS_GO = Path("/usr/share/gocode")
# Without what would send a client elsewhere.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("ETCD") and not name.lower().endswith("_proxy")}


def three(**options) -> list[Server]:
    """Two followers, and the leader. They are patient with a busy machine, which makes their start and end
    slow: so a test does much with one cluster."""
    nodes = etcd_cluster(3, partitions=1, cores=1, cluster_election_timeout=600, cluster_retry_timeout=30000, **options)
    leader = leader_of(nodes)
    return [*others(nodes, leader), leader]


def address(node: Server) -> str:
    return f"127.0.0.1:{node.options['etcd_port']}"


class Program(contextlib.AbstractContextManager):
    """Runs while the test goes on."""

    def __init__(self, *command):
        self.command, self.lines = list(map(str, command)), []
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        self.process = subprocess.Popen(self.command, env=ENVIRONMENT, text=True, errors="replace", **pipes)
        self.reader = threading.Thread(target=lambda: self.lines.extend(line.rstrip("\n") for line in self.process.stdout), daemon=True)
        self.reader.start()

    def __exit__(self, kind, *_):
        self.process.kill()
        self.process.wait()
        self.reader.join()
        if kind is not None:
            print(f"--- {' '.join(self.command)}", *self.lines[-60:], sep="\n")

    def wait(self, what: str, condition) -> None:
        wait_for(what, lambda: condition() or not self.reader.is_alive(), 45)
        assert condition(), f"it ended without: {what}"

    def says(self, count: int) -> list[str]:
        self.wait(f"{count} lines", lambda: len(self.lines) >= count)
        return list(self.lines)

    def ends(self) -> None:
        self.wait("its end", lambda: not self.reader.is_alive())
        equal(self.process.wait(), 0, "exit code")

    def interrupt(self) -> None:
        self.process.send_signal(signal.SIGINT)
        self.ends()

    def passes(self) -> None:
        self.ends()
        counts = [int(line.split()[0]) for line in self.lines if line.endswith(" checks")]
        assert counts and counts[0] > 5, "nothing was checked"


def passes(*commands: list) -> None:
    """Programs beside this one, which are given the nodes of a new cluster, one after the other."""
    nodes = three()
    for command in commands:
        with Program(*command, *map(address, nodes)) as program:
            program.passes()


# --- etcdctl ------------------------------------------------------------------------------------


class Etcdctl:
    """Words are separated by blanks."""

    def __init__(self, endpoint: str, *flags):
        self.endpoint, self.flags = endpoint, flags
        self.command = ["etcdctl", f"--endpoints={endpoint}", "--dial-timeout=60s", "--command-timeout=60s", *flags]

    def but(self, *flags) -> "Etcdctl":
        return Etcdctl(self.endpoint, *self.flags, *flags)

    def run(self, words: str, text="") -> subprocess.CompletedProcess:
        return subprocess.run([*self.command, *words.split()], input=text, env=ENVIRONMENT, capture_output=True, text=True, timeout=120, check=False)

    def __call__(self, words: str, text="") -> list[str]:
        """The lines that aren't empty."""
        done = self.run(words, text)
        equal(done.returncode, 0, f"exit code of {words}, which wrote {done.stdout + done.stderr!r}")
        return [line for line in done.stdout.splitlines() if line]

    def json(self, words: str):
        return json.loads(self(f"{words} -w json")[0])

    def refused(self, words: str, why: str) -> None:
        done = self.run(words)
        assert done.returncode != 0 and why in done.stderr, f"{words} isn't refused with {why!r}: {done}"

    def starts(self, words: str) -> Program:
        return Program(*self.command, *words.split())


def etcdctl_of(nodes: list[Server]) -> list[Etcdctl]:
    return [Etcdctl(address(node)) for node in nodes[:2]]


def puts_gets_and_watches(nodes: list[Server]) -> None:
    a, b = etcdctl_of(nodes)
    equal(a.json("put fruit/pear green")["header"]["revision"], 2)
    with b.starts("watch fruit/ --prefix --prev-kv --rev 3") as watch:
        equal(a("put fruit/apple red"), ["OK"])
        equal(watch.says(3), ["PUT", "fruit/apple", "red"])
        equal(a("put fruit/pear yellow --prev-kv"), ["OK", "fruit/pear", "green"])
        equal(b("get fruit/ --prefix"), ["fruit/apple", "red", "fruit/pear", "yellow"])
        equal(b("get fruit/ --prefix --keys-only --sort-by MODIFY --order DESCEND --limit 1"), ["fruit/pear"])
        equal(b("get fruit/b --from-key --rev 2"), ["fruit/pear", "green"])

        txn = 'value("fruit/apple") = "red"\nmod("fruit/pear") > "2"\n\ndel fruit/apple\nput other 1\nget other\n\nget fruit/pear\n\n'
        equal(a("txn", txn), ["SUCCESS", "1", "OK", "other", "1"])
        equal(b("txn", txn), ["FAILURE", "fruit/pear", "yellow"])
        equal(watch.says(13)[3:], ["PUT", "fruit/pear", "green", "fruit/pear", "yellow", "DELETE", "fruit/apple", "red", "fruit/apple", ""])

    equal(b("compaction 4 --physical"), ["compacted revision 4"])
    b.refused("get fruit/pear --rev 3", "required revision has been compacted")
    b.refused("watch fruit/pear --rev 3", "required revision has been compacted")
    a.refused("get fruit/pear --rev 6", "required revision is a future revision")
    equal(a("del a z"), ["2"])


def leases(nodes: list[Server]) -> None:
    a, b = etcdctl_of(nodes)
    lease = a("lease grant 600")[0].split()[1]
    a(f"put held yes --lease {lease}")
    about = b.json(f"lease timetolive {lease} --keys")
    equal((about["granted-ttl"], 0 < about["ttl"] <= 600, about["keys"]), (600, True, [encoded("held")]))
    equal(b("lease list"), ["found 1 leases", lease])
    with b.starts(f"lease keep-alive {lease}") as keeper:
        equal(keeper.says(1), [f"lease {lease} keepalived with TTL(600)"])
    equal(b(f"lease revoke {lease}"), [f"lease {lease} revoked"])
    equal(a("get held"), [])
    equal(a(f"lease timetolive {lease}"), [f"lease {lease} already expired"])
    a.refused(f"put held no --lease {lease}", "requested lease not found")


def locks_and_elections(nodes: list[Server]) -> None:
    a, b = etcdctl_of(nodes)
    etcd = etcd_of(nodes[0])
    with a.starts("lock door --ttl 600") as first:
        key = first.says(1)[0]
        equal(etcd.keys("door/"), [key])
        with b.starts("lock door --ttl 600 echo inside") as second:
            wait_for("the second one waits", lambda: len(etcd.keys("door/")) == 2)
            equal((b("get door/ --prefix --keys-only --sort-by CREATE --limit 1"), second.lines), ([key], []))
            first.interrupt()
            second.ends()
            equal(second.lines, ["inside"])
    equal(etcd.keys("door/"), [])

    with a.starts("elect chair ann") as ann:
        equal(ann.says(2)[1], "ann")
        with b.starts("elect chair --listen") as listener, b.starts("elect chair bob") as bob:
            equal(listener.says(2), ann.lines)
            wait_for("bob stands", lambda: len(etcd.keys("chair/")) == 2)
            equal(bob.lines, [])
            ann.interrupt()
            equal(bob.says(2)[1], "bob")
            equal(listener.says(4)[2:], bob.lines)
            bob.interrupt()
    equal(etcd.keys("chair/"), [])


def members(nodes: list[Server]) -> None:
    a, b = etcdctl_of(nodes)
    ids = {f"http://{address(node)}": int(node_id(node), 16) for node in nodes}
    equal({member["clientURLs"][0]: member["ID"] for member in a.json("member list")["members"]}, ids)
    equal([line.split(", ")[1] for line in b("member list")], ["started"] * 3)
    revision = a.json("put some thing")["header"]["revision"]
    for node in nodes:
        etcd_of(node).get("some")  # so that it has applied that

    everyone = Etcdctl(",".join(map(address, nodes)))
    headers = [one["Status"]["header"] for one in everyone.json("endpoint status")]
    equal([(one["member_id"], one["revision"]) for one in headers], [(own, revision) for own in ids.values()])
    equal(len({one["cluster_id"] for one in headers}), 1)

    def shows_the_leader() -> bool:
        return [line.split(", ")[4] == "true" for line in everyone("endpoint status")] == [node is leader_of(nodes) for node in nodes]

    wait_for("the leader is shown, and no other", shows_the_leader)
    equal({one["endpoint"]: one["health"] for one in a.json("endpoint health --cluster")}, dict.fromkeys(ids, True))
    hashes = [one["HashKV"]["hash"] for one in everyone.json(f"endpoint hashkv --rev {revision}")]
    equal(hashes, hashes[:1] * 3)
    equal(b("alarm list"), [])
    a.refused(f"member remove {node_id(nodes[1])}", "CLUSTER REMOVENODE")


@test
def etcdctl_at_followers():
    nodes = three()
    for part in (puts_gets_and_watches, leases, locks_and_elections, members):
        part(nodes)


@test
def etcdctl_asks_a_member_by_its_url():
    """That of etcd 3.4 sends the whole URL as :authority then, which HTTP/2 doesn't allow."""
    node = etcd_server()
    url = f"http://{address(node)}"
    for statuses in (Etcdctl(url).json("endpoint status"), Etcdctl(address(node)).json("endpoint status --cluster")):
        equal([(one["Endpoint"], one["Status"]["leader"]) for one in statuses], [(url, int(node_id(node), 16))])
    assert Etcdctl(url)("defrag")[0].startswith(f"Finished defragmenting etcd member[{url}]")


@test
def etcdctl_with_tls_and_a_user():
    folder = temp_dir()
    subprocess.run([ROOT / "utils/gen-test-certs", folder], check=True)
    files = {"tls_cert_file": folder / "node.crt", "tls_key_file": folder / "node.key", "tls_ca_cert_file": folder / "ca.crt"}
    nodes = three(etcd_tls="yes", **files)
    flags = f"--cacert={folder}/ca.crt", f"--cert={folder}/client.crt", f"--key={folder}/client.key"
    a, b = (Etcdctl(f"https://{address(node)}", *flags) for node in nodes[:2])
    equal(sorted(member["clientURLs"][0] for member in a.json("member list")["members"]), sorted(f"https://{address(node)}" for node in nodes))

    for words in (
        "user add root:high",
        "user grant-role root root",
        "role add app",
        "role grant-permission app readwrite app/ --prefix",
        "role grant-permission app read motto",
        "user add ann:low",
        "user grant-role ann app",
        "put motto hold",
        "auth enable",
    ):
        a(words)
    wait_for("the other node wants a user", lambda: "user name is empty" in b.run("get motto").stderr)
    b.but("--user=ann:wrong").refused("get motto", "authentication failed")
    ann, root = b.but("--user=ann:low"), a.but("--user=root:high")
    with ann.starts("watch app/ --prefix --rev 1") as watch:
        equal(ann("put app/x 1"), ["OK"])
        equal(watch.says(3), ["PUT", "app/x", "1"])
    equal(ann("get motto"), ["motto", "hold"])
    equal(ann("lock app/door --ttl 600 echo inside"), ["inside"])
    for words in ("put motto drop", "get a z", "user add eve:none"):
        ann.refused(words, "permission denied")
    equal(root("get a z"), ["app/x", "1", "motto", "hold"])
    equal(root("user get ann"), ["User: ann", "Roles: app"])
    root("auth disable")
    equal(a("del motto"), ["1"])


# --- Libraries ----------------------------------------------------------------------------------


@test
def etcd3_of_npm_and_of_python_and_patroni():
    install_node_modules()
    passes(["node", HERE / "etcd-node.js"], [DEBIANS_PYTHON, HERE / "etcd_python.py"], [DEBIANS_PYTHON, HERE / "etcd_patroni.py"])


@functools.cache
def clientv3() -> Path:
    """Compiled with Debian's sources alone."""
    folder = ROOT / "build/clients"
    folder.mkdir(parents=True, exist_ok=True)
    source = (HERE / "etcd_clientv3.go").read_text()
    if not (DEBIANS_GO / "src/go.etcd.io/etcd/clientv3").is_dir():  # it has moved in etcd 3.5, that of Debian 13
        source = source.replace('"go.etcd.io/etcd/clientv3', '"go.etcd.io/etcd/client/v3')
    (folder / "etcd_clientv3.go").write_text(source)
    environment = {**ENVIRONMENT, "GO111MODULE": "off", "GOPATH": str(DEBIANS_GO), "GOFLAGS": "", "CGO_ENABLED": "0"}
    done = subprocess.run(["go", "build", "etcd_clientv3.go"], cwd=folder, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return folder / "etcd_clientv3"


@long
@test(600)
def clientv3_has_sessions_mutex_election_and_stm():
    passes([clientv3(), "recipes"])


@long
@test(600)
def clientv3_goes_on_when_the_leader_is_killed():
    command = [clientv3(), "failover"]
    nodes = three()
    with Program(*command, *map(address, nodes)) as program:
        program.wait("it is under way", lambda: "KILL LEADER" in program.lines)
        leader_of(nodes).kill()
        print(file=program.process.stdin, flush=True)
        program.passes()


@long
@test(600)
def clientv3_has_large_values_and_many_streams_on_one_connection():
    passes([clientv3(), "much"])


# --- Programs that Debian doesn't have ----------------------------------------------------------


@long
@test(600)
def the_requests_of_coredns():
    passes([clientv3(), "coredns"])


@long
@test(600)
def the_requests_of_vitess():
    passes([clientv3(), "vitess"])


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class Apisix:
    """As apisix/core/etcd.lua asks by lua-resty-etcd: no Content-Type, both spellings of names, numbers with
    and without quotes. Answers stay as they come, since it goes by which fields are missing."""

    def __init__(self, node: Server):
        self.port, self.headers = node.options["etcd_port"], {}

    def open(self, path: str, request: dict | None) -> http.client.HTTPResponse:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        connection.request("GET" if request is None else "POST", path, request and json.dumps(request), self.headers)
        return connection.getresponse()

    def __call__(self, path: str, **request) -> dict:
        with self.open(f"/v3/{path}", request) as answer:
            return json.load(answer)

    @staticmethod
    def folder(name: str) -> dict:
        return {"key": encoded(name + "/"), "range_end": encoded(name + "0")}

    def watchdir(self, start: int) -> http.client.HTTPResponse:
        answer = self.open("/v3/watch", {"create_request": {**self.folder("/apisix"), "start_revision": start}})
        equal((answer.status, answer.chunked, json.loads(answer.readline())["result"]["created"]), (200, True, True))
        return answer


@test
def the_requests_of_apisix():
    nodes = three()
    admin, worker = Apisix(nodes[0]), Apisix(nodes[1])
    route, server = encoded("/apisix/routes/1"), encoded("/apisix/data_plane/server_info/1")

    # apisix init_etcd
    with admin.open("/version", None) as answer:
        assert tuple(map(int, json.load(answer)["etcdcluster"].split("."))) >= (3, 4, 0)
    assert "error" not in json.dumps(admin("kv/put", value=encoded("init_dir"), key=encoded("/apisix/routes/")))
    loaded = worker("kv/range", **worker.folder("/apisix/routes"))
    equal([one["value"] for one in loaded["kvs"]], [encoded("init_dir")])
    assert "kvs" not in worker("kv/range", **worker.folder("/apisix/upstreams"))
    start = int(loaded["header"]["revision"]) + 1

    with worker.watchdir(start) as watch:
        # The Admin API: PUT twice, PATCH twice of the same version, DELETE twice.
        puts = [admin("kv/put", key=route, value=encoded(text), prev_kv=True) for text in ("one", "two")]
        equal([put.get("prev_kv", {}).get("value") for put in puts], [None, encoded("one")])
        compare = [{"key": route, "target": "MOD", "result": "EQUAL", "mod_revision": start + 1}]
        success = [{"requestPut": {"key": route, "value": encoded("three")}}]
        equal([admin("kv/txn", compare=compare, success=success).get("succeeded") for _ in range(2)], [True, None])
        equal([admin("kv/deleterange", key=route).get("deleted") for _ in range(2)], ["1", None])
        # What a worker tells of itself has a lease.
        lease = worker("lease/grant", TTL=600, ID=0)["ID"]
        worker("kv/put", key=server, value=encoded("up"), prev_kv=True, lease=lease)
        equal(worker("lease/keepalive", ID=lease)["result"]["TTL"], "600")
        worker("kv/lease/revoke", ID=lease)

        events = []
        while len(events) < 6:
            result = json.loads(watch.readline())["result"]
            events += result["events"]
            assert int(result["header"]["revision"]) >= int(events[-1]["kv"]["mod_revision"]), result
    equal([event["kv"]["mod_revision"] for event in events], [str(start + i) for i in range(6)])
    expected = [(None, route, encoded(text)) for text in ("one", "two", "three")]
    expected += [("DELETE", route, None), (None, server, encoded("up")), ("DELETE", server, None)]
    equal([(event.get("type"), event["kv"]["key"], event["kv"].get("value")) for event in events], expected)

    # A worker that was away for too long is told so, and loads everything again.
    worker("kv/compaction", revision=start + 3)
    with worker.watchdir(start) as watch:
        result = json.loads(watch.readline())["result"]
        equal((result["canceled"], result["compact_revision"]), (True, str(start + 3)))

    # With a user. It knows two errors by their texts.
    for name in ("root", "apisix"):
        admin("auth/user/add", name=name, password="secret")
        admin("auth/role/add", name=name)
        admin("auth/user/grant", user=name, role=name)
    admin("auth/role/grant", name="apisix", perm={"permType": "READWRITE", **admin.folder("/apisix")})
    with admin.open("/v3/auth/enable", {}) as answer:
        equal(answer.status, 200)
    equal(admin("kv/range", key=route)["error"], "etcdserver: user name is empty")
    admin.headers["Authorization"] = admin("auth/authenticate", name="apisix", password="secret")["token"]
    equal(admin("kv/range", **admin.folder("/apisix"))["count"], "1")
    equal(admin("kv/range", **admin.folder("/other"))["error"], "etcdserver: permission denied")


main()
