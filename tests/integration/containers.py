#!/usr/bin/python3
"""The image for containers, and the clusters of conf/ that are made of it."""

import re

import yaml
from harness import ROOT, Client, equal, long, main, ports, test, wait_for
from images import Container, Namespaces, image, skip_without_containers

PASSWORD = "b1d7a684"
# What shells and files take from outside.
GIVEN = {"CLUSTER_SECRET": "54491f2f17b3c8c5", "cluster-secret": "54491f2f17b3c8c5", "password": PASSWORD}


class Pods:
    """Three containers with names, each with an address of its own."""

    def __init__(self, names: list[str], environments: list[dict[str, str]]):
        self.names = names
        self.network = Namespaces(len(names))
        self.containers = [Container(e, self.network.name(i + 1)) for i, e in enumerate(environments)]
        self.tell_names()

    def tell_names(self) -> None:
        lines = "".join(f"{host} {name}\n" for host, name in zip(self.network.hosts, self.names, strict=True))
        for container in self.containers:
            (container.root / "etc/hosts").write_text("127.0.0.1 localhost\n" + lines)

    def readdress(self, numbers: list[int]) -> None:
        for i in numbers:
            host = self.network.hosts[i]
            start, last = host.rsplit(".", 1)
            self.network.readdress(i + 1, f"{start}.{int(last) + 20}")
        self.tell_names()

    def wait_healthy(self, probe: list[str] | None = None) -> None:
        for container in self.containers:
            wait_for("it is healthy", lambda c=container: c.is_healthy(probe), 60)

    def client(self, number: int, **login) -> Client:
        return Client(6379, host=self.network.hosts[number], timeout=30, **login)

    def end(self) -> None:
        for container in self.containers:
            container.kill()
        self.network.close()


def survives_new_addresses(pods: Pods, probe: list[str] | None = None, **login) -> None:
    for container in pods.containers:
        container.start()
    pods.wait_healthy(probe)
    with pods.client(0, **login) as c:
        equal(c("SET", "greeting", "hello"), "OK")
    # One after the other, as an update does it: the others go on.
    for number in range(len(pods.names)):
        pods.containers[number].stop()
        pods.readdress([number])
        pods.containers[number].start()
        pods.wait_healthy(probe)
        with pods.client(number, **login) as c:
            equal(c("GET", "greeting"), b"hello")
            equal(c("INCR", "moves"), number + 1)
    # All at once, as when a whole cluster of machines is started anew.
    for container in pods.containers:
        container.stop()
    pods.readdress([0, 1, 2])
    for container in pods.containers:
        container.start()
    pods.wait_healthy(probe)
    for number in range(len(pods.names)):
        with pods.client(number, **login) as c:
            equal(c("GET", "greeting"), b"hello")
            wait_for("all are linked", lambda c=c: all_are_linked(c))


def all_are_linked(c: Client) -> bool:
    nodes = c("CLUSTER", "NODES").decode().splitlines()
    equal(len(nodes), 3)
    return not any("fail" in line or "disconnected" in line for line in nodes)



@test
def the_image_has_what_it_needs():
    skip_without_containers()
    size_mb = sum(path.lstat().st_size for path in image().files.rglob("*")) / 1e6
    assert size_mb < 40, f"{size_mb} MB"
    port = ports.take()
    # Options as flags are known to the health check as well.
    one = Container({"HOLDFAST_REQUIREPASS": PASSWORD}, words=("--port", str(port)))
    one.start()
    try:
        wait_for("it is healthy", one.is_healthy)
        asked = one.run("sh", "-c", f"id -u; redis-cli -p {port} -a {PASSWORD} --no-auth-warning SET k v")
        equal(asked.stdout.split(), [image().user.split(":")[0], "OK"], asked.stderr)
        one.stop()
    finally:
        one.kill()


@test
def the_image_is_called_as_that_of_redis():
    skip_without_containers()
    port = ports.take()
    server = ("redis-server", "--save", "60", "1", "--loglevel", "warning", "--requirepass", PASSWORD, "--port", str(port))
    one = Container({}, words=server)
    one.start()
    try:
        wait_for("it is healthy", one.is_healthy)
        asked = one.run(*image().entrypoint, "redis-cli", "-p", str(port), "-a", PASSWORD, "--no-auth-warning", "CONFIG", "GET", "save")
        equal(asked.stdout.split(), ["save", "60", "1"], asked.stderr)
        one.stop()
    finally:
        one.kill()


@test
def the_image_runs_below_an_init_and_as_any_user_of_group_0():
    skip_without_containers()
    one = Container({}, words=("--port", str(ports.take())))
    one.init, one.user = ("sh", "-c", '"$@" & wait', "init"), "1000680000:0"
    # For what the shell starts in the background.
    (one.root / "dev/null").touch()
    one.start()
    try:
        wait_for("it is healthy", one.is_healthy)
    finally:
        one.kill()


@test
def the_pods_of_kubernetes_may_all_get_new_addresses():
    skip_without_containers()
    files = {(d["kind"], d["metadata"]["name"]): d for d in yaml.safe_load_all((ROOT / "conf/kubernetes.yaml").read_text())}
    pod = files["StatefulSet", "holdfast"]["spec"]
    container = pod["template"]["spec"]["containers"][0]

    def variables(name: str) -> dict[str, str]:
        made: dict[str, str] = {}
        for variable in container["env"]:
            if variable["name"] == "HOLDFAST_CLUSTER_SECRET_PREVIOUS":  # optional
                continue
            value = variable.get("value")
            if value is None:
                source = variable["valueFrom"]
                secret = source.get("secretKeyRef")
                field = source.get("fieldRef", {}).get("fieldPath")
                value = {"metadata.name": name, "metadata.namespace": "default"}[field] if secret is None else GIVEN[secret["key"]]
            made[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda found: made[found[1]], value)
        return made

    names = [f"holdfast-{i}" for i in range(pod["replicas"])]
    pods = Pods([f"{name}.{pod['serviceName']}" for name in names], [variables(name) for name in names])
    try:
        survives_new_addresses(pods, container["readinessProbe"]["exec"]["command"], password=PASSWORD)
        for probe in ("livenessProbe", "startupProbe"):
            assert pods.containers[0].is_healthy(container[probe]["exec"]["command"])
    finally:
        pods.end()


@long
@test
def the_containers_of_compose_may_all_get_new_addresses():
    skip_without_containers()
    services = yaml.safe_load((ROOT / "conf/docker-compose.yml").read_text())["services"]

    def variables(service: dict) -> dict[str, str]:
        return {name: re.sub(r"\$\{(\w+):\?\}", lambda found: GIVEN[found[1]], str(value)) for name, value in service["environment"].items()}

    pods = Pods(list(services), [variables(service) for service in services.values()])
    try:
        # Earlier versions of the file had fixed addresses; the volumes go on with names.
        hosts = pods.network.hosts
        addresses = {"HOLDFAST_CLUSTER_NODES": ",".join(f"{host}:16379" for host in hosts)}
        named = [container.environment for container in pods.containers]
        for container, host in zip(pods.containers, hosts, strict=True):
            container.environment = {**container.environment, **addresses, "HOLDFAST_CLUSTER_ANNOUNCE": f"{host}:16379"}
            container.start()
        pods.wait_healthy()
        with pods.client(0) as c:
            equal(c("SET", "before", "names"), "OK")
        for container, environment in zip(pods.containers, named, strict=True):
            container.stop()
            container.environment = environment
        pods.readdress([0, 1, 2])
        survives_new_addresses(pods)
        with pods.client(0) as c:
            equal(c("GET", "before"), b"names")
    finally:
        pods.end()


main()
