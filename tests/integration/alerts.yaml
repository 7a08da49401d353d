# What promtool lets conf/alerts.yaml see, and which alerts it expects then.
evaluation_interval: 1m
rule_files: [../../conf/alerts.yaml]
tests:
  - name: All is well
    interval: 5m
    input_series:
      - {series: 'up{job="holdfast", instance="a"}', values: '1x30'}
      - {series: 'holdfast_cluster_unreachable_nodes{job="holdfast", instance="a"}', values: '0x30'}
      - {series: 'holdfast_server_has_leader{job="holdfast", instance="a", partition="0"}', values: '1x30'}
      - {series: 'holdfast_server_leader_changes_seen_total{job="holdfast", instance="a", partition="0"}', values: '1x30'}
      - {series: 'holdfast_server_proposals_failed_total{job="holdfast", instance="a", partition="0"}', values: '0x30'}
      - {series: 'holdfast_partition_internal_errors_total{job="holdfast", instance="a", partition="0"}', values: '1x30'}
      - {series: 'holdfast_partition_repairing{job="holdfast", instance="a", partition="0"}', values: '0x9 1 1 0x30'}
      - {series: 'holdfast_disk_wal_fsync_duration_seconds_bucket{job="holdfast", instance="a", le="0.0001"}', values: '0+100x30'}
      - {series: 'holdfast_disk_wal_fsync_duration_seconds_bucket{job="holdfast", instance="a", le="+Inf"}', values: '0+100x30'}
      - {series: 'holdfast_network_peer_round_trip_time_seconds_bucket{job="holdfast", instance="a", le="0.0001"}', values: '0+100x30'}
      - {series: 'holdfast_network_peer_round_trip_time_seconds_bucket{job="holdfast", instance="a", le="+Inf"}', values: '0+100x30'}
      - {series: 'holdfast_disk_free_bytes{job="holdfast", instance="a"}', values: '9000000000-1000000x30'}
      - {series: 'holdfast_disk_reserve_bytes{job="holdfast", instance="a"}', values: '268435456x30'}
      - {series: 'holdfast_log_archive_status{job="holdfast", instance="a"}', values: '1x30'}
      - {series: 'redis_memory_used_bytes{job="holdfast", instance="a"}', values: '99x30'}
      - {series: 'redis_memory_max_bytes{job="holdfast", instance="a"}', values: '0x30'}
      - {series: 'holdfast_mem_evictable_keys_bytes{job="holdfast", instance="a"}', values: '0x30'}
      - {series: 'holdfast_oom_replies_total{job="holdfast", instance="a"}', values: '3x30'}
      - {series: 'holdfast_store_damage_last_timestamp_seconds{job="holdfast", instance="a"}', values: '0x30'}
      - {series: 'holdfast_stores_damaged{job="holdfast", instance="a"}', values: '0x30'}
      - {series: 'holdfast_check_differing_partitions{job="holdfast", instance="a"}', values: '0x30'}
      - {series: 'holdfast_scrub_last_timestamp_seconds{job="holdfast", instance="a"}', values: '0+300x30'}
      - {series: 'redis_uptime_in_seconds{job="holdfast", instance="a"}', values: '0+300x30'}
      - {series: 'holdfast_standby_lag_seconds{job="holdfast", instance="a"}', values: '0.3x30'}
      - {series: 'holdfast_backup_last_timestamp_seconds{job="holdfast", instance="a", namespace="shop", backups="holdfast-backup"}', values: '1+300x30'}
      - {series: 'kube_cronjob_created{namespace="shop", cronjob="holdfast-backup"}', values: '0x30'}
      - {series: 'kube_cronjob_status_last_successful_time{namespace="shop", cronjob="holdfast-backup"}', values: '1+300x30'}
      - {series: 'holdfast_tls_certificate_start_timestamp_seconds{job="holdfast", instance="a"}', values: '0x30'}
      - {series: 'holdfast_tls_certificate_expiry_timestamp_seconds{job="holdfast", instance="a"}', values: '7776000x30'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[2h])
        eval_time: 2h
  - name: Nothing is
    interval: 1m
    input_series:
      - {series: 'up{job="my-holdfast", instance="a"}', values: '0x60'}
      - {series: 'holdfast_server_has_leader{partition="0"}', values: '0x60'}
      - {series: 'holdfast_server_leader_changes_seen_total{partition="0"}', values: '0+1x60'}
      - {series: 'holdfast_server_proposals_failed_total{partition="0"}', values: '0+1x60'}
      - {series: 'holdfast_partition_internal_errors_total{partition="0"}', values: '0+1x60'}
      - {series: 'holdfast_disk_wal_fsync_duration_seconds_bucket{le="0.8192"}', values: '0+90x60'}
      - {series: 'holdfast_disk_wal_fsync_duration_seconds_bucket{le="1.6384"}', values: '0+100x60'}
      - {series: 'holdfast_disk_wal_fsync_duration_seconds_bucket{le="+Inf"}', values: '0+100x60'}
      - {series: 'holdfast_network_peer_round_trip_time_seconds_bucket{To="b", le="0.2048"}', values: '0+90x60'}
      - {series: 'holdfast_network_peer_round_trip_time_seconds_bucket{To="b", le="0.4096"}', values: '0+100x60'}
      - {series: 'holdfast_network_peer_round_trip_time_seconds_bucket{To="b", le="+Inf"}', values: '0+100x60'}
      - {series: 'holdfast_log_archive_status', values: '0x60'}
      - {series: 'holdfast_disk_free_bytes', values: '9000000000-100000000x60'}
      - {series: 'holdfast_disk_reserve_bytes', values: '268435456x60'}
      - {series: 'redis_memory_used_bytes{job="holdfast"}', values: '95x60'}
      - {series: 'redis_memory_max_bytes{job="holdfast"}', values: '100x60'}
      # A small cache goes on evicting beside a queue that fills the memory.
      - {series: 'holdfast_mem_evictable_keys_bytes{job="holdfast"}', values: '2x60'}
      - {series: 'redis_evicted_keys_total{job="holdfast"}', values: '0+5x60'}
      - {series: 'holdfast_oom_replies_total{job="holdfast"}', values: '0x55 1x4'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 59m
        exp_samples:
          - {labels: '{alertname="HoldfastNodeDown"}', value: 1}
          - {labels: '{alertname="HoldfastNoLeader"}', value: 1}
          - {labels: '{alertname="HoldfastLeaderChanges"}', value: 1}
          - {labels: '{alertname="HoldfastFailedProposals"}', value: 1}
          - {labels: '{alertname="HoldfastInternalErrors"}', value: 1}
          - {labels: '{alertname="HoldfastSlowDisk"}', value: 1}
          - {labels: '{alertname="HoldfastSlowNetwork"}', value: 1}
          - {labels: '{alertname="HoldfastDiskFillsUp"}', value: 1}
          - {labels: '{alertname="HoldfastLogArchiveFails"}', value: 1}
          - {labels: '{alertname="HoldfastMemoryFull"}', value: 1}
          - {labels: '{alertname="HoldfastWritesRefused"}', value: 1}
  - name: One disk rots, the other doesn't
    interval: 5m
    input_series:
      - {series: 'holdfast_store_damage_last_timestamp_seconds{job="bad"}', values: '1+300x900'}
      - {series: 'holdfast_store_damage_last_timestamp_seconds{job="good"}', values: '1x900'}
      - {series: 'holdfast_stores_damaged{job="bad"}', values: '1x900'}
      - {series: 'holdfast_stores_damaged{job="good"}', values: '0x900'}
      - {series: 'holdfast_partition_repairing{job="bad"}', values: '1x900'}
      - {series: 'holdfast_partition_repairing{job="good"}', values: '0x900'}
      - {series: 'holdfast_check_differing_partitions{job="bad"}', values: '1x900'}
      - {series: 'holdfast_check_differing_partitions{job="good"}', values: '0x900'}
      - {series: 'holdfast_scrub_last_timestamp_seconds{job="bad"}', values: '0x900'}
      - {series: 'holdfast_scrub_last_timestamp_seconds{job="good"}', values: '0+300x900'}
      - {series: 'redis_uptime_in_seconds{job="bad"}', values: '0+300x900'}
      - {series: 'redis_uptime_in_seconds{job="good"}', values: '0+300x900'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 74h
        exp_samples:
          - {labels: '{alertname="HoldfastStoreDamaged", job="bad"}', value: 1}
          - {labels: '{alertname="HoldfastDamageStays", job="bad"}', value: 1}
          - {labels: '{alertname="HoldfastRepairStalls", job="bad"}', value: 1}
          - {labels: '{alertname="HoldfastCopiesDiffer", job="bad"}', value: 1}
          - {labels: '{alertname="HoldfastScrubOverdue", job="bad"}', value: 1}
  - name: One standby is cut off, and one was behind for a moment
    interval: 1m
    input_series:
      - {series: 'holdfast_standby_lag_seconds{instance="cut"}', values: '0+60x5'}
      - {series: 'holdfast_standby_lag_seconds{instance="near"}', values: '0.3 0.3 0.3 40 0.3'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="HoldfastStandbyLags", instance="cut"}', value: 1}
  - name: A full disk, and a cache that is as full as it should be
    interval: 1m
    input_series:
      - {series: 'holdfast_disk_free_bytes', values: '268435455x10'}
      - {series: 'holdfast_disk_reserve_bytes', values: '268435456x10'}
      - {series: 'redis_memory_used_bytes{job="holdfast"}', values: '100x10'}
      - {series: 'redis_memory_max_bytes{job="holdfast"}', values: '100x10'}
      - {series: 'holdfast_mem_evictable_keys_bytes{job="holdfast"}', values: '80x10'}
      - {series: 'holdfast_oom_replies_total{job="holdfast"}', values: '0x10'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HoldfastDiskFull"}', value: 1}
  - name: The nightly backup has stopped, and one node was started anew
    interval: 1h
    input_series:
      - {series: 'holdfast_backup_last_timestamp_seconds{job="holdfast", instance="a"}', values: '3600x10 0x60'}
      - {series: 'holdfast_backup_last_timestamp_seconds{job="holdfast", instance="b"}', values: '0x70'}
      - {series: 'holdfast_backup_last_timestamp_seconds{job="cache", instance="c", backups="none"}', values: '0x70'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 48h
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 50h
        exp_samples:
          - {labels: '{alertname="HoldfastBackupIsOld", job="holdfast"}', value: 1}
  - name: No backup has ever succeeded, or none has arrived
    interval: 5m
    input_series:
      - {series: 'holdfast_backup_last_timestamp_seconds{job="never"}', values: '0x700'}
      - {series: 'holdfast_backup_last_timestamp_seconds{job="sent", namespace="shop", backups="sent-backup"}', values: '1+300x700'}
      - {series: 'kube_cronjob_created{namespace="shop", cronjob="sent-backup"}', values: '0x700'}
      - {series: 'holdfast_backup_last_timestamp_seconds{job="good", namespace="shop", backups="good-backup"}', values: '0x288 86400x412'}
      - {series: 'kube_cronjob_created{namespace="shop", cronjob="good-backup"}', values: '0x700'}
      - {series: 'kube_cronjob_status_last_successful_time{namespace="shop", cronjob="good-backup"}', values: '_x288 86400x412'}
      - {series: 'kube_cronjob_created{namespace="shop", cronjob="of-another-program"}', values: '0x700'}
      - {series: 'kube_cronjob_created{namespace="other", cronjob="sent-backup"}', values: '0x700'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 47h
      - expr: count by (alertname, job, namespace, cronjob) (ALERTS{alertstate="firing"})
        eval_time: 49h
        exp_samples:
          - {labels: '{alertname="HoldfastNoBackup", job="never"}', value: 1}
          - {labels: '{alertname="HoldfastBackupJobFails", namespace="shop", cronjob="sent-backup"}', value: 1}
  - name: One pod is gone, all pods are gone, and a cluster is restarted
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast/one", instance="a"}', values: '1x30'}
      - {series: 'up{job="holdfast/one", instance="b"}', values: '1x9 stale'}
      - {series: 'holdfast_cluster_unreachable_nodes{job="holdfast/one", instance="a"}', values: '0x9 1x20'}
      - {series: 'up{job="holdfast/all", instance="a"}', values: '1x9 stale'}
      - {series: 'up{job="holdfast/restarted", instance="a"}', values: '1x9 stale _ 1x20'}
      - {series: 'holdfast_cluster_unreachable_nodes{job="holdfast/restarted", instance="a"}', values: '0x6 1x2 0x20'}
      - {series: 'up{job="other", instance="a"}', values: '1x9 stale'}
    promql_expr_test:
      - expr: count by (alertname, job) (count_over_time(ALERTS{alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="HoldfastNodeUnreachable", job="holdfast/one"}', value: 1}
          - {labels: '{alertname="HoldfastAllNodesGone", job="holdfast/all"}', value: 1}
  - name: Certificates near their end
    interval: 1m
    input_series:
      # Of 90 days, 13 or 15 are left.
      - {series: 'holdfast_tls_certificate_start_timestamp_seconds{instance="forgotten"}', values: '-6652800x10'}
      - {series: 'holdfast_tls_certificate_expiry_timestamp_seconds{instance="forgotten"}', values: '1123200x10'}
      - {series: 'holdfast_tls_certificate_start_timestamp_seconds{instance="in time"}', values: '-6480000x10'}
      - {series: 'holdfast_tls_certificate_expiry_timestamp_seconds{instance="in time"}', values: '1296000x10'}
      # Of 24 hours, 8 are left.
      - {series: 'holdfast_tls_certificate_start_timestamp_seconds{instance="short-lived"}', values: '-57600x10'}
      - {series: 'holdfast_tls_certificate_expiry_timestamp_seconds{instance="short-lived"}', values: '28800x10'}
      - {series: 'holdfast_tls_certificate_start_timestamp_seconds{instance="without TLS"}', values: '0x10'}
      - {series: 'holdfast_tls_certificate_expiry_timestamp_seconds{instance="without TLS"}', values: '0x10'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HoldfastCertificateExpires", instance="forgotten"}', value: 1}
