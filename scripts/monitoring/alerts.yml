# Prometheus alerting rules for Hamok. docs/reference/monitoring.md explains each alert.
#
# Every rule works on one node's series, so the rules do not depend on job names, and several clusters can share one
# Prometheus. `and hamok_members` keeps a rule on redis_ metrics from matching real Redis servers.
# Test with: promtool test rules alerts-test.yml
groups:
  - name: hamok-availability
    rules:
      - alert: HamokNoLeader
        expr: hamok_has_leader == 0 unless ignoring (state) hamok_state{state=~"loading|joining|removed"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader and cannot serve clients."
      - alert: HamokNoQuorum
        expr: >-
          hamok_voters_up <= floor(hamok_voters / 2)
          and ignoring (state) hamok_state{state=~"up|repairing"}
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a majority of the voters."
      - alert: HamokCommitStalled
        expr: hamok_oldest_uncommitted_entry_seconds > 10 and hamok_is_leader == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} leads, but cannot commit. Run RAFT STATUS on it."
      - alert: HamokDiskStalled
        expr: hamok_disk_stalled == 1 and hamok_oldest_disk_write_seconds > 10
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} completes no writes. Check its volume."
      - alert: HamokMemberDown
        expr: hamok_peer_up == 0 and ignoring (peer, address) hamok_is_leader == 1
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "The leader cannot reach node {{ $labels.peer }} at {{ $labels.address }}."
      - alert: HamokScrapeFailing
        expr: up == 0 and on (job, instance) last_over_time(hamok_members[1d])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not respond to Prometheus."
      - alert: HamokNodeFailed
        expr: hamok_state{state=~"damaged|halted"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is {{ $labels.state }}. Run RAFT STATUS on it."
      - alert: HamokNotReady
        expr: hamok_ready == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready. See /readyz on it."
      - alert: HamokEventLoopBlocked
        expr: hamok_event_loop_stall_seconds > 30
        labels: {severity: critical}
        annotations:
          summary: "The event loop of {{ $labels.instance }} has been blocked for over 30 seconds."
      - alert: HamokFrequentLeaderChanges
        expr: increase(hamok_leader_changes_seen_total[15m]) >= 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen four or more leader changes in 15 minutes."
      - alert: HamokFailedCommands
        expr: sum without (reply) (rate(hamok_proposals_failed_total[5m])) > 5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} returns -CLUSTERDOWN or -UNKNOWN over five times a second."
      - alert: HamokSourceDown
        expr: >-
          (redis_master_link_up == 0 and hamok_is_leader == 1)
          unless ignoring (state) hamok_source_state{state=~"none|loading"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not replicate from its Redis source. See source_error in INFO."
      - alert: HamokConfigEditSkipped
        expr: hamok_config_edits_skipped > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has skipped an edit of its configuration. See its server log."
      - alert: HamokConfigEditPending
        expr: hamok_config_edits_pending > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "A configuration edit on {{ $labels.instance }} waits for other nodes. See its server log."
      - alert: HamokHealthFinding
        # Without the codes that other rules cover, so that a new code alerts by default.
        expr: >-
          hamok_health_findings{severity!~"note|healthy|following",
          code!~"bootstrapping|joining|loading|not-ready|catching-up|building-indexes|stopping|damaged|diverged|halted",
          code!~"down|being-replaced|lagging|slows-writes|no-quorum|no-leader|no-candidate|no-commit|no-agreement",
          code!~"disk-.*|disks-full|save-failed|fetch-failed|memory-low|memory-full|index-.*|certificate-.*|source-.*",
          code!~"witness-incomplete|edit-skipped|removal-pending|migration-failed|rebalance-failed",
          code!~"slots-.*|shard-(joining|refused|unreachable)|shards-.*|other-shard-.*"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.code }}. Run hamok status."

  - name: hamok-witnesses
    rules:
      - alert: HamokSingleDataNode
        expr: hamok_data_voters_serving == 1 and hamok_witnesses > 0 and hamok_is_leader == 1
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $labels.instance }} has the data loaded. Its failure would stop the service."
      - alert: HamokWritesPaced
        expr: increase(hamok_successor_slowdowns_total[15m]) >= 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps slowing down writes, because its data follower falls behind."
      - alert: HamokWitnessNotParticipating
        expr: hamok_participates == 0 and hamok_is_witness == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The witness {{ $labels.instance }} does not participate. See /member on it."
      - alert: HamokWitnessCannotCompact
        expr: hamok_witness_wanted_index > 0 and changes(redis_rdb_saves_total[5m]) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The witness {{ $labels.instance }} has been waiting for a snapshot for 30 minutes."
      - alert: HamokWitnessFilesUnusable
        expr: increase(hamok_witness_scrub_errors_total[1h]) > 0 or hamok_witness_replaces_files == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The witness {{ $labels.instance }} has found its snapshot or log unusable. See its server log."
      - alert: HamokDataNodesDiverged
        expr: hamok_witness_disagreement_index > 0
        labels: {severity: critical}
        annotations:
          summary: "The witness {{ $labels.instance }} sees data nodes whose states differ. Keep its directory."

  - name: hamok-shards
    rules:
      - alert: HamokShardUnreachable
        expr: hamok_shard_up == 0 and ignoring (peer_shard) hamok_is_leader == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach shard {{ $labels.peer_shard }}."
      - alert: HamokSlotsUnconfirmed
        expr: hamok_slots_unconfirmed_seconds > 30 and hamok_is_leader == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has given slots to a shard that has not confirmed them."
      - alert: HamokSlotMigrationStuck
        expr: >-
          hamok_slot_migrations_open > 0 and changes(hamok_slots_exported_total[5m]) == 0
          and hamok_is_leader == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A migration from {{ $labels.instance }} has moved no slot for five minutes."
      - alert: HamokSlotMigrationFailed
        expr: time() - hamok_slot_migration_failure_timestamp_seconds < 3600 and hamok_is_leader == 1
        labels: {severity: warning}
        annotations:
          summary: "A migration from {{ $labels.instance }} has failed. Run CLUSTER GETSLOTMIGRATIONS."
      - alert: HamokSlotsVacant
        expr: hamok_slots_vacant > 0 and hamok_is_leader == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows of slots that no shard serves."
      - alert: HamokShardNotJoined
        expr: hamok_shard_joining == 1 and hamok_is_leader == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The group of {{ $labels.instance }} has not joined its cluster. Run INFO cluster."
      - alert: HamokRebalanceStopped
        expr: hamok_shard_rebalance_state{state=~"waiting|failed"} and ignoring (state) hamok_is_leader == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A rebalance or drain has stopped. Run CLUSTER REBALANCE STATUS on {{ $labels.instance }}."
      - alert: HamokCatalogDiffers
        expr: >-
          hamok_shard_status{catalog=~"apart|behind",figures="current"}
          and ignoring (condition, catalog, figures, state) hamok_shard_info
          and on (job, instance) (hamok_is_leader == 1 and hamok_shards > 1)
          unless on (job, instance) hamok_shard_status{figures="none"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The shard of {{ $labels.instance }} lacks the cluster's users, functions or settings."

  - name: hamok-latency
    rules:
      - alert: HamokSlowFsync
        expr: histogram_quantile(0.99, rate(hamok_log_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 fsync latency of {{ $labels.instance }} is above 0.5 s."
      - alert: HamokVerySlowFsync
        expr: histogram_quantile(0.99, rate(hamok_log_fsync_duration_seconds_bucket[5m])) > 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The p99 fsync latency of {{ $labels.instance }} is above 1 s."
      - alert: HamokSlowWrites
        expr: histogram_quantile(0.99, rate(hamok_write_duration_seconds_bucket[5m])) > 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 write latency of {{ $labels.instance }} is above 150 ms."
      - alert: HamokSlowPeer
        expr: histogram_quantile(0.99, rate(hamok_peer_round_trip_time_seconds_bucket[5m])) > 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 round trip from the leader to node {{ $labels.peer }} is above 150 ms."
      - alert: HamokFollowerLagging
        expr: hamok_peer_lag_seconds > 10 and ignoring (address) hamok_peer_up == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.peer }} is over 10 seconds behind the leader."

  - name: hamok-resources
    rules:
      - alert: HamokDiskFull
        expr: hamok_disk_full == 1 or hamok_disk_free_bytes / hamok_disk_size_bytes < 0.05
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is at least 95 % full."
      - alert: HamokDiskFillingUp
        # The log grows and shrinks with each compaction, so a trend alone would give false alarms.
        # A witness lets its log fill much of the volume, so there the log counts as free space.
        expr: >-
          (predict_linear(hamok_disk_free_bytes[4h], 4 * 3600) < 0
          and hamok_disk_free_bytes / hamok_disk_size_bytes < 0.4)
          unless (hamok_is_witness == 1
          and predict_linear((hamok_disk_free_bytes + hamok_log_bytes)[4h:1m], 4 * 3600) >= 0)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "At the present rate, the disk of {{ $labels.instance }} is full within four hours."
      - alert: HamokDiskLostData
        expr: increase(hamok_lapses_total[1h]) > 0 or hamok_repairs_total > 0 and redis_uptime_in_seconds < 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports that a disk lost synced data. See its server log."
      - alert: HamokSaveFailed
        expr: redis_rdb_last_bgsave_status == 0 and hamok_members
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The last snapshot or backup of {{ $labels.instance }} failed."
      - alert: HamokScriptCutShort
        expr: increase(hamok_partial_scripts_total[1h]) > 0 and hamok_is_leader == 1
        labels: {severity: warning}
        annotations:
          summary: "A script on {{ $labels.instance }} made only a part of its writes. See the server log."
      - alert: HamokMemoryNearLimit
        expr: >-
          redis_memory_used_bytes / (redis_memory_max_bytes > 0) > 0.9 and hamok_members
          and on (job, instance) redis_instance_info{maxmemory_policy="noeviction"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses over 90 % of maxmemory and does not evict keys."
      - alert: HamokMemoryLow
        expr: hamok_memory_low == 1 and hamok_is_leader == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A node in the cluster of {{ $labels.instance }} has little free memory."
      - alert: HamokMemoryFull
        expr: max_over_time(hamok_memory_full[2m]) == 1 and hamok_is_leader == 1
        labels: {severity: critical}
        annotations:
          summary: "The cluster of {{ $labels.instance }} refuses writes, because a node's memory is full."
      - alert: HamokSearchIndexUnusable
        expr: hamok_search_indexes_out_of_memory + hamok_search_indexes_disabled > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A search index on {{ $labels.instance }} is out of memory or disabled, so its queries fail."
      - alert: HamokCertificateExpiring
        expr: hamok_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A TLS certificate or CA of {{ $labels.instance }} expires within 14 days."
