#!/usr/bin/env python3
"""holdfast --import-etcd, from Debian's etcd."""

# also under: asan

import http.client
import http.server
import random
import signal
import subprocess
import threading

from encrypted import certificates, context, flags
from etcd_json import Etcd, etcd_of, etcd_server, prefix, real_etcd, revision
from harness import BINARY, SLOWNESS, clean_environment, equal, main, ports, temp_dir, test, wait_for, working


class Import:
    def __init__(self, source: int, target: int, *more: str, **environment):
        self.log = temp_dir() / "import"
        command = [BINARY, "--import-etcd", f"127.0.0.1:{source}", "--to", f"127.0.0.1:{target}", *more]
        with self.log.open("w") as out:
            self.process = subprocess.Popen(command, stdout=out, stderr=out, env=clean_environment() | environment)

    def __enter__(self) -> "Import":
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def follows(self) -> None:
        wait_for("it follows", lambda: "press Ctrl-C" in self.log.read_text() or self.process.poll() is not None)
        assert self.process.poll() is None, self.log.read_text()

    def ends(self, code: int) -> str:
        equal(self.process.wait(60 * SLOWNESS), code, self.log.read_text())
        return self.log.read_text()

    def switch(self, code=0) -> str:
        self.follows()
        self.process.send_signal(signal.SIGINT)
        return self.ends(code)


def everything(etcd: Etcd, **more) -> tuple[int, list]:
    answer = etcd("kv/range", **prefix(""), **more)
    return revision(answer), answer.get("kvs", [])


def change(etcd: Etcd, leases: list[int]) -> None:
    keys = [f"key/{i}" for i in random.sample(range(700), 3)]
    operations = [{"request_put": {"key": key, "value": "x" * random.choice([0, 10, 5000]), "lease": random.choice(leases)}} for key in keys[:2]]
    etcd("kv/txn", success=[*operations, {"request_delete_range": {"key": keys[2]}}][: random.randint(1, 3)])


@test
def keys_keep_their_revisions_and_leases_while_the_etcd_is_written_to():
    server = etcd_server()
    ours = etcd_of(server)
    with real_etcd() as port:
        theirs = Etcd(port)
        leases = [0, theirs("lease/grant", TTL=300)["ID"], theirs("lease/grant", TTL=400)["ID"]]
        for first in range(0, 700, 100):
            theirs("kv/txn", success=[{"request_put": {"key": f"key/{i}", "value": "v" * 2000}} for i in range(first, first + 100)])
        with working(lambda: change(theirs, leases)), Import(port, ours.port) as running:
            running.follows()
            copied = everything(ours)[0]
            server.restart()
            ours = etcd_of(server)
            wait_for("changes follow", lambda: everything(ours)[0] > copied + 20)
            running.process.kill()
        with Import(port, ours.port) as again:
            assert "--replace" in again.ends(1)
        with Import(port, ours.port, "--replace") as running:
            running.follows()
            middle = revision(theirs("lease/revoke", ID=leases.pop()))
            without_keys = theirs("lease/grant", TTL=500)["ID"]
            for _ in range(20):
                change(theirs, leases)
            text = running.switch()
        assert "2 leases" in text and "Left out" in text and "higher mod_revision" not in text, text
        assert everything(ours) == everything(theirs) and everything(ours, revision=middle) == everything(theirs, revision=middle)
        equal([ours("lease/timetolive", ID=one)["grantedTTL"] for one in (leases[1], without_keys)], [300, 500])
        wait_for("the lease that was revoked ends", lambda: len(ours("lease/leases")["leases"]) == 2)
        equal(ours.error("kv/range", key="a", revision=2), "mvcc: required revision has been compacted")
        equal(ours.put("next"), theirs.put("next"))


@test
def leases_of_an_earlier_import_have_no_end_during_the_next_one():
    ours = etcd_of(etcd_server())
    with real_etcd() as port:
        theirs = Etcd(port)
        lease = theirs("lease/grant", TTL=300)["ID"]
        theirs.put("a", lease=lease)
        for _ in range(2):
            with Import(port, ours.port, "--replace") as running:
                running.follows()
                assert ours("lease/timetolive", ID=lease)["TTL"] > 10**8
                running.switch()
            equal(ours("lease/timetolive", ID=lease)["grantedTTL"], 300)


@test
def a_keyspace_that_was_in_use_and_passwords_on_both_sides():
    server = etcd_server(requirepass="ours", login={"password": "ours"})
    ours = etcd_of(server).logged_in("default", "ours")
    for _ in range(5):
        used = ours.put("trial")
    with real_etcd() as port:
        theirs = Etcd(port)
        theirs.put("a", "1")
        theirs("auth/user/add", name="root", password="theirs")
        theirs("auth/user/grant", user="root", role="root")
        theirs("auth/enable")
        passwords = {"ETCDCTL_USER": "root:theirs", "REDISCLI_AUTH": "ours"}
        for source, target, wrong, words in (
            (port, ours.port, {"ETCDCTL_USER": "root:wrong"}, "authentication failed"),
            (ports.take(), ours.port, {}, "doesn't answer"),
            (port, server.port, {}, "doesn't answer"),
            (port, port, {"REDISCLI_AUTH": ""}, "user name is empty"),
        ):
            with Import(source, target, "--replace", **passwords | wrong) as refused:
                assert words in refused.ends(1), (words, refused.log.read_text())
        equal(ours.keys(), ["trial"])
        with Import(port, ours.port, "--replace", **passwords) as running:
            running.follows()
            theirs.logged_in("root", "theirs").put("b", "2")
            assert "higher mod_revision" in running.switch()
    equal([(one["key"], one["create_revision"], one["mod_revision"]) for one in everything(ours)[1]], [("a", 2, used + 1), ("b", 3, used + 2)])


@test
def both_sides_are_encrypted_and_the_user_has_only_the_rights_that_are_named():
    folder = certificates()
    server = etcd_server(etcd_tls="yes", **flags(folder))
    with server.client() as c:
        c("ACL", "SETUSER", "mover", "on", ">password", "~{etcd}:*", "+restore", "+range", "+history|trim", "+session")
        c("ACL", "SETUSER", "default", "-flushall")  # else nobody gets a token
    ca, certificate, key = (str(folder / name) for name in ("ca.crt", "client.crt", "client.key"))
    with real_etcd("--cert-file", folder / "server.crt", "--key-file", folder / "server.key", tls=context(folder)) as port:
        theirs = Etcd(port, context(folder))
        theirs.put("a", "1", lease=theirs("lease/grant", TTL=300)["ID"])
        login = ["--cacert", ca, "--cert", certificate, "--key", key, "--user", "mover"]
        target = server.options["etcd_port"]
        with Import(port, target, *login, REDISCLI_AUTH="password", ETCDCTL_CACERT=str(certificates() / "ca.crt")) as refused:
            refused.ends(1)
        with Import(port, target, *login, REDISCLI_AUTH="password", ETCDCTL_CACERT=ca) as running:
            running.follows()
            theirs.put("b", "2")
            running.switch()
        equal(everything(etcd_of(server, tls=context(folder))), everything(theirs))


@test
def the_way_back_is_make_mirror():
    ours = etcd_of(etcd_server())
    for i in range(0, 1100, 100):  # more than one of its pages
        ours("kv/txn", success=[{"request_put": {"key": f"key/{i + j}", "value": str(j)}} for j in range(100)])

    def values(etcd: Etcd) -> dict:
        return {one["key"]: one.get("value") for one in everything(etcd)[1]}

    with real_etcd() as port:
        command = ["etcdctl", "--endpoints", f"127.0.0.1:{ours.port}", "make-mirror", f"127.0.0.1:{port}"]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as mirror:
            try:
                wait_for("it has the keys", lambda: values(Etcd(port)) == values(ours), 60)
                ours.put("later", "1")
                ours("kv/deleterange", key="key/7")
                wait_for("and the changes", lambda: values(Etcd(port)) == values(ours))
            finally:
                mirror.kill()


@test
def an_import_goes_on_when_an_answer_is_lost():
    ours, lost = etcd_of(etcd_server()), []

    class Loses(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            behind = http.client.HTTPConnection("127.0.0.1", ours.port)
            behind.request("POST", self.path, self.rfile.read(int(self.headers["Content-Length"])))
            answer = behind.getresponse()
            if self.path.endswith("/import") and not lost:
                return lost.append(self.path)
            self.send_response_only(answer.status)
            self.end_headers()
            self.wfile.write(answer.read())

    with real_etcd() as port, http.server.HTTPServer(("127.0.0.1", ports.take()), Loses) as between:
        threading.Thread(target=between.serve_forever, daemon=True).start()
        Etcd(port).put("a")
        try:
            with Import(port, between.server_port) as running:
                running.switch()
        finally:
            between.shutdown()
        assert lost
        equal(everything(ours), everything(Etcd(port)))


@test
def a_cluster_isnt_imported_into_itself():
    ours = etcd_of(etcd_server())
    ours.put("a", lease=ours("lease/grant", ID=5, TTL=300)["ID"])
    with Import(ours.port, ours.port, "--replace") as running:
        wait_for("it says something", running.log.read_text)
        equal(ours("lease/timetolive", ID=5)["grantedTTL"], 300)
        assert "same cluster" in running.ends(1)


@test
def a_lease_that_had_no_keys_has_no_end_during_the_next_import():
    ours = etcd_of(etcd_server())
    with real_etcd() as port:
        lease = Etcd(port)("lease/grant", TTL=300)["ID"]
        with Import(port, ours.port) as running:
            running.switch()
        Etcd(port).put("a", lease=lease)
        with Import(port, ours.port, "--replace") as running:
            running.follows()
            assert ours("lease/timetolive", ID=lease)["TTL"] > 10**8


@test
def an_address_with_an_unknown_scheme_is_an_error():
    port = etcd_of(etcd_server()).port
    with Import(port, port, "--import-etcd", f"tcp://127.0.0.1:{port}") as running:
        assert "is no address" in running.ends(1)


@test
def a_certificate_has_to_name_the_host_and_come_from_the_named_ca():
    folder, other = certificates(), str(certificates() / "ca.crt")
    ca = str(folder / "ca.crt")

    def error(port: int, *more: str, **environment) -> str:
        """The target is asked first, and the source has no valid address."""
        with Import(0, port, *more, **environment) as running:
            return running.ends(1)

    port = etcd_server(bind="127.0.0.1 127.0.0.2", etcd_tls="yes", **flags(folder, tls_auth_clients="no")).options["etcd_port"]
    accepted = "127.0.0.1:0 is no address"
    assert accepted in error(port, "--cacert", ca)
    assert accepted in error(port, "--cacert", ca, "--to", f"localhost:{port}")
    assert accepted in error(port, "--to", f"https://127.0.0.1:{port}", SSL_CERT_FILE=ca)
    assert "certificate verify failed" in error(port, "--to", f"https://127.0.0.1:{port}")
    assert "certificate verify failed" in error(port, "--cacert", other, SSL_CERT_FILE=ca)
    assert f"as an etcd does: {folder}/none" in error(port, "--cacert", f"{folder}/none")
    assert "key can't be read" in error(port, "--cacert", ca, "--cert", ca, "--key", f"{folder}/none")
    assert "certificate verify failed" in error(port, "--cacert", ca, "--to", f"127.0.0.2:{port}")
    # The common name may name the host, too.
    for name in ("127.0.0.1", "localhost"):
        files = {"tls_cert_file": folder / f"{name}.crt", "tls_key_file": folder / f"{name}.key"}
        own = str(files["tls_cert_file"])
        made = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", files["tls_key_file"], "-out", own]
        subprocess.run(["openssl", "req", "-x509", *made, "-subj", f"/CN={name}", "-addext", "subjectAltName=DNS:etcd"], check=True, capture_output=True)
        port = etcd_server(bind="127.0.0.1 127.0.0.2", etcd_tls="yes", **flags(folder, tls_auth_clients="no", **files)).options["etcd_port"]
        assert accepted in error(port, "--cacert", own, "--to", f"{name}:{port}")
        assert "certificate verify failed" in error(port, "--cacert", own, "--to", f"127.0.0.2:{port}")
        assert "certificate verify failed" in error(port, "--cacert", ca, "--to", f"{name}:{port}")


if __name__ == "__main__":
    main()
