#!/usr/bin/python3
"""What the Helm chart makes of its values. Needs micromamba, or Helm in PATH."""

import subprocess

import yaml
from charts import CHART, EVERYTHING, chart_of_fourth_release, shop
from harness import BINARY, ROOT, clean_environment, equal, long, main, temp_dir, test
from kube import program


def helm(*words, values="", chart=CHART) -> subprocess.CompletedProcess:
    return subprocess.run([program("helm"), *words, chart, "-f", "-"], input=values, capture_output=True, text=True, check=False)


def render(values="", chart=CHART, release="holdfast") -> dict[str, dict]:
    """The objects, by kind and name."""
    done = helm("template", release, values=values, chart=chart)
    equal(done.returncode, 0, done.stderr)
    objects = [one for one in yaml.safe_load_all(done.stdout) if one]
    named = {f"{one['kind']}/{one['metadata']['name']}": one for one in objects}
    equal(len(named), len(objects), "no two have one name")
    return named


def at(values: str, path: str):
    """Follows the words of `path` from an object's kind and name, or from `pod` or `container`."""
    path = path.replace("container ", "pod spec containers 0 ", 1).replace("pod ", "StatefulSet/holdfast spec template ", 1)
    found = render(values)
    for word in path.split():
        found = found[int(word)] if word.lstrip("-").isdigit() else found.get(word)
    return found


def options(values: str) -> dict[str, str]:
    """Those that the chart doesn't always set."""
    variables = at(values, "container env")
    first = [variable["name"] for variable in variables].index("HOLDFAST_CLIENT_ANNOUNCE") + 1
    equal(len({variable["name"] for variable in variables}), len(variables), "no two have one name")
    return {one["name"].removeprefix("HOLDFAST_").lower().replace("_", "-"): one.get("value") for one in variables[first:]}


@long
@test
def the_manifest_is_the_default_and_wrong_values_are_refused():
    for values in ("", EVERYTHING):
        done = helm("lint", "--strict", values=values)
        equal(done.returncode, 0, done.stdout)
    rendered = helm("template", "--no-hooks", "holdfast").stdout
    equal(list(yaml.safe_load_all((ROOT / "conf/kubernetes.yaml").read_text())), list(yaml.safe_load_all(rendered)), "after `make manifest`")
    assert f'image: "holdfast:{subprocess.check_output([BINARY, "--version"], text=True).split()[1]}"' in rendered
    for values, cause in (
        ("replicas: 0", "replicas"),
        ("replicaCount: 5", "replicaCount"),
        ("config: {port: 1}", "set by the chart"),
        ("config: {resident_memory: 2gb}", "with dashes"),
        ("backup: {schedule: '@daily'}", "backup.destination"),
        ("metrics: {alerts: true}", "metrics.enabled"),
        ("zones: {enabled: true}", "zones.podLabel"),
        ("podLabels: {app: shop}", "podLabels.app"),
        ("fullnameOverride: Shop", "begin it with a letter"),
        ("cache: yes", "durable"),
        ("{cache: pure, config: {etcd-port: 2379}}", "database 0 on disk"),
        ("image: {tag: 1234e+56}", "tag"),
        ("{cache: pure, resources: null}", "config.maxmemory"),
        ("{cache: pure, config: {maxmemory: 0}}", "config.maxmemory"),
    ):
        done = helm("template", "--kube-version", "1.34.0", "holdfast", values=values)
        assert done.returncode == 1 and cause in done.stderr, done.stderr


@long
@test
def ordinary_forms_of_values_give_what_was_meant():
    claim = "StatefulSet/holdfast spec volumeClaimTemplates 0 spec"
    for values, path, meant in (
        ("image: {tag: 20270102}", "container image", "holdfast:20270102"),
        ("image: {tag: a, digest: 'sha256:12'}", "container image", "holdfast@sha256:12"),
        ("image: {pullPolicy: Always}", "Job/holdfast-check spec template spec containers 0 imagePullPolicy", "Always"),
        ("image: {pullSecrets: [{name: a}, 7]}", "pod spec imagePullSecrets", [{"name": "a"}, {"name": "7"}]),
        ("disruptionBudget: {maxUnavailable: 20%}", "PodDisruptionBudget/holdfast spec maxUnavailable", "20%"),
        ("podAnnotations: {port: 7380, scrape: true}", "pod metadata annotations", {"port": "7380", "scrape": "true"}),
        ("{commonLabels: {a: 1, b: 1}, podLabels: {b: 2}}", "pod metadata labels", {"a": "1", "b": "2", "app": "holdfast"}),
        ("commonLabels: {a: 1}", "StatefulSet/holdfast spec selector matchLabels", {"app": "holdfast"}),
        ("jobPodAnnotations: {inject: false}", "Job/holdfast-shrink spec template metadata annotations", {"inject": "false"}),
        ("nodeSelector: {ssd: true}", "pod spec nodeSelector", {"ssd": "true"}),
        ("secret: {name: '2027', clusterSecretKey: 1}", "container env 2 valueFrom secretKeyRef", {"name": "2027", "key": "1"}),
        ("tls: {secretName: '1'}", "pod spec volumes 0 secret secretName", "1"),
        ("storage: {className: '-'}", f"{claim} storageClassName", ""),
        ("storage: {className: '7'}", f"{claim} storageClassName", "7"),
        ("storage: {size: 10000000000}", f"{claim} resources requests storage", "10000000000"),
        ("env: [{name: A, value: 10000000}]", "container env -1", {"name": "A", "value": "10000000"}),
        ("env: [{name: A, value: ''}]", "container env -1", {"name": "A", "value": ""}),
        ("env: [{name: A, valueFrom: {fieldRef: {}}}]", "container env -1", {"name": "A", "valueFrom": {"fieldRef": {}}}),
        ("affinity: {nodeAffinity: {}}", "pod spec affinity", {"nodeAffinity": {}}),
        ("priorityClassName: high", "Job/holdfast-check spec template spec priorityClassName", "high"),
        ("serviceAccount: {create: true}", "pod spec serviceAccountName", "holdfast"),
        ("serviceAccount: {create: true}", "Job/holdfast-check spec template spec serviceAccountName", None),
        ("serviceAccount: {name: own}", "Job/holdfast-check spec template spec serviceAccountName", "own"),
        ("service: {type: LoadBalancer}", "Service/holdfast spec type", "LoadBalancer"),
        ("{metrics: {enabled: true}, tls: {secretName: a}}", "Service/holdfast-nodes spec ports -1 appProtocol", "https"),
        ("podSecurityContext: {fsGroup: 1000680000}", "pod spec securityContext fsGroup", 1000680000),
        ("podSecurityContext: {enabled: false}", "pod spec securityContext fsGroup", None),
        ("podSecurityContext: {runAsUser: null}", "pod spec securityContext runAsUser", None),
    ):
        equal(at(values, path), meant, values)
    equal(options("{resources: null, config: {maxclients: null, resident-memory: null, save: [10000000, 1]}}"), {"save": "10000000 1"})


@long
@test
def maxmemory_follows_the_limit_of_the_pod():
    for values, maxmemory, resident in (
        ("", "1440mb", "1gb"),
        ("resources: {limits: {memory: 1Gi}}", "708mb", "531mb"),
        ("resources: {limits: {memory: 1.5Gi}}", "1074mb", "805mb"),
        ("resources: {limits: {memory: 4G}}", "2701mb", "1gb"),
        ("resources: {limits: {memory: 4000000000}}", "2701mb", "1gb"),
        ("resources: {limits: null}", None, "1gb"),
        ("config: {maxmemory: 0}", "0", "1gb"),
        ("env: [{name: HOLDFAST_MAXMEMORY, value: 1500mb}]", "1500mb", "1gb"),
        ("config: {resident-memory: 1200MB}", "1440mb", "1200MB"),
        ("config: {resident-memory: 1500mb}", None, "1500mb"),
        ("config: {resident-memory: 0}", "1440mb", "0"),
        ("env: [{name: HOLDFAST_RESIDENT_MEMORY, value: 1500mb}]", None, "1500mb"),
        ("env: [{name: HOLDFAST_RESIDENT_MEMORY, value: 500mb}]", "1440mb", "500mb"),
        ("env: [{name: HOLDFAST_RESIDENT_MEMORY, valueFrom: {}}]", None, None),
    ):
        equal([options(values).get(name) for name in ("maxmemory", "resident-memory")], [maxmemory, resident], values)


@long
@test
def a_cache_has_the_options_of_the_manual():
    for values, meant in (
        ("cache: pure", {"memory-databases": "all", "maxmemory-policy": "allkeys-lru"}),
        ("cache: memory", {"memory-databases": "1", "memory-databases-policy": "allkeys-lru"}),
        ("{cache: durable, config: {cache-policy: allkeys-lfu}}", {"cache-databases": "1", "cache-policy": "allkeys-lfu"}),
    ):
        equal(options(values), meant | {"maxmemory": "1440mb"})
        flags = [f"--{name}={value}" for name, value in options(values).items()]
        subprocess.run([BINARY, "--check-config", "--dir", temp_dir(), *flags], env=clean_environment(), check=True, capture_output=True)


@long
@test
def names_stay_and_dependencies_have_their_own():
    def identity(objects: dict[str, dict]) -> dict:
        fields = ("selector", "serviceName", "volumeClaimTemplates", "podManagementPolicy")
        return {name: [one["spec"].get(field) for field in fields] for name, one in objects.items() if one["kind"] != "Job"}

    equal(identity(render()), identity(render(chart=chart_of_fourth_release())))

    def selectors(values: str, *dependencies: dict) -> list[str]:
        objects = render(values, shop(*dependencies), "shop").values()
        return sorted({one["spec"]["selector"]["app"] for one in objects if one["kind"] == "Service"})

    equal(selectors("holdfast: {enabled: true}", {"condition": "holdfast.enabled"}), ["shop-holdfast"])
    equal(selectors("", {"alias": "locks"}, {"alias": "pageCache"}), ["shop-locks", "shop-pagecache"])
    equal(selectors("{a: {fullnameOverride: one}, b: {nameOverride: two}}", {"alias": "a"}, {"alias": "b"}), ["one", "shop-two"])


if __name__ == "__main__":
    main()
