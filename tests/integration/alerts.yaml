# What promtool lets conf/alerts.yaml see, and which alerts it expects then.
evaluation_interval: 1m
rule_files: [../../conf/alerts.yaml]
tests:
  - name: All is well
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", instance="a"}', values: '1x60'}
      - {series: 'holdfast_server_has_leader{job="holdfast", instance="a", partition="0"}', values: '1x60'}
      - {series: 'holdfast_server_leader_changes_seen_total{job="holdfast", instance="a", partition="0"}', values: '1x60'}
      - {series: 'holdfast_server_proposals_failed_total{job="holdfast", instance="a", partition="0"}', values: '0x60'}
      - {series: 'holdfast_partition_internal_errors_total{job="holdfast", instance="a", partition="0"}', values: '1x60'}
      - {series: 'holdfast_disk_wal_fsync_duration_seconds_bucket{job="holdfast", instance="a", le="0.0001"}', values: '0+100x60'}
      - {series: 'holdfast_disk_wal_fsync_duration_seconds_bucket{job="holdfast", instance="a", le="+Inf"}', values: '0+100x60'}
      - {series: 'holdfast_disk_free_bytes{job="holdfast", instance="a"}', values: '9000000000-1000000x60'}
      - {series: 'holdfast_disk_reserve_bytes{job="holdfast", instance="a"}', values: '268435456x60'}
      - {series: 'holdfast_log_archive_status{job="holdfast", instance="a"}', values: '1x60'}
      - {series: 'redis_memory_used_bytes{job="holdfast", instance="a"}', values: '99x60'}
      - {series: 'redis_memory_max_bytes{job="holdfast", instance="a"}', values: '0x60'}
      - {series: 'holdfast_mem_evictable_keys_bytes{job="holdfast", instance="a"}', values: '0x60'}
      - {series: 'holdfast_oom_replies_total{job="holdfast", instance="a"}', values: '3x60'}
    alert_rule_test:
      - {eval_time: 1h, alertname: HoldfastNodeDown}
      - {eval_time: 1h, alertname: HoldfastNoLeader}
      - {eval_time: 1h, alertname: HoldfastLeaderChanges}
      - {eval_time: 1h, alertname: HoldfastFailedProposals}
      - {eval_time: 1h, alertname: HoldfastInternalErrors}
      - {eval_time: 1h, alertname: HoldfastSlowDisk}
      - {eval_time: 1h, alertname: HoldfastDiskFull}
      - {eval_time: 1h, alertname: HoldfastDiskFillsUp}
      - {eval_time: 1h, alertname: HoldfastLogArchiveFails}
      - {eval_time: 1h, alertname: HoldfastMemoryFull}
      - {eval_time: 1h, alertname: HoldfastWritesRefused}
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
      - expr: count by (job) (ALERTS{alertstate="firing"})
        eval_time: 74h
        exp_samples:
          - {labels: '{job="bad"}', value: 5}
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
      - {series: 'holdfast_backup_last_timestamp_seconds{job="never", instance="c"}', values: '0x70'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 48h
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 50h
        exp_samples:
          - {labels: '{alertname="HoldfastBackupIsOld", job="holdfast"}', value: 1}
