"""The Helm chart, that of release 0.4.0, and a chart that depends on them."""

import shutil
import subprocess
from pathlib import Path

import yaml
from harness import ROOT, temp_dir
from kube import ZONE_LABEL

FOURTH_RELEASE = "b97f2e69"
CHART = ROOT / "conf/helm"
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
commonLabels: {{team: 7}}
podLabels: {{tier: data}}
jobPodLabels: {{sidecar.istio.io/inject: false}}
serviceAccount: {{create: true, annotations: {{role: backups}}}}
service: {{type: NodePort}}
extraVolumes: [{{name: archive, emptyDir: {{}}}}]
extraVolumeMounts: [{{name: archive, mountPath: /archive}}]
"""


def chart_of_fourth_release() -> Path:
    folder = temp_dir()
    files = subprocess.check_output(["git", "archive", FOURTH_RELEASE, "conf"], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", folder], input=files, check=True)
    return folder / "conf/helm"


def shop(*dependencies: dict, chart=CHART) -> Path:
    """Each dependency has more fields of its entry in Chart.yaml."""
    folder = temp_dir() / "shop"
    shutil.copytree(chart, folder / "charts/holdfast")
    version = yaml.safe_load((chart / "Chart.yaml").read_text())["version"]
    entries = [{"name": "holdfast", "version": version} | more for more in dependencies]
    (folder / "Chart.yaml").write_text(yaml.safe_dump({"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": entries}))
    return folder
