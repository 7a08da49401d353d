#!/usr/bin/python3
"""The Helm chart, at a real API server and with its pods as processes. Needs micromamba, or the programs of kube.py in PATH."""

import contextlib
import gzip
import json
import os
import ssl
import subprocess
import urllib.request

import yaml
from harness import BINARY, ROOT, Server, clean_environment, equal, long, main, temp_dir, test, wait_for, working
from images import skip_without_containers
from kube import CORE, ZONE_LABEL, Kubelet, Kubernetes, program

CHART = ROOT / "conf/helm"
PASSWORD = "b1d7$(a)"
EVERYTHING = f"""
tls: {{secretName: certificates, authClients: true}}
zones: {{enabled: true, podLabel: {ZONE_LABEL}}}
metrics: {{enabled: true, serviceMonitor: true, alerts: true, labels: {{release: prometheus}}}}
backup: {{schedule: "30 2 * * *", destination: "remote:/data", secretName: rclone, keepDays: 7}}
config: {{maxmemory: 500000000, rebalance: false, memory-databases: [1, 2], masteruser: "$(POD)", etcd-port: 2379}}
image: {{pullSecrets: [registry]}}
storage: {{className: fast}}
env: [{{name: HOLDFAST_HZ, value: "20"}}]
nodeSelector: {{disk: ssd}}
tolerations: [{{operator: Exists}}]
podAnnotations: {{team: a}}
"""


def helm(*words, values="") -> subprocess.CompletedProcess:
    return subprocess.run([program("helm"), *words, CHART, "-f", "-"], input=values, capture_output=True, text=True, check=False)


@contextlib.contextmanager
def running():
    with Kubernetes() as api:
        api.start()
        api.do("kubectl", "create", "secret", "generic", "holdfast", "--from-literal=cluster-secret=54491f2f", f"--from-literal=password={PASSWORD}")
        kubelet = Kubelet(api)
        with working(kubelet):
            yield api, kubelet


def rolled_out(api: Kubernetes) -> None:
    api.do("kubectl", "rollout", "status", "statefulset/holdfast", "--timeout=200s")


def has_nodes(api: Kubernetes, kubelet: Kubelet, count: int, **login) -> None:
    # `rollout status` also counts pods that are being deleted.
    def is_over() -> bool:
        revision = api.ask("/apis/apps/v1/namespaces/default/statefulsets/holdfast")["status"]["updateRevision"]
        pods = [(pod["metadata"], pod["status"]["phase"]) for pod in api.ask(f"{CORE}/pods?labelSelector=app")["items"]]
        return [(about["labels"]["controller-revision-hash"], about.get("deletionTimestamp"), phase) for about, phase in pods] == [(revision, None, "Running")] * count

    rolled_out(api)
    wait_for("all pods are new", is_over, 60)
    for number in range(count):
        with kubelet.client(number, password=PASSWORD, **login) as c:
            wait_for(f"{count} voters", lambda c=c: f"voters={count},learners=0" in c.info("raft")["partition_0"])
            equal((c("GET", "greeting"), len(c("CLUSTER", "NODES").splitlines())), (b"hello", count))


@long
@test
def the_manifest_is_the_default_and_wrong_values_are_refused():
    for values in ("", EVERYTHING):
        done = helm("lint", "--strict", values=values)
        equal(done.returncode, 0, done.stdout)
    rendered = helm("template", "--no-hooks", "holdfast").stdout
    equal(list(yaml.safe_load_all((ROOT / "conf/kubernetes.yaml").read_text())), list(yaml.safe_load_all(rendered)), "after `make manifest`")
    assert f"image: holdfast:{subprocess.check_output([BINARY, '--version'], text=True).split()[1]}" in rendered
    for values, cause in (
        ("replicas: 0", "replicas"),
        ("replicaCount: 5", "replicaCount"),
        ("config: {port: 1}", "set by the chart"),
        ("config: {resident_memory: 2gb}", "with dashes"),
        ("backup: {schedule: '@daily'}", "backup.destination"),
        ("metrics: {alerts: true}", "metrics.enabled"),
        ("zones: {enabled: true}", "zones.podLabel"),
    ):
        done = helm("template", "--kube-version", "1.34.0", "holdfast", values=values)
        assert done.returncode == 1 and cause in done.stderr, done.stderr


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
        jobs = len(kubelet.jobs)
        api.do("kubectl", "create", "job", "backup-now", "--from=cronjob/holdfast-backup")
        job = wait_for("the job", lambda: [one for one in kubelet.jobs[jobs:] if one.process])[0]
        equal(job.process.wait(120), 0, job.log.read_text())
        new, other = sorted((job.root / "data").iterdir())
        equal(other.name, "other-20200101T000000Z.gz")
        restore = [BINARY, "--restore", "-", "--dir", folder / "data"]
        subprocess.run(restore, input=gzip.decompress(new.read_bytes()), env=clean_environment(), check=True, capture_output=True)
        equal(Server(folder / "data").client()("GET", "greeting"), b"hello")


if __name__ == "__main__":
    main()
