#!/usr/bin/env python3
"""/metrics, and what conf/ has for Prometheus and Grafana, tried with a real Prometheus."""

# load: heavy

import json
import re
import shutil
import subprocess
import urllib.parse

from harness import ROOT, equal, long, main, ports, temp_dir, test, wait_for
from nodes import cluster, hand_over, leader_of, others
from web import WebServer, get

SAMPLE = re.compile(r"([a-z_]+[a-z0-9_]*)(?:\{(.*)\})? (-?[0-9.e+-]+)")


def metrics(port: int) -> dict[str, dict[str, float]]:
    """The value of each name and its labels."""
    status, headers, text = get(port, "/metrics")
    equal(status, 200, text)
    equal(headers["Content-Type"], "text/plain; version=0.0.4; charset=utf-8")
    found: dict[str, dict[str, float]] = {}
    for line in text.splitlines():
        if not line.startswith("# "):
            name, labels, value = SAMPLE.fullmatch(line).groups()
            found.setdefault(name, {})[labels or ""] = float(value)
    return found


@test
def they_say_what_info_says():
    server = WebServer(partitions=3, cores=2)
    with server.client() as c:
        for i in range(100):
            c("SET", i, "value")
            c("GET", i)
        c("EXPIRE", 5, 1000)
        c("SELECT", 7)
        c("SET", "other", "value")
        c.error("LPUSH", "other", 1)
        for command in (["MULTI"], ["SET", "other", 2], ["EXEC"]):
            c(*command)
        info = c.info()
        found = metrics(server.http_port)
    for name, field in {
        "redis_connected_clients": "connected_clients",
        "redis_keyspace_hits_total": "keyspace_hits",
        "redis_aof_current_size_bytes": "aof_current_size",
        "holdfast_effects_total": "effects",
        "redis_memory_max_bytes": "maxmemory",
    }.items():
        equal(found[name][""], float(info[field]), name)
    equal(found["redis_commands_total"]['cmd="set"'], 102)
    equal(found["redis_commands_latencies_usec_bucket"]['cmd="get",le="+Inf"'], 100)
    equal(found["redis_errors_total"]['err="WRONGTYPE"'], 1)
    equal(found["redis_db_keys"], {'db="db0"': 100, 'db="db7"': 1})
    equal(found["redis_db_keys_expiring"]['db="db0"'], 1)
    by_partition = found["holdfast_partition_commands_total"]
    equal(len(by_partition), 4)
    # EXPIRE, and the SET and LPUSH behind the SELECT, beside the hundred pairs.
    assert all(by_partition[f'partition="{p}"'] > 30 for p in range(3)), by_partition
    equal(sum(found["holdfast_partition_keys"].values()), 101)
    equal(sum(found["holdfast_partition_transactions_total"].values()), 1)
    assert found["holdfast_disk_wal_fsync_duration_seconds_count"][""] >= 100
    assert found["holdfast_disk_wal_fsync_duration_seconds_sum"][""] > 0


@test
def percentiles_are_those_of_info():
    server = WebServer(latency_tracking_info_percentiles="50 99.9 50")
    with server.client() as c:
        for i in range(100):
            c("SET", i, "value")
        said = dict(pair.split("=") for pair in c.info("latencystats")["latency_percentiles_usec_set"].split(","))
        found = metrics(server.http_port)
        name = "redis_latency_percentiles_usec"
        of_set = {labels: value for labels, value in found[name].items() if labels.startswith('cmd="set"')}
        equal(of_set, {f'cmd="set",quantile="{p}"': float(said[f"p{p}"]) for p in ("50", "99.9")})
        equal(get(server.http_port, "/metrics")[2].count('{cmd="set",quantile="50"}'), 1)
        equal(found[f"{name}_count"]['cmd="set"'], 100)
        equal(found[f"{name}_sum"]['cmd="set"'], found["redis_commands_latencies_usec_sum"]['cmd="set"'])
        c("CONFIG", "SET", "latency-tracking", "no")
        assert name not in metrics(server.http_port)


@test
def the_usual_alerts_for_redis_find_their_names():
    """Those of awesome-prometheus-alerts and of redis_exporter."""
    nodes = cluster(3, own=lambda: {"http_port": ports.take()})
    found = [metrics(node.options["http_port"]) for node in nodes]
    roles = [next(label for label in each["redis_instance_info"]) for each in found]
    equal(sum('role="master"' in label for label in roles), 1)
    # As many replicas as a master has to have.
    assert 3 - sum(each["redis_connected_slaves"][""] for each in found) - 1 <= 0
    for each in found:
        for name in (
            "redis_up",
            "redis_rdb_last_save_timestamp_seconds",
            "redis_total_system_memory_bytes",
            "redis_memory_max_bytes",
            "redis_config_maxmemory",
            "redis_slowlog_length",
            "redis_rejected_connections_total",
            "redis_loading_dump_file",
        ):
            assert name in each, name
        equal(each["redis_config_maxclients"][""], 10_000)
        equal((each["redis_cluster_state"][""], each["redis_cluster_slots_fail"][""]), (1, 0))
        equal(each["redis_cluster_known_nodes"][""], 3)


@test
def they_are_well_formed():
    server = WebServer(partitions=2)
    with server.client() as c:
        c("SET", "a", "b")
        c("GET", "a")
    text = get(server.http_port, "/metrics")[2]
    # That some names of redis_exporter and etcd don't please it is no error.
    done = subprocess.run(["promtool", "check", "metrics"], input=text.encode(), check=False, capture_output=True)
    assert b"error while linting" not in done.stderr, done.stderr.decode()


@test
def they_show_no_data():
    server = WebServer(requirepass="secret-0")
    with server.client(password="secret-0") as c:
        c("SET", "secret-1", "secret-2")
        c("CLIENT", "SETNAME", "secret-3")
        c.error("EVAL", "return redis.error_reply('secret-4 x')", 0)
        c.error("SECRET-5")
        c("SUBSCRIBE", "secret-6")
        text = get(server.http_port, "/metrics")[2]
    assert "secret" not in text.lower(), text
    assert 'err="of scripts"' in text, text


@test
def a_cluster_counts_leaders_and_round_trips():
    nodes = cluster(3, own=lambda: {"http_port": ports.take()})
    first = leader_of(nodes)
    second = others(nodes, first)[0]
    web = second.options["http_port"]
    equal(metrics(web)["holdfast_server_is_leader"]['partition="0"'], 0)
    with first.client() as c:
        hand_over(c, second)
    wait_for("the new leader", lambda: metrics(web)["holdfast_server_is_leader"]['partition="0"'] == 1)
    found = metrics(web)
    assert found["holdfast_server_leader_changes_seen_total"]['partition="0"'] >= 2
    equal(len(found["holdfast_partition_follower_lag"]), 2)
    wait_for(
        "round trips to both others",
        lambda: len([n for n in metrics(web).get("holdfast_network_peer_round_trip_time_seconds_count", {}).values() if n > 3]) == 2,
    )
    # A node that is gone for good takes them along.
    equal(metrics(web)["redis_connected_slaves"][""], 2)
    equal(found["holdfast_cluster_unreachable_nodes"][""], 0)
    first.kill()
    wait_for("it is missed", lambda: metrics(web)["holdfast_cluster_unreachable_nodes"][""] == 1)


class Prometheus:
    """One with the rules of conf/, which looks at these ports every second."""

    def __init__(self, targets: list[int]):
        folder = temp_dir()
        shutil.copy(ROOT / "conf/alerts.yaml", folder)
        hosts = ", ".join(f'"127.0.0.1:{port}"' for port in targets)
        (folder / "prometheus.yml").write_text(
            "global: {scrape_interval: 1s, evaluation_interval: 1s}\n"
            "rule_files: [alerts.yaml]\n"
            f"scrape_configs: [{{job_name: holdfast, static_configs: [{{targets: [{hosts}]}}]}}]\n"
        )
        self.port = ports.take()
        self.process = subprocess.Popen(
            ["prometheus", f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/data", f"--web.listen-address=127.0.0.1:{self.port}"],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.terminate()
        self.process.wait(30)

    def ask(self, what: str, **parameters):
        try:
            status, _, text = get(self.port, f"/api/v1/{what}?{urllib.parse.urlencode(parameters)}")
        except OSError:
            return None
        if status == 503:  # it starts
            return None
        answer = json.loads(text)
        equal(answer["status"], "success", text)
        return answer["data"]

    def query(self, expression: str) -> list:
        data = self.ask("query", query=expression)
        return data["result"] if data else []


def expressions() -> dict[str, str]:
    """What the panels of conf/grafana.json ask for."""
    board = json.loads((ROOT / "conf/grafana.json").read_text())
    found = {}
    for panel in board["panels"]:
        for target in panel.get("targets", []):
            text = target["expr"].replace("$job", "holdfast").replace("$instance", ".*").replace("$__rate_interval", "4s")
            found[f"{panel['title']}: {target['legendFormat']}"] = text
    return found


@long
@test
def a_real_prometheus_reads_them():
    nodes = cluster(3, own=lambda: {"http_port": ports.take()}, maxmemory="1gb", backup_dir=temp_dir())
    with Prometheus([node.options["http_port"] for node in nodes]) as prometheus, nodes[0].client() as c:
        wait_for("all targets", lambda: prometheus.query("sum(up) == 3"), 60)
        missing = expressions()

        def all_panels_have_data() -> bool:
            c("SET", "a", "b")
            c("GET", "a")
            c("GET", "missing")
            c.error("LPUSH", "a", 1)
            for title in [title for title, expression in missing.items() if prometheus.query(expression)]:
                del missing[title]
            return not missing

        try:
            wait_for("data for every panel", all_panels_have_data, 30)
        except AssertionError as error:
            raise AssertionError(f"no data for {missing}") from error
        rules = prometheus.ask("rules")["groups"][0]["rules"]
        equal({rule["health"] for rule in rules}, {"ok"}, str(rules))
        no_backup = 'ALERTS{alertname="HoldfastNoBackup", alertstate="pending"}'
        wait_for("the alert that there is no backup", lambda: prometheus.query(no_backup))
        c("BACKUP", "TO", "first")
        wait_for("its end", lambda: not prometheus.query(no_backup))
        # Other tests may well fill the same disk.
        equal(prometheus.query('ALERTS{alertname!="HoldfastDiskFillsUp"}'), [])
        others(nodes, nodes[0])[0].kill()
        wait_for("the alert of a node that is down", lambda: prometheus.query('ALERTS{alertname="HoldfastNodeDown"}'))


@test
def alerts_come_when_they_should():
    done = subprocess.run(["promtool", "test", "rules", ROOT / "tests/integration/alerts.yaml"], check=False, capture_output=True)
    equal(done.returncode, 0, (done.stdout + done.stderr).decode())


@test
def each_alert_is_tested_for_firing_and_for_silence():
    cases = (ROOT / "tests/integration/alerts.yaml").read_text()
    sound = cases[cases.index("name: All is well") : cases.index("name: Nothing is")]
    for name, rule in re.findall(r"- alert: (\w+)\n(.*?)labels:", (ROOT / "conf/alerts.yaml").read_text(), re.S):
        assert f'alertname="{name}"' in cases, f"{name} never fires"
        for series in re.findall(r"\b(?:up|(?:holdfast|redis|kube)_\w+)\b", rule):
            assert re.search(f"'{series}[{{']", sound), f"{name} is silent for lack of {series}"


if __name__ == "__main__":
    main()
