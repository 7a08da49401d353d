#!/usr/bin/env python3
"""The name in a client's certificate logs it in."""
# also under: asan

import subprocess

from encrypted import TlsServer, context
from harness import ROOT, equal, main, ports, temp_dir, test
from web import get

USERS = "user default on >pw ~* &* +@all user app on ~* +@all -flushall user idle off ~* +@all user spiffe://shop/cart on +@all"


def start(**options) -> TlsServer:
    folder = temp_dir()
    for kind, name in (("server", "server"), ("client", "app"), ("client", "idle"), ("client", "stranger")):
        subprocess.run([ROOT / "utils/certificates", folder, kind, name], check=True, capture_output=True)
    return TlsServer(folder, users=USERS, login={"password": "pw"}, tls_auth_clients="optional", tls_auth_clients_user="CN", **options)


def issue(server: TlsServer, name: str, flags: str) -> None:
    words = f"openssl req -x509 -newkey ed25519 -nodes -subj /CN=app -keyout {name}.key -out {name}.crt {flags}"
    subprocess.run(words.split(), cwd=server.folder, check=True, capture_output=True)


@test
def at_the_tls_port():
    server = start()
    admin, app = server.client(), server.tls("app")
    equal(app("ACL", "WHOAMI"), b"app")
    assert app.error("FLUSHALL").startswith("NOPERM")
    for name in (None, "idle", "stranger"):
        with server.tls(name) as c:
            assert c.error("GET", "k").startswith("NOAUTH")
            equal(c("AUTH", "pw"), "OK")
    equal(server.stats()["acl_access_denied_tls_cert"], "2")
    assert 'A user="idle"' in server.log_text() and "stranger" not in server.log_text()
    issue(server, "self-signed", "")
    assert not server.takes("self-signed")
    issue(server, "uri", "-CA ca.crt -CAkey ca.key -addext subjectAltName=DNS:app,URI:spiffe://other,URI:spiffe://shop/cart")
    admin("CONFIG", "SET", "tls-auth-clients-user", "URI")
    equal(server.tls("uri")("ACL", "WHOAMI"), b"spiffe://shop/cart")
    for which in ("URI", "off"):
        admin("CONFIG", "SET", "tls-auth-clients-user", which)
        assert server.tls("app").error("GET", "k").startswith("NOAUTH")
    admin("ACL", "DELUSER", "app")
    equal(app.wait_closed(), [])


@test
def at_the_etcd_port_but_not_by_http():
    port, http_port = ports.take(), ports.take()
    server = start(etcd_port=port, etcd_tls="yes", http_port=http_port, http_tls="yes")

    def etcdctl(name: str, *words) -> str:
        flags = f"--endpoints=https://127.0.0.1:{port} --cacert=ca.crt --cert={name}.crt --key={name}.key --command-timeout=60s --dial-timeout=60s"
        done = subprocess.run(["etcdctl", *flags.split(), *words], cwd=server.folder, capture_output=True, text=True, check=False)
        return done.stdout + done.stderr

    equal(etcdctl("app", "put", "k", "v"), "OK\n")
    for name in ("idle", "stranger"):
        assert "user name is empty" in etcdctl(name, "get", "k")
    etcdctl("app", "user", "add", "new:hunter2")
    assert any('user="app" address="127.0.0.1:' in line and 'ACL SETUSER "new" "on" "(redacted)"' in line for line in server.log_text().splitlines())
    server.client()("ACL", "SETUSER", "app", "db=1")
    assert "permission denied" in etcdctl("app", "get", "k")
    equal(etcdctl("app", "--user=default:pw", "get", "k"), "k\nv\n")
    equal(get(http_port, "/kv/k", tls=context(server.folder, "app"))[0], 401)


if __name__ == "__main__":
    main()
