#!/usr/bin/python3
"""The Helm chart, at a real API server and with its pods as processes. Needs micromamba, or the programs of kube.py in PATH."""

import contextlib
import gzip
import json
import os
import ssl
import subprocess
import urllib.request
from pathlib import Path

import yaml
from charts import CHART, EVERYTHING, chart_of_fourth_release, shop
from harness import BINARY, ROOT, ReplyError, Server, clean_environment, equal, long, main, skip, temp_dir, test, wait_for, working
from images import Container, skip_without_containers
from kube import CORE, Kubelet, Kubernetes

PASSWORD = "b1d7$(a)"


@contextlib.contextmanager
def running(only_ipv6=False):
    with Kubernetes() as api:
        api.start()
        api.put_secret("holdfast", {"cluster-secret": "54491f2f", "password": PASSWORD})
        kubelet = Kubelet(api, only_ipv6)
        with working(kubelet):
            yield api, kubelet


def rolled_out(api: Kubernetes) -> None:
    api.do("kubectl", "rollout", "status", "statefulset/holdfast", "--timeout=200s")


def has_nodes(api: Kubernetes, kubelet: Kubelet, count: int, password=PASSWORD, **login) -> None:
    # `rollout status` also counts pods that are being deleted.
    def is_over() -> bool:
        revision = api.ask("/apis/apps/v1/namespaces/default/statefulsets/holdfast")["status"]["updateRevision"]
        pods = [(pod["metadata"], pod["status"]["phase"]) for pod in api.ask(f"{CORE}/pods?labelSelector=app")["items"]]
        return [(about["labels"]["controller-revision-hash"], about.get("deletionTimestamp"), phase) for about, phase in pods] == [(revision, None, "Running")] * count

    rolled_out(api)
    wait_for("all pods are new", is_over, 60)
    for number in range(count):
        with kubelet.client(number, password=password, **login) as c:
            wait_for(f"{count} voters", lambda c=c: f"voters={count},learners=0" in c.info("raft")["partition_0"])
            equal((c("GET", "greeting"), len(c("CLUSTER", "NODES").splitlines())), (b"hello", count))


@long
@test(600)
def the_manifest_of_the_third_release_is_adopted_and_shrinks_and_grows():
    skip_without_containers()
    with running() as (api, kubelet):

        def upgrade(replicas: int) -> tuple[int, str]:
            return api.run("helm", "upgrade", "holdfast", CHART, "--set", f"replicas={replicas}")

        api.do("kubectl", "apply", "-f", "-", text=subprocess.check_output(["git", "show", "9300c670:conf/kubernetes.yaml"], cwd=ROOT, text=True))
        rolled_out(api)
        kubelet.client(0, password=PASSWORD)("SET", "greeting", "hello")
        api.do("kubectl", "apply", "--dry-run=server", "-f", ROOT / "conf/kubernetes.yaml")
        api.do("helm", "install", "holdfast", CHART, "--take-ownership", "--server-side=false")
        has_nodes(api, kubelet, 3)

        with kubelet.client(1, password=PASSWORD) as c:
            c("CONFIG", "SET", "port", 6380)  # the job can't reach a node that would stay
            equal(upgrade(2)[0], 1)
            assert "holdfast-1 would stay, and isn't ready" in kubelet.jobs[-1].log.read_text()
            c("CONFIG", "SET", "port", 6379)
        has_nodes(api, kubelet, 3)

        api.do("helm", "upgrade", "holdfast", CHART, "--set", "replicas=1")
        equal([line for line in kubelet.jobs[-1].log.read_text().splitlines() if "left" in line], ["holdfast-2 has left", "holdfast-1 has left"])
        has_nodes(api, kubelet, 1)
        code, said = upgrade(4)
        assert code == 1 and "delete pvc data-holdfast-1" in said, said
        api.do("kubectl", "delete", "pvc", "data-holdfast-1", "data-holdfast-2")
        api.do("helm", "upgrade", "holdfast", CHART, "--set", "replicas=4")
        has_nodes(api, kubelet, 4)
        with kubelet.client(0, password=PASSWORD) as c:
            c("CONFIG", "SET", "requirepass", "unknown to the job")
            equal(upgrade(4)[0], 0)
            equal(upgrade(3)[0], 1)
            assert "no node that stays answers" in kubelet.jobs[-1].log.read_text()
            equal(api.run("helm", "rollback", "holdfast", 1)[0], 1)
            assert "holdfast-3 may exist" in kubelet.jobs[-1].log.read_text()
            c("CONFIG", "FORGET", "requirepass")
        api.do("helm", "rollback", "holdfast", 1)
        has_nodes(api, kubelet, 3)


def start_job(api: Kubernetes, kubelet: Kubelet, *words: str, text=None) -> Container:
    jobs = len(kubelet.jobs)
    api.do("kubectl", "create", *words, text=text)
    return wait_for("the job", lambda: [one for one in kubelet.jobs[jobs:] if one.process])[0]


def back_up(api: Kubernetes, kubelet: Kubelet) -> list[Path]:
    """The files in the bucket afterwards."""
    job = start_job(api, kubelet, "job", "backup-now", "--from=cronjob/holdfast-backup")
    equal(job.process.wait(120), 0, job.log.read_text())
    return sorted((job.root / "data").iterdir())


def define(api: Kubernetes, kind: str) -> None:
    """A kind of the Prometheus Operator, without its schema."""
    group, plural = "monitoring.coreos.com", f"{kind.lower()}s"
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}
    spec = {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": [version]}
    api.ask("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "POST", {"metadata": {"name": f"{plural}.{group}"}, "spec": spec})
    wait_for(kind, lambda: api.run("kubectl", "get", plural)[0] == 0)


@long
@test(600)
def one_node_with_tls_zones_metrics_and_backups_becomes_a_cluster():
    skip_without_containers()
    with running() as (api, kubelet):
        folder = temp_dir()
        subprocess.run([ROOT / "utils/certificates", folder, "node", "tls", "holdfast", *kubelet.network.hosts], check=True, capture_output=True)
        api.do("kubectl", "create", "secret", "generic", "certificates", *(f"--from-file={folder / name}" for name in ("tls.crt", "tls.key", "ca.crt")))
        api.do("kubectl", "create", "secret", "generic", "rclone", "--from-literal=RCLONE_CONFIG_REMOTE_TYPE=local")
        tls = ssl.create_default_context(cafile=folder / "ca.crt")
        tls.load_cert_chain(folder / "tls.crt", folder / "tls.key")
        for kind in ("ServiceMonitor", "PrometheusRule"):
            define(api, kind)
        for replicas in (1, 3, 2):
            api.do("helm", "upgrade", "--install", "holdfast", CHART, "-f", "-", "--set", f"replicas={replicas}", text=EVERYTHING)
            if replicas == 1:
                rolled_out(api)
                kubelet.client(0, password=PASSWORD, tls=tls)("SET", "greeting", "hello")
            has_nodes(api, kubelet, replicas, tls=tls)
        with kubelet.client(1, password=PASSWORD, tls=tls) as c:
            names = ("zone", "maxmemory", "rebalance", "memory-databases", "masteruser", "hz")
            equal([c.config(name) for name in names], ["zone-1", "500000000", "no", "1 2", "$(POD)", "20"])
        with urllib.request.urlopen(f"https://{kubelet.network.hosts[1]}:7380/metrics", context=tls, timeout=60) as page:
            assert b"holdfast_server_has_leader" in page.read()
        rule = json.loads(api.do("kubectl", "get", "prometheusrule", "holdfast", "-o", "json"))
        equal(rule["spec"], yaml.safe_load((ROOT / "conf/alerts.yaml").read_text()))

        for name in ("holdfast-20200101T000000Z.gz", "other-20200101T000000Z.gz"):
            (kubelet.bucket / name).touch()
            os.utime(kubelet.bucket / name, (1e9, 1e9))
        new, other = back_up(api, kubelet)
        equal(other.name, "other-20200101T000000Z.gz")
        restore = [BINARY, "--restore", "-", "--dir", folder / "data"]
        subprocess.run(restore, input=gzip.decompress(new.read_bytes()), env=clean_environment(), check=True, capture_output=True)
        equal(Server(folder / "data", login={"password": PASSWORD}).client()("GET", "greeting"), b"hello")


def lose(api: Kubernetes, kubelet: Kubelet, number: int) -> None:
    kubelet.lost.add(f"holdfast-{number}")
    api.do("kubectl", "delete", "pod", f"holdfast-{number}")


def is_refused(api: Kubernetes, kubelet: Kubelet, *words: str, because: str) -> None:
    equal(api.run("helm", "upgrade", "holdfast", CHART, "--reuse-values", *words)[0], 1)
    assert because in kubelet.jobs[-1].log.read_text(), kubelet.jobs[-1].log.read_text()


@long
@test(900)
def a_release_of_the_fourth_chart_is_upgraded_only_when_that_is_harmless():
    skip_without_containers()
    with running() as (api, kubelet):
        api.do("helm", "install", "holdfast", chart_of_fourth_release(), "--set", "resources.limits=null")
        rolled_out(api)
        values = {f"key:{i}": os.urandom(100_000) for i in range(500)}
        with kubelet.client(0, password=PASSWORD) as c:
            equal(c.info("server")["holdfast_version"], "0.5.0")
            c.pipeline([("SET", key, value) for key, value in ({"greeting": "hello"} | values).items()])
        has_nodes(api, kubelet, 3)
        # As Argo CD would upgrade them if they were a dependency's: it can't look up their name.
        rendered = api.do("helm", "template", "holdfast", shop({}), "--set", "holdfast.secret.name=holdfast")
        hook = next(one for one in yaml.safe_load_all(rendered) if one and one["metadata"]["name"] == "holdfast-holdfast-check")
        job = start_job(api, kubelet, "-f", "-", text=yaml.safe_dump(hook))
        assert job.process.wait(120) == 1 and "there are nodes named holdfast. Set fullnameOverride" in job.log.read_text(), job.log.read_text()

        upgrade = ("helm", "upgrade", "holdfast", CHART, "--reuse-values")
        small = ("--set", "resources.limits.memory=80Mi,resources.requests.memory=80Mi")
        is_refused(api, kubelet, *small, because="a maxmemory of 34mb. Raise resources.limits.memory, or keep today's behaviour with config.maxmemory=0")
        lose(api, kubelet, 0)
        is_refused(api, kubelet, because="not ready: holdfast-0. The cluster would stop when holdfast-1 is replaced (NOQUORUM ")
        kubelet.lost.clear()
        has_nodes(api, kubelet, 3)

        api.do(*upgrade, *small, "--set", "config.maxmemory=0,config.resident-memory=20mb,podSecurityContext.supplementalGroups={5}")
        has_nodes(api, kubelet, 3)
        equal(kubelet.running["holdfast-0"].user, "999:999")
        is_refused(api, kubelet, "--set", "cache=durable,config.maxmemory=1gb,config.resident-memory=1gb", because="has values only on disk")
        api.do("helm", "upgrade", "holdfast", CHART, "--reset-values")
        has_nodes(api, kubelet, 3)
        with kubelet.client(2, password=PASSWORD) as c:
            release = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
            equal([c.info("server")["holdfast_version"], c.config("maxmemory")], [release, str(1440 << 20)])
            assert c("MGET", *values) == list(values.values())

        lose(api, kubelet, 1)
        is_refused(api, kubelet, because="holdfast-2 is replaced (NOQUORUM partition 0 needs 2 of its 3 voters")
        api.put_secret("wrong", {"password": "wrong"})
        is_refused(api, kubelet, "--set", "secret.name=wrong", because="holdfast-2 is replaced (too few of 3 copies")
        api.do(*upgrade, "--set", "upgrade.checkMajority=false")
        kubelet.lost.clear()
        has_nodes(api, kubelet, 3)
        # An update that is stuck at its first pod can be replaced.
        lose(api, kubelet, 2)
        api.do(*upgrade, "--set", "upgrade.checkMajority=true,config.maxclients=5000")
        kubelet.lost.clear()
        has_nodes(api, kubelet, 3)


@long
@test(900)
def the_password_the_secret_and_the_ca_are_changed_as_the_manual_says():
    skip_without_containers()
    with running() as (api, kubelet):
        old, new = temp_dir(), temp_dir()
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        for folder, days in ((old, "30"), (new, "90")):
            subprocess.run([ROOT / "utils/certificates", folder, "node", "tls", *kubelet.network.hosts, "--days", days], check=True, capture_output=True)
            tls.load_verify_locations(folder / "ca.crt")

        def put_certificates(issued: Path, *authorities: Path) -> None:
            files = {name: (issued / name).read_text() for name in ("tls.crt", "tls.key")}
            api.put_secret("certificates", files | {"ca.crt": "".join((one / "ca.crt").read_text() for one in authorities)})

        put_certificates(old, old)
        api.do("helm", "install", "holdfast", CHART, "--set", "tls.secretName=certificates")
        rolled_out(api)
        kubelet.client(0, password=PASSWORD, tls=tls)("SET", "greeting", "hello")
        has_nodes(api, kubelet, 3, tls=tls)
        pods = [kubelet.running[f"holdfast-{i}"] for i in range(3)]
        for count, files in enumerate([(old, old, new), (new, old, new), (new, new)], 1):
            put_certificates(*files)

            def all_have_read_them(count=count) -> bool:
                assert all(pod.is_healthy() for pod in pods), "no probe fails meanwhile"
                return all(pod.log.read_text().count("certificates were read anew") == count for pod in pods)

            wait_for("the new files are used", all_have_read_them)

        with kubelet.client(0, password=PASSWORD, tls=tls) as c:
            c("ACL", "SETUSER", "default", ">new password")
        for secrets in ({"cluster-secret-previous": "54491f2f"}, {}):
            api.put_secret("holdfast", {"cluster-secret": "b460379d", "password": "new password"} | secrets)
            api.do("kubectl", "rollout", "restart", "statefulset/holdfast")
            has_nodes(api, kubelet, 3, tls=tls)
            has_nodes(api, kubelet, 3, "new password", tls=tls)
        with kubelet.client(0, password=PASSWORD, tls=tls) as c:
            c("ACL", "SETUSER", "default", f"<{PASSWORD}")
        for number in range(3):
            with kubelet.client(number, password="new password", tls=tls) as c:
                assert isinstance(c.ask("AUTH", PASSWORD), ReplyError)
        api.do("helm", "upgrade", "holdfast", CHART, "--reuse-values", "--set", "replicas=2")
        has_nodes(api, kubelet, 2, "new password", tls=tls)


@long
@test(600)
def a_cache_runs_with_only_ipv6_and_the_users_of_openshift():
    skip_without_containers()
    if not Path("/proc/net/if_inet6").exists():
        skip("there is no IPv6")
    values = """
        cache: durable
        config: {bind: "::"}
        metrics: {enabled: true}
        backup: {schedule: "@daily", destination: ":local:/data"}
        podSecurityContext: {enabled: false}
        resources: {requests: {memory: 100Mi}, limits: {memory: 100Mi}}
    """
    with running(only_ipv6=True) as (api, kubelet):
        for replicas in (3, 2):
            api.do("helm", "upgrade", "--install", "holdfast", CHART, "-f", "-", "--set", f"replicas={replicas}", text=values)
            rolled_out(api)
            kubelet.client(0, password=PASSWORD)("SET", "greeting", "hello")
            has_nodes(api, kubelet, replicas)
        with urllib.request.urlopen(f"http://[{kubelet.network.hosts[1]}]:7380/metrics", timeout=60) as page:
            assert b"holdfast_server_has_leader" in page.read()
        equal(len(back_up(api, kubelet)), 1)
        with kubelet.client(0, password=PASSWORD) as c:
            c("SELECT", 1)
            for i in range(1000):
                c("SET", i, "v" * 100_000)
            assert c("DBSIZE") < 500
        # A full cache is no reason to refuse an upgrade.
        api.do("helm", "upgrade", "holdfast", CHART, "--reuse-values", "--set", "config.maxclients=5000")
        has_nodes(api, kubelet, 2)


@long
@test(600)
def a_dependency_that_the_fourth_chart_has_installed_keeps_its_name():
    with Kubernetes() as api:
        api.start()

        def names_after_upgrade(chart: Path) -> list[str]:
            api.do("helm", "upgrade", "--install", "--no-hooks", "shop", chart)
            return api.do("kubectl", "get", "statefulsets", "-o", "jsonpath={.items[*].metadata.name}").split()

        equal(names_after_upgrade(shop({}, chart=chart_of_fourth_release())), ["shop"])
        both = shop({}, {"alias": "pages"})
        assert "set fullnameOverride in both" in api.run("helm", "upgrade", "--no-hooks", "shop", both)[1]
        equal(names_after_upgrade(shop({})), ["shop"])
        equal(names_after_upgrade(both), ["shop", "shop-pages"])
        wait_for("its claim", lambda: api.run("kubectl", "get", "pvc", "data-shop-0")[0] == 0)
        api.do("helm", "uninstall", "--no-hooks", "shop")
        assert "there is a claim data-shop-0" in api.run("helm", "install", "shop", shop({}))[1]


if __name__ == "__main__":
    main()
