"""A Kubernetes of real kube-apiserver and kube-controller-manager. `Kubelet` stands in for scheduler, kubelet and DNS."""

import base64
import contextlib
import functools
import json
import os
import re
import shutil
import ssl
import stat
import subprocess
import time
import traceback
import urllib.request
from pathlib import Path

from harness import BINARY, ROOT, Client, Server, equal, ports, temp_dir, wait_for
from images import Container, Namespaces

PACKAGES = {"helm": ("kubernetes-helm", "4"), "kubectl": ("kubernetes-client", "1.34")}
CORE = "/api/v1/namespaces/default"
OPENSHIFT_USER = 1000680000
ZONE_LABEL = "topology.kubernetes.io/zone"


@functools.cache
def program(name: str) -> str:
    """From PATH, or else from conda-forge."""
    package = PACKAGES.get(name, ("kubernetes-server", "1.34"))
    return shutil.which(name) or subprocess.check_output([ROOT / "utils/other-server", *package, name], text=True).strip()


@functools.cache
def binary_of(image: str) -> Path:
    """The image that the chart of 0.4.0 names has the previous release, since no older one shares a cluster with this build."""
    if not image.endswith(":0.4.0"):
        return BINARY
    return Path(subprocess.check_output([ROOT / "utils/old-release"], text=True).splitlines()[-1])


class Kubernetes(contextlib.ExitStack):
    def start(self) -> None:
        self.folder = folder = temp_dir()
        for kind, name in (("server", "api"), ("client", "admin")):
            subprocess.run([ROOT / "utils/certificates", folder, kind, name], check=True, capture_output=True)
        port, etcd_port = ports.take(), ports.take()
        Server(etcd_port=etcd_port)
        self.url = f"https://127.0.0.1:{port}"
        self.tls = ssl.create_default_context(cafile=folder / "ca.crt")
        self.tls.load_cert_chain(folder / "admin.crt", folder / "admin.key")
        config = {
            "clusters": [{"name": "test", "cluster": {"server": self.url, "certificate-authority": "ca.crt"}}],
            "users": [{"name": "test", "user": {"client-certificate": "admin.crt", "client-key": "admin.key"}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        (folder / "config").write_text(json.dumps(config))
        self._launch(
            "kube-apiserver",
            f"--etcd-servers=http://127.0.0.1:{etcd_port} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port={port} "
            "--endpoint-reconciler-type=none --tls-cert-file=api.crt --tls-private-key-file=api.key --client-ca-file=ca.crt "
            "--service-account-key-file=api.crt --service-account-signing-key-file=api.key --service-account-issuer=test",
        )
        wait_for("the API server", lambda: self.run("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")[0] == 0, 60)
        self._launch(
            "kube-controller-manager",
            "--kubeconfig=config --secure-port=0 --leader-elect=false --controllers=statefulset,job,garbagecollector,serviceaccount,pvc-protection,disruption",
        )

    def _launch(self, name: str, flags: str) -> None:
        with (self.folder / f"{name}.log").open("wb") as log:
            process = self.enter_context(subprocess.Popen([program(name), *flags.split()], cwd=self.folder, stdout=log, stderr=log))
        self.callback(process.kill)

    def run(self, name: str, *words, text=None) -> tuple[int, str]:
        environment = {"HOME": str(self.folder), "KUBECONFIG": str(self.folder / "config")}
        done = subprocess.run([program(name), *map(str, words)], env=environment, input=text, capture_output=True, text=True, timeout=400, check=False)
        return done.returncode, done.stdout + done.stderr

    def do(self, *words, text=None) -> str:
        code, said = self.run(*words, text=text)
        equal(code, 0, said)
        return said

    def ask(self, path: str, method="GET", body=None) -> dict:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        request = urllib.request.Request(self.url + path, body and json.dumps(body).encode(), {"Content-Type": kind}, method=method)
        with urllib.request.urlopen(request, context=self.tls, timeout=60) as answer:
            return json.load(answer)

    def secret(self, name: str) -> dict[str, str]:
        return {key: base64.b64decode(value).decode() for key, value in self.ask(f"{CORE}/secrets/{name}")["data"].items()}

    def put_secret(self, name: str, values: dict[str, str]) -> None:
        data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
        self.do("kubectl", "apply", "-f", "-", text=json.dumps({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data}))


def expanded(text: str, variables: dict[str, str]) -> str:
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: variables.get(found[1], found[0]) if found[1] else "$", text)


class Kubelet:
    """Runs the pods of the release `holdfast`, one step for each call. Node i has the address i, and jobs have the last."""

    ADDRESSES = 5

    def __init__(self, kubernetes: Kubernetes, only_ipv6=False):
        self.api = kubernetes
        self.network = Namespaces(self.ADDRESSES)
        if only_ipv6:
            self.network.use_only_ipv6()
        self.lost: set[str] = set()  # pods without a machine: they stay pending, and have no address
        self.running: dict[str, Container] = {}  # by the pod's name
        self.claims: dict[str, Container] = {}  # by the claim's uid; the container has its data
        self.jobs: list[Container] = []
        self.bucket = temp_dir()  # each job begins with a copy of it, in /data
        kubernetes.callback(self.network.close)

    def client(self, number: int, **login) -> Client:
        return Client(6379, host=self.network.hosts[number], timeout=30, **login)

    def __call__(self) -> None:
        pods = self.api.ask(f"{CORE}/pods")["items"]
        names = [pod["spec"]["hostname"] for pod in pods if "subdomain" in pod["spec"] and pod["metadata"]["name"] not in self.lost]
        self.hosts = f"{self.network.hosts[0]} holdfast\n" + "".join(f"{self.network.hosts[int(name[-1])]} {name}.holdfast-nodes\n" for name in names)
        for pod in pods:
            try:
                self._step(pod)
            except Exception as error:
                if getattr(error, "code", 0) not in (404, 409):  # else it has just been deleted
                    traceback.print_exc()  # the test only sees a pod that doesn't come
                    raise
        time.sleep(0.2)

    def _step(self, pod: dict) -> None:
        name, spec = pod["metadata"]["name"], pod["spec"]["containers"][0]
        path, container = f"{CORE}/pods/{name}", self.running.get(name)
        is_job = "subdomain" not in pod["spec"]
        if "deletionTimestamp" in pod["metadata"]:
            if self.running.pop(name, None) and not is_job:
                container.stop()
            self.api.ask(path, "DELETE", {"gracePeriodSeconds": 0, "preconditions": {"uid": pod["metadata"]["uid"]}})
        elif name in self.lost:
            return
        elif "nodeName" not in pod["spec"]:
            # As Kubernetes does from 1.35 on.
            self.api.ask(path, "PATCH", {"metadata": {"labels": {ZONE_LABEL: f"zone-{name[-1]}"}}})
            self.api.ask(f"{path}/binding", "POST", {"metadata": {"name": name}, "target": {"name": "machine"}})
        elif container is None:
            self.running[name] = self._start(pod, is_job)
        elif is_job:
            if (code := container.process.poll()) is not None:
                self.api.ask(f"{path}/status", "PATCH", {"status": {"phase": "Failed" if code else "Succeeded"}})
        else:
            self._tell_names(container)
            self._mount_secrets(pod, container)
            if pod["status"]["phase"] == "Pending" and all(container.is_healthy(spec[f"{p}Probe"]["exec"]["command"]) for p in ("startup", "liveness", "readiness")):
                self.api.ask(f"{path}/status", "PATCH", {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})

    def _tell_names(self, container: Container) -> None:
        (container.root / "etc/hosts.new").write_text(self.hosts)
        (container.root / "etc/hosts.new").replace(container.root / "etc/hosts")

    def _variables(self, pod: dict) -> dict[str, str]:
        spec, about = pod["spec"]["containers"][0], pod["metadata"]
        fields = {"metadata.name": about["name"], "metadata.namespace": about["namespace"]}
        fields |= {f"metadata.labels['{name}']": value for name, value in about["labels"].items()}
        made = {}
        for source in spec.get("envFrom", []):
            made |= self.api.secret(source["secretRef"]["name"])
        for variable in spec["env"]:
            source = variable.get("valueFrom", {})
            if secret := source.get("secretKeyRef"):
                values = self.api.secret(secret["name"])
                if secret["key"] in values or not secret.get("optional"):
                    made[variable["name"]] = values[secret["key"]]
            else:
                made[variable["name"]] = fields[source["fieldRef"]["fieldPath"]] if source else expanded(variable.get("value", ""), made)
        return made

    def _start(self, pod: dict, is_job: bool) -> Container:
        spec, variables = pod["spec"]["containers"][0], self._variables(pod)
        namespace = self.network.name(self.ADDRESSES if is_job else int(pod["metadata"]["name"][-1]) + 1)
        container = Container(variables, namespace, tuple(expanded(word, variables) for word in spec.get("command", [])), binary_of(spec["image"]))
        ids = pod["spec"]["securityContext"]
        container.user = f"{ids.get('runAsUser', OPENSHIFT_USER)}:{ids.get('runAsGroup', 0)}"
        root = container.root
        (root / "tmp").chmod(0o555)  # readOnlyRootFilesystem
        (root / "etc/nsswitch.conf").write_text("hosts: files\n")
        os.mknod(root / "dev/null", stat.S_IFCHR, os.makedev(1, 3))
        (root / "dev/null").chmod(0o666)
        volumes = {volume["name"]: volume for volume in pod["spec"].get("volumes", [])}
        for mount in spec.get("volumeMounts", []):
            self._mount(container, volumes[mount["name"]], root / mount["mountPath"][1:])
        self._mount_secrets(pod, container)
        if "initContainers" in pod["spec"]:  # whose image isn't here
            shutil.copy(shutil.which("rclone"), root / "tools")
        if is_job:
            for file in self.bucket.iterdir():
                shutil.copy2(file, root / "data")
            self.jobs.append(container)
        self._tell_names(container)
        container.start()
        self.api.callback(container.kill)
        return container

    def _mount(self, container: Container, volume: dict, place: Path) -> None:
        place.mkdir(parents=True, exist_ok=True)
        os.chown(place, *map(int, container.user.split(":")))
        if claim := volume.get("persistentVolumeClaim"):
            uid = self.api.ask(f"{CORE}/persistentvolumeclaims/{claim['claimName']}")["metadata"]["uid"]
            if uid in self.claims:
                (self.claims[uid].root / "data").replace(place)
            self.claims[uid] = container

    def _mount_secrets(self, pod: dict, container: Container) -> None:
        """Also into a running container. The files are links into a folder, whose own link is swapped."""
        secrets = {volume["name"]: volume.get("secret") for volume in pod["spec"].get("volumes", [])}
        for mount in pod["spec"]["containers"][0].get("volumeMounts", []):
            if not secrets[mount["name"]]:
                continue
            place, files = container.root / mount["mountPath"][1:], self.api.secret(secrets[mount["name"]]["secretName"])
            if files == {file.name: file.read_text() for file in place.glob("..data/*")}:
                continue
            folder = place / f"..{time.monotonic_ns()}"
            folder.mkdir()
            for name, text in files.items():
                (folder / name).write_text(text)
                with contextlib.suppress(FileExistsError):
                    (place / name).symlink_to(f"..data/{name}")
            (place / "..new").symlink_to(folder.name)
            (place / "..new").replace(place / "..data")
