# Tests of alerts.yml. Each alert is silent at first, and then fires for instance a only.
# Run: promtool test rules alerts-test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: "HamokNoLeader: a short election on b and loading on c do not count"
    interval: 1m
    input_series:
      - {series: 'hamok_has_leader{instance="a"}', values: '1 1 0x5'}
      - {series: 'hamok_has_leader{instance="b"}', values: '1 1 1 1 0 1'}
      - {series: 'hamok_has_leader{instance="c"}', values: '0x6'}
      - {series: 'hamok_state{instance="c",state="loading"}', values: '1x6'}
    alert_rule_test:
      - {alertname: HamokNoLeader, eval_time: 2m}
      - alertname: HamokNoLeader
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a"}
            exp_annotations: {summary: "a has no leader and cannot serve clients."}

  - name: "HamokNoQuorum: two of four is no majority, two of three is"
    interval: 1m
    input_series:
      - {series: 'hamok_voters{instance="a"}', values: '4x6'}
      - {series: 'hamok_voters_up{instance="a"}', values: '2x6'}
      - {series: 'hamok_state{instance="a",state="up"}', values: '1x6'}
      - {series: 'hamok_voters{instance="b"}', values: '3x6'}
      - {series: 'hamok_voters_up{instance="b"}', values: '2x6'}
      - {series: 'hamok_state{instance="b",state="up"}', values: '1x6'}
    alert_rule_test:
      - {alertname: HamokNoQuorum, eval_time: 2m}
      - alertname: HamokNoQuorum
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a"}
            exp_annotations: {summary: "a cannot reach a majority of the voters."}

  - name: "HamokCommitStalled: a short wait on b and the follower c do not count"
    interval: 1m
    input_series:
      - {series: 'hamok_oldest_uncommitted_entry_seconds{instance="a"}', values: '0 30 90 150'}
      - {series: 'hamok_is_leader{instance="a"}', values: '1x3'}
      - {series: 'hamok_oldest_uncommitted_entry_seconds{instance="b"}', values: '3x3'}
      - {series: 'hamok_is_leader{instance="b"}', values: '1x3'}
      - {series: 'hamok_oldest_uncommitted_entry_seconds{instance="c"}', values: '0 30 90 150'}
      - {series: 'hamok_is_leader{instance="c"}', values: '0x3'}
    alert_rule_test:
      - {alertname: HamokCommitStalled, eval_time: 1m}
      - alertname: HamokCommitStalled
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a"}
            exp_annotations: {summary: "a leads, but cannot commit. Run RAFT STATUS on it."}

  - name: "HamokDiskStalled: the disk of b is only slow"
    interval: 1m
    input_series:
      - {series: 'hamok_disk_stalled{instance="a"}', values: '0 1 1 1'}
      - {series: 'hamok_oldest_disk_write_seconds{instance="a"}', values: '0 30 90 150'}
      - {series: 'hamok_disk_stalled{instance="b"}', values: '0x3'}
      - {series: 'hamok_oldest_disk_write_seconds{instance="b"}', values: '1.5x3'}
    alert_rule_test:
      - {alertname: HamokDiskStalled, eval_time: 1m}
      - alertname: HamokDiskStalled
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a"}
            exp_annotations: {summary: "The disk of a completes no writes. Check its volume."}

  - name: "HamokMemberDown: only the leader reports it"
    interval: 1m
    input_series:
      - {series: 'hamok_peer_up{instance="a",peer="2",address="h:6379"}', values: '0x30'}
      - {series: 'hamok_is_leader{instance="a"}', values: '1x30'}
      - {series: 'hamok_peer_up{instance="b",peer="2",address="h:6379"}', values: '0x30'}
      - {series: 'hamok_is_leader{instance="b"}', values: '0x30'}
    alert_rule_test:
      - {alertname: HamokMemberDown, eval_time: 19m}
      - alertname: HamokMemberDown
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a", peer: "2", address: "h:6379"}
            exp_annotations: {summary: "The leader cannot reach node 2 at h:6379."}

  - name: "HamokScrapeFailing: only targets that were Hamok nodes"
    interval: 1m
    input_series:
      - {series: 'up{instance="a"}', values: '1 0x20'}
      - {series: 'hamok_members{instance="a"}', values: '3 stale'}
      - {series: 'up{instance="b"}', values: '1 0x20'}
    alert_rule_test:
      - {alertname: HamokScrapeFailing, eval_time: 5m}
      - alertname: HamokScrapeFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "a does not respond to Prometheus."}

  - name: "HamokNodeFailed: repairing is no failure"
    interval: 1m
    input_series:
      - {series: 'hamok_state{instance="a",state="halted"}', values: '1x5'}
      - {series: 'hamok_state{instance="b",state="repairing"}', values: '1x5'}
    alert_rule_test:
      - {alertname: HamokNodeFailed, eval_time: 0m}
      - alertname: HamokNodeFailed
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a", state: "halted"}
            exp_annotations: {summary: "a is halted. Run RAFT STATUS on it."}

  - name: "HamokNotReady: a restart of five minutes does not count"
    interval: 1m
    input_series:
      - {series: 'hamok_ready{instance="a"}', values: '0x20'}
      - {series: 'hamok_ready{instance="b"}', values: '0x5 1x15'}
    alert_rule_test:
      - {alertname: HamokNotReady, eval_time: 14m}
      - alertname: HamokNotReady
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "a is not ready. See /readyz on it."}

  - name: "HamokEventLoopBlocked: a command of three seconds does not count"
    interval: 1m
    input_series:
      - {series: 'hamok_event_loop_stall_seconds{instance="a"}', values: '0 0 45'}
      - {series: 'hamok_event_loop_stall_seconds{instance="b"}', values: '0 3 3'}
    alert_rule_test:
      - {alertname: HamokEventLoopBlocked, eval_time: 1m}
      - alertname: HamokEventLoopBlocked
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a"}
            exp_annotations: {summary: "The event loop of a has been blocked for over 30 seconds."}

  - name: "HamokFrequentLeaderChanges: one failover does not count"
    interval: 1m
    input_series:
      - {series: 'hamok_leader_changes_seen_total{instance="a"}', values: '0+1x20'}
      - {series: 'hamok_leader_changes_seen_total{instance="b"}', values: '1x5 2x15'}
    alert_rule_test:
      - {alertname: HamokFrequentLeaderChanges, eval_time: 5m}
      - alertname: HamokFrequentLeaderChanges
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "a has seen four or more leader changes in 15 minutes."}

  - name: "HamokFailedCommands: both kinds of reply add up"
    interval: 1m
    input_series:
      - {series: 'hamok_proposals_failed_total{instance="a",reply="clusterdown"}', values: '0+180x30'}
      - {series: 'hamok_proposals_failed_total{instance="a",reply="unknown"}', values: '0+180x30'}
      - {series: 'hamok_proposals_failed_total{instance="b",reply="clusterdown"}', values: '0+180x30'}
    alert_rule_test:
      - {alertname: HamokFailedCommands, eval_time: 14m}
      - alertname: HamokFailedCommands
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "a returns -CLUSTERDOWN or -UNKNOWN over five times a second."}

  - name: "HamokSourceDown: b is in a full sync, and c is a follower"
    interval: 1m
    input_series:
      - {series: 'redis_master_link_up{instance="a"}', values: '0x9'}
      - {series: 'hamok_is_leader{instance="a"}', values: '1x9'}
      - {series: 'hamok_source_state{instance="a",state="stopped"}', values: '1x9'}
      - {series: 'redis_master_link_up{instance="b"}', values: '0x9'}
      - {series: 'hamok_is_leader{instance="b"}', values: '1x9'}
      - {series: 'hamok_source_state{instance="b",state="loading"}', values: '1x9'}
      - {series: 'redis_master_link_up{instance="c"}', values: '0x9'}
      - {series: 'hamok_is_leader{instance="c"}', values: '0x9'}
      - {series: 'hamok_source_state{instance="c",state="stopped"}', values: '1x9'}
    alert_rule_test:
      - {alertname: HamokSourceDown, eval_time: 4m}
      - alertname: HamokSourceDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "a does not replicate from its Redis source. See source_error in INFO."}

  - name: "HamokConfigEditSkipped: the edit on b was applied by a command at once"
    interval: 1m
    input_series:
      - {series: 'hamok_config_edits_skipped{instance="a"}', values: '0 1x5'}
      - {series: 'hamok_config_edits_skipped{instance="b"}', values: '0 0 0 1 0 0'}
    alert_rule_test:
      - {alertname: HamokConfigEditSkipped, eval_time: 1m}
      - alertname: HamokConfigEditSkipped
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "a has skipped an edit of its configuration. See its server log."}

  - name: "HamokConfigEditPending: a rolling restart of twenty minutes does not count"
    interval: 1m
    input_series:
      - {series: 'hamok_config_edits_pending{instance="a"}', values: '1x40'}
      - {series: 'hamok_config_edits_pending{instance="b"}', values: '0x14 1x19 0x5'}
    alert_rule_test:
      - {alertname: HamokConfigEditPending, eval_time: 29m}
      - alertname: HamokConfigEditPending
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "A configuration edit on a waits for other nodes. See its server log."}

  - name: "HamokSlowFsync: a is slow, b is fast"
    interval: 1m
    input_series:
      - {series: 'hamok_log_fsync_duration_seconds_bucket{instance="a",le="0.064"}', values: '0+0x60'}
      - {series: 'hamok_log_fsync_duration_seconds_bucket{instance="a",le="1.024"}', values: '0+600x60'}
      - {series: 'hamok_log_fsync_duration_seconds_bucket{instance="a",le="+Inf"}', values: '0+600x60'}
      - {series: 'hamok_log_fsync_duration_seconds_bucket{instance="b",le="0.064"}', values: '0+600x60'}
      - {series: 'hamok_log_fsync_duration_seconds_bucket{instance="b",le="1.024"}', values: '0+600x60'}
      - {series: 'hamok_log_fsync_duration_seconds_bucket{instance="b",le="+Inf"}', values: '0+600x60'}
    alert_rule_test:
      - {alertname: HamokSlowFsync, eval_time: 9m}
      - alertname: HamokSlowFsync
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "The p99 fsync latency of a is above 0.5 s."}

  - name: "HamokVerySlowFsync: a is slow, b is fast"
    interval: 1m
    input_series:
      - {series: 'hamok_log_fsync_duration_seconds_bucket{instance="a",le="0.064"}', values: '0+0x60'}
      - {series: 'hamok_log_fsync_duration_seconds_bucket{instance="a",le="2.048"}', values: '0+600x60'}
      - {series: 'hamok_log_fsync_duration_seconds_bucket{instance="a",le="+Inf"}', values: '0+600x60'}
      - {series: 'hamok_log_fsync_duration_seconds_bucket{instance="b",le="0.064"}', values: '0+600x60'}
      - {series: 'hamok_log_fsync_duration_seconds_bucket{instance="b",le="2.048"}', values: '0+600x60'}
      - {series: 'hamok_log_fsync_duration_seconds_bucket{instance="b",le="+Inf"}', values: '0+600x60'}
    alert_rule_test:
      - {alertname: HamokVerySlowFsync, eval_time: 9m}
      - alertname: HamokVerySlowFsync
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a"}
            exp_annotations: {summary: "The p99 fsync latency of a is above 1 s."}

  - name: "HamokSlowWrites: a is slow, b is fast"
    interval: 1m
    input_series:
      - {series: 'hamok_write_duration_seconds_bucket{instance="a",le="0.064"}', values: '0+0x60'}
      - {series: 'hamok_write_duration_seconds_bucket{instance="a",le="0.256"}', values: '0+600x60'}
      - {series: 'hamok_write_duration_seconds_bucket{instance="a",le="+Inf"}', values: '0+600x60'}
      - {series: 'hamok_write_duration_seconds_bucket{instance="b",le="0.064"}', values: '0+600x60'}
      - {series: 'hamok_write_duration_seconds_bucket{instance="b",le="0.256"}', values: '0+600x60'}
      - {series: 'hamok_write_duration_seconds_bucket{instance="b",le="+Inf"}', values: '0+600x60'}
    alert_rule_test:
      - {alertname: HamokSlowWrites, eval_time: 9m}
      - alertname: HamokSlowWrites
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "The p99 write latency of a is above 150 ms."}

  - name: "HamokSlowPeer: a is slow, b is fast"
    interval: 1m
    input_series:
      - {series: 'hamok_peer_round_trip_time_seconds_bucket{instance="a",peer="2",le="0.064"}', values: '0+0x60'}
      - {series: 'hamok_peer_round_trip_time_seconds_bucket{instance="a",peer="2",le="0.256"}', values: '0+600x60'}
      - {series: 'hamok_peer_round_trip_time_seconds_bucket{instance="a",peer="2",le="+Inf"}', values: '0+600x60'}
      - {series: 'hamok_peer_round_trip_time_seconds_bucket{instance="b",peer="2",le="0.064"}', values: '0+600x60'}
      - {series: 'hamok_peer_round_trip_time_seconds_bucket{instance="b",peer="2",le="0.256"}', values: '0+600x60'}
      - {series: 'hamok_peer_round_trip_time_seconds_bucket{instance="b",peer="2",le="+Inf"}', values: '0+600x60'}
    alert_rule_test:
      - {alertname: HamokSlowPeer, eval_time: 9m}
      - alertname: HamokSlowPeer
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a", peer: "2"}
            exp_annotations: {summary: "The p99 round trip from the leader to node 2 is above 150 ms."}

  - name: "HamokFollowerLagging: a node that is down is not also lagging"
    interval: 1m
    input_series:
      - {series: 'hamok_peer_lag_seconds{instance="a",peer="2"}', values: '30x15'}
      - {series: 'hamok_peer_up{instance="a",peer="2",address="h:6379"}', values: '1x15'}
      - {series: 'hamok_peer_lag_seconds{instance="a",peer="3"}', values: '30x15'}
      - {series: 'hamok_peer_up{instance="a",peer="3",address="i:6379"}', values: '0x15'}
    alert_rule_test:
      - {alertname: HamokFollowerLagging, eval_time: 9m}
      - alertname: HamokFollowerLagging
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a", peer: "2"}
            exp_annotations: {summary: "Node 2 is over 10 seconds behind the leader."}

  - name: "HamokDiskFull: by free space"
    interval: 1m
    input_series:
      - {series: 'hamok_disk_free_bytes{instance="a"}', values: '6 6 4x5'}
      - {series: 'hamok_disk_size_bytes{instance="a"}', values: '100x7'}
      - {series: 'hamok_disk_full{instance="a"}', values: '0x7'}
    alert_rule_test:
      - {alertname: HamokDiskFull, eval_time: 2m}
      - alertname: HamokDiskFull
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a"}
            exp_annotations: {summary: "The disk of a is at least 95 % full."}

  - name: "HamokDiskFull: by the node's own report"
    interval: 1m
    input_series:
      - {series: 'hamok_disk_full{instance="a"}', values: '0 0 1x5'}
    alert_rule_test:
      - {alertname: HamokDiskFull, eval_time: 2m}
      - alertname: HamokDiskFull
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a"}
            exp_annotations: {summary: "The disk of a is at least 95 % full."}

  - name: "HamokDiskFillingUp: b shrinks as fast but has much space left"
    interval: 1m
    input_series:
      - {series: 'hamok_disk_free_bytes{instance="a"}', values: '300-2x60'}
      - {series: 'hamok_disk_size_bytes{instance="a"}', values: '1000x60'}
      - {series: 'hamok_disk_free_bytes{instance="b"}', values: '900-4x60'}
      - {series: 'hamok_disk_size_bytes{instance="b"}', values: '1000x60'}
    alert_rule_test:
      - {alertname: HamokDiskFillingUp, eval_time: 29m}
      - alertname: HamokDiskFillingUp
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "At the present rate, the disk of a is full within four hours."}

  - name: "HamokDiskLostData: a lapse"
    interval: 1m
    input_series:
      - {series: 'hamok_lapses_total{instance="a"}', values: '0 0 0 1 1'}
      - {series: 'hamok_lapses_total{instance="b"}', values: '0x4'}
    alert_rule_test:
      - {alertname: HamokDiskLostData, eval_time: 2m}
      - alertname: HamokDiskLostData
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "a reports that a disk lost synced data. See its server log."}

  - name: "HamokDiskLostData: a repair after a recent start, but not an old one"
    interval: 1m
    input_series:
      - {series: 'hamok_repairs_total{instance="a"}', values: '_ _ _ 1 1'}
      - {series: 'redis_uptime_in_seconds{instance="a"}', values: '_ _ _ 10 70'}
      - {series: 'hamok_repairs_total{instance="b"}', values: '1x4'}
      - {series: 'redis_uptime_in_seconds{instance="b"}', values: '9000+60x4'}
    alert_rule_test:
      - {alertname: HamokDiskLostData, eval_time: 2m}
      - alertname: HamokDiskLostData
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "a reports that a disk lost synced data. See its server log."}

  - name: "HamokScriptCutShort: every node counts it, and the leader reports it"
    interval: 1m
    input_series:
      - {series: 'hamok_partial_scripts_total{instance="a"}', values: '0 0 1x70'}
      - {series: 'hamok_is_leader{instance="a"}', values: '1x72'}
      - {series: 'hamok_partial_scripts_total{instance="b"}', values: '0 0 1x70'}
      - {series: 'hamok_is_leader{instance="b"}', values: '0x72'}
    alert_rule_test:
      - {alertname: HamokScriptCutShort, eval_time: 1m}
      - alertname: HamokScriptCutShort
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "A script on a made only a part of its writes. See the server log."}
      - {alertname: HamokScriptCutShort, eval_time: 65m}

  - name: "HamokSaveFailed: b is a real Redis"
    interval: 1m
    input_series:
      - {series: 'redis_rdb_last_bgsave_status{instance="a"}', values: '0x20'}
      - {series: 'hamok_members{instance="a"}', values: '3x20'}
      - {series: 'redis_rdb_last_bgsave_status{instance="b"}', values: '0x20'}
    alert_rule_test:
      - {alertname: HamokSaveFailed, eval_time: 14m}
      - alertname: HamokSaveFailed
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "The last snapshot or backup of a failed."}

  - name: "HamokMemoryNearLimit: b evicts, and c has no limit"
    interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes{instance="a"}', values: '95x9'}
      - {series: 'redis_memory_max_bytes{instance="a"}', values: '100x9'}
      - {series: 'hamok_members{instance="a"}', values: '3x9'}
      - {series: 'redis_instance_info{instance="a",maxmemory_policy="noeviction"}', values: '1x9'}
      - {series: 'redis_memory_used_bytes{instance="b"}', values: '95x9'}
      - {series: 'redis_memory_max_bytes{instance="b"}', values: '100x9'}
      - {series: 'hamok_members{instance="b"}', values: '3x9'}
      - {series: 'redis_instance_info{instance="b",maxmemory_policy="allkeys-lru"}', values: '1x9'}
      - {series: 'redis_memory_used_bytes{instance="c"}', values: '95x9'}
      - {series: 'redis_memory_max_bytes{instance="c"}', values: '0x9'}
      - {series: 'hamok_members{instance="c"}', values: '3x9'}
      - {series: 'redis_instance_info{instance="c",maxmemory_policy="noeviction"}', values: '1x9'}
    alert_rule_test:
      - {alertname: HamokMemoryNearLimit, eval_time: 4m}
      - alertname: HamokMemoryNearLimit
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "a uses over 90 % of maxmemory and does not evict keys."}

  - name: "HamokMemoryLow and HamokMemoryFull: only the leader a reports"
    interval: 1m
    input_series:
      - {series: 'hamok_is_leader{instance="a"}', values: '1x9'}
      - {series: 'hamok_memory_low{instance="a"}', values: '0 1x8'}
      - {series: 'hamok_memory_full{instance="a"}', values: '0x3 1 0x4'}
      - {series: 'hamok_is_leader{instance="b"}', values: '0x9'}
      - {series: 'hamok_memory_low{instance="b"}', values: '1x9'}
      - {series: 'hamok_memory_full{instance="b"}', values: '1x9'}
    alert_rule_test:
      - {alertname: HamokMemoryLow, eval_time: 1m}
      - alertname: HamokMemoryLow
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "A node in the cluster of a has little free memory."}
      - {alertname: HamokMemoryFull, eval_time: 3m}
      - alertname: HamokMemoryFull
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a"}
            exp_annotations: {summary: "The cluster of a refuses writes, because a node's memory is full."}
      - {alertname: HamokMemoryFull, eval_time: 8m}

  - name: "HamokSearchIndexUnusable: the indexes of c work"
    interval: 1m
    input_series:
      - {series: 'hamok_search_indexes_out_of_memory{instance="a"}', values: '0 1x5'}
      - {series: 'hamok_search_indexes_disabled{instance="a"}', values: '0x6'}
      - {series: 'hamok_search_indexes_out_of_memory{instance="b"}', values: '0x6'}
      - {series: 'hamok_search_indexes_disabled{instance="b"}', values: '0 1x5'}
      - {series: 'hamok_search_indexes_out_of_memory{instance="c"}', values: '0x6'}
      - {series: 'hamok_search_indexes_disabled{instance="c"}', values: '0x6'}
    alert_rule_test:
      - {alertname: HamokSearchIndexUnusable, eval_time: 1m}
      - alertname: HamokSearchIndexUnusable
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a"}
            exp_annotations: {summary: "A search index on a is out of memory or disabled, so its queries fail."}
          - exp_labels: {severity: "critical", instance: "b"}
            exp_annotations: {summary: "A search index on b is out of memory or disabled, so its queries fail."}

  - name: "HamokCertificateExpiring: it expires 14 days and 5 minutes after the start"
    interval: 1m
    input_series:
      - {series: 'hamok_certificate_expiry_timestamp_seconds{instance="a"}', values: '1209900x9'}
    alert_rule_test:
      - {alertname: HamokCertificateExpiring, eval_time: 4m}
      - alertname: HamokCertificateExpiring
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "A TLS certificate or CA of a expires within 14 days."}

  - name: "HamokShardUnreachable: b is a follower"
    interval: 1m
    input_series:
      - {series: 'hamok_shard_up{instance="a",peer_shard="s"}', values: '1 1 0x5'}
      - {series: 'hamok_is_leader{instance="a"}', values: '1x7'}
      - {series: 'hamok_shard_up{instance="b",peer_shard="s"}', values: '1 1 0x5'}
      - {series: 'hamok_is_leader{instance="b"}', values: '0x7'}
    alert_rule_test:
      - {alertname: HamokShardUnreachable, eval_time: 2m}
      - alertname: HamokShardUnreachable
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a", peer_shard: "s"}
            exp_annotations: {summary: "a cannot reach shard s."}

  - name: "HamokSlotsUnconfirmed: the steps of b are short"
    interval: 1m
    input_series:
      - {series: 'hamok_slots_unconfirmed_seconds{instance="a"}', values: '0 0 10+60x3'}
      - {series: 'hamok_is_leader{instance="a"}', values: '1x5'}
      - {series: 'hamok_slots_unconfirmed_seconds{instance="b"}', values: '0.1x5'}
      - {series: 'hamok_is_leader{instance="b"}', values: '1x5'}
    alert_rule_test:
      - {alertname: HamokSlotsUnconfirmed, eval_time: 2m}
      - alertname: HamokSlotsUnconfirmed
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a"}
            exp_annotations: {summary: "a has given slots to a shard that has not confirmed them."}

  - name: "HamokSlotMigrationStuck: b makes progress"
    interval: 1m
    input_series:
      - {series: 'hamok_slot_migrations_open{instance="a"}', values: '0 0 1x9'}
      - {series: 'hamok_slots_exported_total{instance="a"}', values: '7x11'}
      - {series: 'hamok_is_leader{instance="a"}', values: '1x11'}
      - {series: 'hamok_slot_migrations_open{instance="b"}', values: '1x11'}
      - {series: 'hamok_slots_exported_total{instance="b"}', values: '0+1x11'}
      - {series: 'hamok_is_leader{instance="b"}', values: '1x11'}
    alert_rule_test:
      - {alertname: HamokSlotMigrationStuck, eval_time: 6m}
      - alertname: HamokSlotMigrationStuck
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "A migration from a has moved no slot for five minutes."}

  - name: "HamokSlotMigrationFailed: it fires for an hour"
    interval: 1m
    input_series:
      - {series: 'hamok_slot_migration_failure_timestamp_seconds{instance="a"}', values: '_ _ 120x70'}
      - {series: 'hamok_is_leader{instance="a"}', values: '1x72'}
    alert_rule_test:
      - {alertname: HamokSlotMigrationFailed, eval_time: 1m}
      - {alertname: HamokSlotMigrationFailed, eval_time: 63m}
      - alertname: HamokSlotMigrationFailed
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "A migration from a has failed. Run CLUSTER GETSLOTMIGRATIONS."}

  - name: "HamokSlotsVacant and HamokShardNotJoined: the restore of b takes two minutes"
    interval: 1m
    input_series:
      - {series: 'hamok_slots_vacant{instance="a"}', values: '100x15'}
      - {series: 'hamok_shard_joining{instance="a"}', values: '1x15'}
      - {series: 'hamok_is_leader{instance="a"}', values: '1x15'}
      - {series: 'hamok_slots_vacant{instance="b"}', values: '100 100 0x13'}
      - {series: 'hamok_shard_joining{instance="b"}', values: '1 1 0x13'}
      - {series: 'hamok_is_leader{instance="b"}', values: '1x15'}
    alert_rule_test:
      - {alertname: HamokSlotsVacant, eval_time: 4m}
      - alertname: HamokSlotsVacant
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a"}
            exp_annotations: {summary: "a knows of slots that no shard serves."}
      - {alertname: HamokShardNotJoined, eval_time: 9m}
      - alertname: HamokShardNotJoined
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations: {summary: "The group of a has not joined its cluster. Run INFO cluster."}

  - name: "HamokRebalanceStopped: that of b is running"
    interval: 1m
    input_series:
      - {series: 'hamok_shard_rebalance_state{instance="a",state="waiting"}', values: '1x20'}
      - {series: 'hamok_is_leader{instance="a"}', values: '1x20'}
      - {series: 'hamok_shard_rebalance_state{instance="b",state="running"}', values: '1x20'}
      - {series: 'hamok_is_leader{instance="b"}', values: '1x20'}
    alert_rule_test:
      - {alertname: HamokRebalanceStopped, eval_time: 14m}
      - alertname: HamokRebalanceStopped
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a", state: "waiting"}
            exp_annotations: {summary: "A rebalance or drain has stopped. Run CLUSTER REBALANCE STATUS on a."}

  - name: "HamokCatalogDiffers: each shard reports itself, and a shard in the cluster of b has not reported"
    interval: 1m
    input_series:
      - {series: 'hamok_shard_status{instance="a",shard_id="1",catalog="apart",figures="current"}', values: '1x9'}
      - {series: 'hamok_shard_status{instance="a",shard_id="2",catalog="apart",figures="current"}', values: '1x9'}
      - {series: 'hamok_shard_info{instance="a",shard_id="1",state="member"}', values: '1x9'}
      - {series: 'hamok_shards{instance="a"}', values: '2x9'}
      - {series: 'hamok_is_leader{instance="a"}', values: '1x9'}
      - {series: 'hamok_shard_status{instance="b",shard_id="3",catalog="apart",figures="current"}', values: '1x9'}
      - {series: 'hamok_shard_status{instance="b",shard_id="4",catalog="apart",figures="none"}', values: '1x9'}
      - {series: 'hamok_shard_info{instance="b",shard_id="3",state="member"}', values: '1x9'}
      - {series: 'hamok_shards{instance="b"}', values: '2x9'}
      - {series: 'hamok_is_leader{instance="b"}', values: '1x9'}
    alert_rule_test:
      - {alertname: HamokCatalogDiffers, eval_time: 4m}
      - alertname: HamokCatalogDiffers
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a", shard_id: "1", catalog: "apart", figures: "current"}
            exp_annotations: {summary: "The shard of a lacks the cluster's users, functions or settings."}

  - name: "HamokSingleDataNode: b has a second data node, and c is a single node"
    interval: 1m
    input_series:
      - {series: 'hamok_data_voters_serving{instance="a"}', values: '1x25'}
      - {series: 'hamok_witnesses{instance="a"}', values: '1x25'}
      - {series: 'hamok_is_leader{instance="a"}', values: '1x25'}
      - {series: 'hamok_data_voters_serving{instance="b"}', values: '2x25'}
      - {series: 'hamok_witnesses{instance="b"}', values: '1x25'}
      - {series: 'hamok_is_leader{instance="b"}', values: '1x25'}
      - {series: 'hamok_data_voters_serving{instance="c"}', values: '1x25'}
      - {series: 'hamok_witnesses{instance="c"}', values: '0x25'}
      - {series: 'hamok_is_leader{instance="c"}', values: '1x25'}
    alert_rule_test:
      - {alertname: HamokSingleDataNode, eval_time: 19m}
      - alertname: HamokSingleDataNode
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations:
              summary: "Only a has the data loaded. Its failure would stop the service."

  - name: "HamokWritesPaced: one burst on b does not count"
    interval: 1m
    input_series:
      - {series: 'hamok_successor_slowdowns_total{instance="a"}', values: '0+1x20'}
      - {series: 'hamok_successor_slowdowns_total{instance="b"}', values: '0x5 1x15'}
    alert_rule_test:
      - {alertname: HamokWritesPaced, eval_time: 5m}
      - alertname: HamokWritesPaced
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations:
              summary: "a keeps slowing down writes, because its data follower falls behind."

  - name: "HamokWitnessNotParticipating: b participates, and c is a data node"
    interval: 1m
    input_series:
      - {series: 'hamok_participates{instance="a"}', values: '0x20'}
      - {series: 'hamok_is_witness{instance="a"}', values: '1x20'}
      - {series: 'hamok_participates{instance="b"}', values: '1x20'}
      - {series: 'hamok_is_witness{instance="b"}', values: '1x20'}
      - {series: 'hamok_participates{instance="c"}', values: '0x20'}
      - {series: 'hamok_is_witness{instance="c"}', values: '0x20'}
    alert_rule_test:
      - {alertname: HamokWitnessNotParticipating, eval_time: 14m}
      - alertname: HamokWitnessNotParticipating
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations:
              summary: "The witness a does not participate. See /member on it."

  - name: "HamokWitnessCannotCompact: b is always fetching, but its fetches succeed"
    interval: 1m
    input_series:
      - {series: 'hamok_witness_wanted_index{instance="a"}', values: '7x40'}
      - {series: 'redis_rdb_saves_total{instance="a"}', values: '1x40'}
      - {series: 'hamok_witness_wanted_index{instance="b"}', values: '7+7x40'}
      - {series: 'redis_rdb_saves_total{instance="b"}', values: '1+1x40'}
    alert_rule_test:
      - {alertname: HamokWitnessCannotCompact, eval_time: 29m}
      - alertname: HamokWitnessCannotCompact
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations:
              summary: "The witness a has been waiting for a snapshot for 30 minutes."

  - name: "HamokWitnessFilesUnusable: a scrub error counts after the repair, and a short replacement on b does not"
    interval: 1m
    input_series:
      - {series: 'hamok_witness_scrub_errors_total{instance="a"}', values: '0 0 1x20'}
      - {series: 'hamok_witness_replaces_files{instance="a"}', values: '0 0 1 0x19'}
      - {series: 'hamok_witness_scrub_errors_total{instance="b"}', values: '0x22'}
      - {series: 'hamok_witness_replaces_files{instance="b"}', values: '0x8 1 1 0x11'}
    alert_rule_test:
      - {alertname: HamokWitnessFilesUnusable, eval_time: 4m}
      - alertname: HamokWitnessFilesUnusable
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations:
              summary: "The witness a has found its snapshot or log unusable. See its server log."

  - name: "HamokDataNodesDiverged: it fires at once"
    interval: 1m
    input_series:
      - {series: 'hamok_witness_disagreement_index{instance="a"}', values: '0 0 512'}
      - {series: 'hamok_witness_disagreement_index{instance="b"}', values: '0x2'}
    alert_rule_test:
      - {alertname: HamokDataNodesDiverged, eval_time: 1m}
      - alertname: HamokDataNodesDiverged
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: "critical", instance: "a"}
            exp_annotations:
              summary: "The witness a sees data nodes whose states differ. Keep its directory."

  - name: "HamokDiskFillingUp: on the witness b only the log grows, but on the witness a other files do"
    interval: 1m
    input_series:
      - {series: 'hamok_disk_free_bytes{instance="a"}', values: '900-3x300'}
      - {series: 'hamok_disk_size_bytes{instance="a"}', values: '1000x300'}
      - {series: 'hamok_log_bytes{instance="a"}', values: '50x300'}
      - {series: 'hamok_is_witness{instance="a"}', values: '1x300'}
      - {series: 'hamok_disk_free_bytes{instance="b"}', values: '900-3x300'}
      - {series: 'hamok_disk_size_bytes{instance="b"}', values: '1000x300'}
      - {series: 'hamok_log_bytes{instance="b"}', values: '50+3x300'}
      - {series: 'hamok_is_witness{instance="b"}', values: '1x300'}
    alert_rule_test:
      - {alertname: HamokDiskFillingUp, eval_time: 120m}
      - alertname: HamokDiskFillingUp
        eval_time: 240m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a"}
            exp_annotations:
              summary: "At the present rate, the disk of a is full within four hours."

  - name: "HamokHealthFinding: b has a note, and a finding with an alert of its own"
    interval: 1m
    input_series:
      - {series: 'hamok_health_findings{instance="a",code="maxmemory-reached",severity="no-writes"}', values: '1x9'}
      - {series: 'hamok_health_findings{instance="b",code="config-differs",severity="note"}', values: '1x9'}
      - {series: 'hamok_health_findings{instance="b",code="disk-low",severity="degraded"}', values: '1x9'}
    alert_rule_test:
      - {alertname: HamokHealthFinding, eval_time: 4m}
      - alertname: HamokHealthFinding
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "warning", instance: "a", code: "maxmemory-reached"}
            exp_annotations: {summary: "a reports maxmemory-reached. Run hamok status."}
