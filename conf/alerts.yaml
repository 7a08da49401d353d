# Prometheus's alerts for Holdfast. In prometheus.yml:
#
#   rule_files: [alerts.yaml]
#   scrape_configs:
#     - job_name: holdfast
#       static_configs: [{targets: ["10.0.0.1:7380", "10.0.0.2:7380", "10.0.0.3:7380"]}]
#
# The job has to be called holdfast, or something with that in it.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastNodeDown
        expr: up{job=~".*holdfast.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} doesn't answer"
          description: "While a majority of the nodes works, clients are served. One more that fails may end that."

      # A pod that is pending or deleted has no address, and so no `up`.
      - alert: HoldfastNodeUnreachable
        expr: max by (job) (holdfast_cluster_unreachable_nodes) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A node of {{ $labels.job }} is gone, or cut off from the others"
          description: "CLUSTER NODES shows it with the flag fail?. Start it, or remove it if it has been replaced."

      # It ends after a day, also if the cluster was removed on purpose.
      - alert: HoldfastAllNodesGone
        expr: count by (job) (max_over_time(up{job=~".*holdfast.*"}[1d])) unless count by (job) (up)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus finds no node of {{ $labels.job }} any more"
          description: "If the cluster is meant to run, look for pods that are pending or deleted."

      - alert: HoldfastNoLeader
        expr: holdfast_server_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader of partition {{ $labels.partition }}"
          description: "Requests for its keys aren't answered there. Either a majority of the nodes is gone, or this one doesn't reach them."

      - alert: HoldfastLeaderChanges
        expr: increase(holdfast_server_leader_changes_seen_total[15m]) >= 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Partition {{ $labels.partition }} had {{ $value | printf \"%.0f\" }} new leaders in 15 minutes"
          description: "Look for a slow disk or network, or a node without enough CPU. The log of each node says when it won and lost."

      - alert: HoldfastFailedProposals
        expr: increase(holdfast_server_proposals_failed_total[15m]) >= 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lost writes of partition {{ $labels.partition }} on their way to a majority"
          description: "It was paused or cut off while it led. The lost_writes counters of its INFO show whether its clients got INDOUBT."

      - alert: HoldfastInternalErrors
        expr: increase(holdfast_partition_internal_errors_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Commands have met a fault of {{ $labels.instance }}, and were answered with an error"
          description: "They have changed nothing. The server's log says which they were: please report it."

      - alert: HoldfastSlowDisk
        expr: histogram_quantile(0.99, rate(holdfast_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} to make a write durable"
          description: "Of 100 writes, the slowest takes so long."

      - alert: HoldfastSlowNetwork
        expr: histogram_quantile(0.99, rate(holdfast_network_peer_round_trip_time_seconds_bucket[5m])) > 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "From {{ $labels.instance }} to node {{ $labels.To }} and back takes {{ $value | humanizeDuration }}"

      - alert: HoldfastDiskFull
        expr: holdfast_disk_free_bytes < holdfast_disk_reserve_bytes
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes: {{ $value | humanize1024 }}B are free on its disk"
          description: "Deleting works, and so do reads."

      - alert: HoldfastDiskFillsUp
        expr: predict_linear(holdfast_disk_free_bytes[1h], 4 * 3600) < holdfast_disk_reserve_bytes
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full in less than 4 hours, if this goes on"

      - alert: HoldfastStoreDamaged
        expr: time() - (holdfast_store_damage_last_timestamp_seconds > 0) < 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found damaged data within the last day"
          description: "Its log names the file. A cluster repairs that by itself. Look at the disk's health, and replace it if this happens again."

      - alert: HoldfastDamageStays
        expr: holdfast_stores_damaged > 0
        for: 6m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} can't replace a damaged store"
          description: "Its memory may be the last sound copy, so don't restart it. Start the nodes that are down, or save its keys: docs/repair.md."

      - alert: HoldfastRepairStalls
        expr: holdfast_partition_repairing == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} doesn't get partition {{ $labels.partition }} back"
          description: "That needs a leader with a sound store, and room for a second copy on this disk. Read the logs of both nodes."

      - alert: HoldfastCopiesDiffer
        expr: max by (job) (holdfast_check_differing_partitions) > 0
        labels: {severity: critical}
        annotations:
          summary: "The copies of a partition differ"
          description: "CLUSTER CHECK names the nodes and slots. Nothing is replaced by itself: docs/repair.md."

      - alert: HoldfastStandbyLags
        expr: holdfast_standby_lag_seconds > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.instance }} is {{ $value | humanizeDuration }} behind"
          description: "A disaster may lose the writes of that time. Look at the link between the regions: docs/standby.md."

      # For the default scrub-interval. Leave it out where that is 0.
      - alert: HoldfastScrubOverdue
        expr: time() - holdfast_scrub_last_timestamp_seconds > 2 * 86400 and redis_uptime_in_seconds > 3600
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} doesn't finish reading its stores"
          description: "Damage may go unnoticed. Raise scrub-rate."

      - alert: HoldfastLogArchiveFails
        expr: holdfast_log_archive_status == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't write its archive of the log"
          description: "Restoring to a moment ends with what is there. The files wait in the data directory, which fills up meanwhile. Look at log-archive-dir: is it there, and may the server's user write there?"

      # Only where backups are made. A node that was started anew has forgotten them.
      - alert: HoldfastBackupIsOld
        expr: time() - max by (job) (max_over_time(holdfast_backup_last_timestamp_seconds[7d]) > 0) > 2 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          description: "Look at what the job that runs holdfast --backup has printed."

      # Where Holdfast is to make no backups, give its targets the label backups: none.
      - alert: HoldfastNoBackup
        expr: >
          max by (job) (max_over_time(holdfast_backup_last_timestamp_seconds{backups!="none"}[1h])) == 0
          unless max by (job) (max_over_time(holdfast_backup_last_timestamp_seconds[7d])) > 0
        for: 2d
        labels: {severity: warning}
        annotations:
          summary: "No backup of {{ $labels.job }} has succeeded"
          description: "Look at what the job that runs holdfast --backup has printed, or set one up."

      # A node doesn't learn that the upload of its backup has failed. Needs the chart, and kube-state-metrics.
      - alert: HoldfastBackupJobFails
        expr: >
          time() - max by (namespace, cronjob) (kube_cronjob_status_last_successful_time or kube_cronjob_created) > 2 * 86400
          and on (namespace, cronjob) label_replace(holdfast_backup_last_timestamp_seconds, "cronjob", "$1", "backups", "(.+)")
        labels: {severity: warning}
        annotations:
          summary: "The CronJob {{ $labels.cronjob }} in {{ $labels.namespace }} hasn't succeeded for {{ $value | humanizeDuration }}"
          description: "Read the log of its last pod."

      # Not before the last fifth of its lifetime, since a short-lived one is always near its end.
      - alert: HoldfastCertificateExpires
        expr: >
          (holdfast_tls_certificate_expiry_timestamp_seconds > 0) - time() < clamp_max(
          (holdfast_tls_certificate_expiry_timestamp_seconds - holdfast_tls_certificate_start_timestamp_seconds) / 5, 14 * 86400)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }}, or of its CA, {{ if lt $value 0.0 }}has expired{{ else }}expires in {{ $value | humanizeDuration }}{{ end }}"
          description: "Renew it. If that has been done, the node's log says why it doesn't use the new files."

      # As the console's red and orange. A cache that evicts is as full as it should be.
      - alert: HoldfastWritesRefused
        expr: increase(holdfast_oom_replies_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} answers writes with OOM"
          description: "It has reached maxmemory, and no key can be evicted. Raise maxmemory, or delete keys."

      - alert: HoldfastMemoryFull
        expr: >
          (redis_memory_used_bytes - holdfast_mem_evictable_keys_bytes) / (redis_memory_max_bytes > 0) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "At {{ $labels.instance }}, what can't be evicted fills {{ $value | humanizePercentage }} of maxmemory"
          description: "At 100 % writes are refused."
