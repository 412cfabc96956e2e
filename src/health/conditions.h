/* conditions.h: one row for each condition that a node can report. This file is included with
 * different definitions of CONDITION, and so has no include guard.
 *
 *   CONDITION(name, code, kind, severity, level, page of the manual, text, advice, further fields)
 *
 * `struct health_row` in health.h explains the columns. Codes are interface: never rename one.
 * Among findings of equal severity, the earlier row comes first. Placeholders:
 *
 *   {node}     the member's name, or this node's in a finding about the group
 *   {value}    what was passed to health_raise()
 *   {missing}  the voters that do not work, with "is" or "are" */
#ifndef CONDITION /* The linter reads this file alone. */
#define CONDITION(...)
#endif
/* clang-format off */

/* --- a member that does not help its group; of several rows, the first applies --- */
CONDITION(BOOTSTRAPPING, "bootstrapping", OUT, DEGRADED, STARTING, "start/cluster.md",
    "{node} waits for the bootstrap", "start all nodes. If this lasts, read the server log of {node}",
    .state = "bootstrapping")
CONDITION(JOINING, "joining", OUT, DEGRADED, STARTING, "operate/membership.md",
    "{node} waits to be admitted", "if this lasts, read the server log of {node}", .state = "joining")
CONDITION(DIVERGED, "diverged", OUT, DEGRADED, CRITICAL, "operate/disaster-recovery.md#diverged-node",
    "{node} has diverged from the other nodes", "keep the data directory of {node}",
    .state = "diverged", .step = HEALTH_STEP_REPLACE)
CONDITION(DAMAGED, "damaged", OUT, DEGRADED, CRITICAL, "operate/disaster-recovery.md",
    "{node} has stopped participating", "keep the data directory of {node}, and read its server log",
    .state = "damaged", .step = HEALTH_STEP_REPLACE)
CONDITION(FILES_DELETED, "files-deleted", OUT, DEGRADED, CRITICAL, "operate/disks.md",
    "the data files of {node} were deleted",
    "if no other node has the data, save it with redis-cli --rdb. Then replace {node}",
    .state = "disk stalled", .step = HEALTH_STEP_REPLACE)
CONDITION(DISK_FULL, "disk-full", OUT, DEGRADED, WARNING, "operate/disks.md#disk-full",
    "{node} has a full disk", "free space on {node}, or enlarge its volume. Do not delete Raft log files",
    .state = "disk full", .votes = true)
CONDITION(DISK_STALLED, "disk-stalled", OUT, DEGRADED, WARNING, "operate/disks.md#a-disk-that-does-not-respond",
    "{node} has a disk that does not respond", "check the volume of {node}",
    .state = "disk stalled", .step = HEALTH_STEP_REPLACE)
CONDITION(REMOVED, "removed", OUT, DEGRADED, CRITICAL, "operate/membership.md",
    "{node} was removed from its cluster", "stop {node}, and connect to a remaining member", .state = "removed")
CONDITION(HALTED, "halted", OUT, DEGRADED, CRITICAL, "operate/disaster-recovery.md#crashing-commands",
    "{node} is halted at a command that crashes it", "if {node} stays halted, run RAFT STATUS on it",
    .state = "halted")
CONDITION(CONFLICT, "conflict", OUT, DEGRADED, CRITICAL, "operate/disaster-recovery.md#two-clusters-instead-of-one",
    "{node} does not serve, because it is a second cluster beside another one",
    "run RAFT STATUS on {node} for the remedy", .state = "conflict")
CONDITION(REPAIRING, "repairing", OUT, DEGRADED, WARNING, "operate/disaster-recovery.md#corrupt-log-or-snapshot",
    "{node} is repairing corrupt data, and does not vote",
    "keep the other nodes running, and then check the disk of {node}", .state = "repairing")
CONDITION(STOPPING, "stopping", OUT, DEGRADED, WARNING, "",
    "{node} is shutting down", "start {node} again", .state = "not ready")
CONDITION(TWO_CLUSTERS, "two-clusters", OUT, DEGRADED, CRITICAL,
    "operate/disaster-recovery.md#two-clusters-instead-of-one",
    "another cluster answers at the address of {node}",
    "choose the cluster whose data you keep, and restart the other one's nodes with empty data directories",
    .state = "other cluster")
CONDITION(VOLUME_LOST, "volume-lost", OUT, DEGRADED, WARNING, "operate/membership.md#replace-a-lost-volume",
    "{node} runs with an empty data directory", "mount its volume and restart {node}",
    .state = "empty", .step = HEALTH_STEP_READMIT)
CONDITION(LINK_TLS, "peer-tls-failed", OUT, DEGRADED, WARNING, "operate/acl-and-tls.md",
    "the TLS handshake with {node} fails", "renew the certificate of {node}, or correct the nodes' CA file",
    .state = "down")
CONDITION(LINK_REFUSED, "peer-refused", OUT, DEGRADED, WARNING, "operate/membership.md",
    "{node} runs, but the nodes refuse to connect", "read the server log of {node}, and check its raft-secret",
    .state = "not ready")
CONDITION(BEING_REPLACED, "being-replaced", OUT, DEGRADED, WARNING, "operate/membership.md",
    "{node} is down, and {value} is catching up to replace it", "wait, and restart no node meanwhile",
    .state = "down")
CONDITION(DOWN, "down", OUT, DEGRADED, WARNING, "operate/membership.md",
    "{node} is down", "start {node}", .state = "down", .step = HEALTH_STEP_REPLACE)
CONDITION(WITNESS_HELD, "witness-held", OUT, DEGRADED, WARNING, "operate/membership.md",
    "the witness {node} stays a learner, because it would replace the last data node",
    "restart it with raft-role data", .state = "catching up", .step = HEALTH_STEP_REMOVE)
CONDITION(BELOW_FLOOR, "upgrade-unfinished", OUT, DEGRADED, CRITICAL, "operate/upgrade.md",
    "{node} cannot serve, because the cluster has not finished its upgrade to 0.24",
    "start every member, or remove the lost ones", .state = "not ready", .votes = true)
CONDITION(NOT_GAINING, "not-gaining", OUT, DEGRADED, WARNING, "operate/membership.md",
    "{node} shows no progress in catching up", "{value}", .state = "not gaining", .votes = true)
CONDITION(CATCHING_UP, "catching-up", OUT, DEGRADED, STARTING, "operate/membership.md",
    "{node} is catching up{value}", "wait, and restart no node meanwhile", .state = "catching up", .votes = true)
CONDITION(LOADING, "loading", OUT, DEGRADED, STARTING, "",
    "{node} is {value}", "wait until {node} has finished", .state = "loading")
CONDITION(EDITING, "applying-edits", OUT, DEGRADED, STARTING, "operate/configuration.md",
    "{node} is applying its edited configuration{value}",
    "wait. After an error, remove its cause, or undo the edit and restart {node}", .state = "not ready", .votes = true)
CONDITION(NOT_READY, "not-ready", OUT, DEGRADED, STARTING, "operate/monitoring.md",
    "{node} runs, but is not ready", "wait. If this lasts, check the disk of {node}, and its network to the others, "
    "including port + 10000", .state = "not ready", .votes = true)

/* --- why the group does not serve; of several rows, the first applies --- */
CONDITION(QUORUM_LOST, "quorum-lost", OUTAGE, STOPPED, CRITICAL,
    "operate/disaster-recovery.md#recover-from-one-survivor",
    "there is no quorum, because too many members have lost their data directories",
    "mount their volumes and restart them", .purpose = "If their data is lost", .command = "hamok recover")
CONDITION(WITNESS_DISAGREES, "no-agreement", OUTAGE, STOPPED, CRITICAL, "operate/disaster-recovery.md#diverged-node",
    "the data nodes' states differ, and no majority of them agrees",
    "keep the directory of the witness {node}: an export of it can show which state is right")
CONDITION(WITNESS_STUCK, "witness-cannot-hand-over", OUTAGE, STOPPED, CRITICAL, "operate/disaster-recovery.md",
    "no data node has the newest writes, and the snapshot or log of the witness {node} is unusable",
    "repair the disk of {node}, or start the data node that was the leader last")
CONDITION(NO_CANDIDATE, "no-candidate", OUTAGE, STOPPED, CRITICAL, "operate/membership.md",
    "no leader is being elected, and {node} has raft-priority 0",
    "run CONFIG SET raft-priority 1 on {node}, or start a node that may lead")
CONDITION(NO_QUORUM, "no-quorum", OUTAGE, STOPPED, CRITICAL, "operate/disaster-recovery.md#lost-quorum",
    "there is no quorum, because {missing} down{value}",
    "start the missing nodes, or repair the network or their disks. Service resumes when a majority works")
CONDITION(ONLY_WITNESSES, "only-witnesses", OUTAGE, STOPPED, CRITICAL, "operate/witness.md",
    "only witnesses are reachable", "start a data node. Service resumes when it has caught up")
CONDITION(WITNESS_LEADS, "witness-leads", OUTAGE, STOPPED, CRITICAL, "operate/witness.md",
    "the witness {value} leads until a data node has caught up", "wait, and keep {value} running")
CONDITION(NO_LEADER, "no-leader", OUTAGE, STOPPED, WARNING, "operate/membership.md",
    "the group of {node} has no working leader", "try again in a few seconds. If this lasts, check the network "
    "between the nodes, including port + 10000, and their server logs")
CONDITION(NO_COMMIT, "no-commit", OUTAGE, STOPPED, CRITICAL, "operate/disks.md",
    "writes wait, because no entry is being committed", "check the disks of all nodes, and the network between them")

/* --- writes or keys that are refused --- */
CONDITION(DISKS_FULL, "disks-full", SERVING, NO_WRITES, CRITICAL, "operate/disks.md#disk-full",
    "the disk of every node that could lead is full",
    "free space on the nodes, or enlarge their volumes. Do not delete Raft log files")
CONDITION(SAVE_STOPS_WRITES, "save-stops-writes", SERVING, NO_WRITES, CRITICAL, "reference/storage.md#memory-only",
    "the last save of {node} has failed", "read its server log, remove the cause, and run BGSAVE")
CONDITION(RESTORE_PAUSED, "restore-starting", SERVING, NO_WRITES, WARNING, "operate/backup-and-restore.md",
    "a restore is about to replace the data", "wait until hamok restore has ended")
CONDITION(RESTORE_HELD, "restore-held", SERVING, NO_WRITES, CRITICAL, "operate/backup-and-restore.md",
    "an unfinished restore has paused writes, and other shards may have deleted their data",
    "for the earlier data, name the safety backup in the directory hamok-restore",
    .purpose = "To finish it", .command = "hamok restore FILE")
CONDITION(RESTORE_LOADING, "restore-loading", SERVING, STOPPED, STARTING, "operate/backup-and-restore.md",
    "a restore is loading its file", "wait until hamok restore has ended")
CONDITION(RESTORE_UNFINISHED, "restore-unfinished", SERVING, STOPPED, CRITICAL, "operate/backup-and-restore.md",
    "a restore has deleted the data, and has not finished",
    "for the earlier data, name the safety backup in the directory hamok-restore",
    .purpose = "To finish it", .command = "hamok restore FILE")
CONDITION(MEMORY_FULL, "memory-full", SERVING, NO_WRITES, CRITICAL, "operate/sizing.md#a-full-node",
    "the memory of {node} is full", "delete keys, or give {node} more memory",
    .state = "memory full", .step = HEALTH_STEP_FREE_MEMORY)
CONDITION(MAXMEMORY_FULL, "maxmemory-reached", SERVING, NO_WRITES, CRITICAL, "operate/sizing.md",
    "the memory of {node} is full: it has reached maxmemory, and {value}",
    "delete keys, raise maxmemory, or choose an allkeys eviction policy",
    .state = "memory full", .step = HEALTH_STEP_RAISE_LIMIT)
CONDITION(MIN_REPLICAS, "min-replicas", SERVING, NO_WRITES, CRITICAL, "reference/errors.md#noreplicas",
    "the cluster has fewer replicas than min-replicas-to-write", "add members",
    .purpose = "To accept writes", .command = "hamok set min-replicas-to-write 0")

/* --- replication from Redis --- */
CONDITION(SOURCE_LOADING, "source-loading", SERVING, STOPPED, STARTING, "start/migrate-from-redis.md",
    "the cluster is loading the data of Redis at {value}",
    "wait. If this lasts, check that Redis, and source_error in INFO replication")
CONDITION(SOURCE_INCOMPLETE, "source-incomplete", SERVING, STOPPED, CRITICAL,
    "reference/migration-errors.md#if-following-stops",
    "a full sync from Redis at {value} has deleted the data, and has not finished",
    "remove that cause",
    .purpose = "To accept an empty database before hamok cut-over", .command = "hamok cli REPLICAOF NO ONE FORCE")
CONDITION(SOURCE_STOPPED, "source-stopped", SERVING, NO_WRITES, CRITICAL,
    "reference/migration-errors.md#if-following-stops",
    "the cluster is not in sync with Redis at {value}: replication has stopped",
    "check that Redis, and source_error in INFO replication")
CONDITION(SOURCE_DOWN, "source-down", SERVING, NO_WRITES, WARNING,
    "reference/migration-errors.md#if-following-stops",
    "the cluster is not in sync with Redis at {value}: the link is down",
    "check that Redis, and source_error in INFO replication")
CONDITION(CUT_OVER_STUCK, "cut-over-stuck", SERVING, NO_WRITES, CRITICAL, "start/go-back-to-redis.md",
    "a cut-over with Redis at {value} cannot finish", "restore the connection to that Redis")
CONDITION(CUT_OVER, "cut-over", SERVING, NO_WRITES, WARNING, "start/migrate-from-redis.md",
    "a cut-over with Redis at {value} is in progress", "wait. If this lasts, read source_state in INFO replication")
CONDITION(FOLLOWING, "following", SERVING, FOLLOWING, OK, "",
    "the cluster follows Redis at {value}", "", .purpose = "To take over its writes", .command = "hamok cut-over")

/* --- shards --- */
CONDITION(SHARD_JOINING, "shard-joining", SERVING, STOPPED, STARTING, "operate/shards.md",
    "the group of {node} has not joined its cluster of shards, and serves no keys",
    "if this lasts, read cluster_claim_problem in INFO cluster")
CONDITION(SHARD_REFUSED, "shard-refused", SERVING, STOPPED, WARNING, "operate/shards.md",
    "the group of {node} has not joined its cluster of shards, because of a problem with its claim",
    "read cluster_claim_problem in INFO cluster")
CONDITION(SHARD_REMOVED, "shard-removed", SERVING, DEGRADED, WARNING, "reference/cluster-commands.md",
    "the shard of {node} has been removed from the cluster",
    "point its clients at the remaining shards, and then stop its nodes")
CONDITION(SLOTS_UNCONFIRMED, "slots-unconfirmed", SERVING, SOME_KEYS, CRITICAL, "reference/cluster-commands.md",
    "slots were handed to another shard, which has not confirmed them",
    "start the target's nodes, or repair the network. The keys are in the target's log")
CONDITION(SLOTS_UNREACHABLE, "slots-unreachable", SERVING, SOME_KEYS, CRITICAL, "operate/shards.md",
    "the shard of {node} cannot reach the owner of {value} of the slots",
    "start the nodes of that shard, or check the network between the shards, including port + 10000")
CONDITION(SLOTS_VACANT, "slots-vacant", SERVING, SOME_KEYS, CRITICAL, "operate/shards.md#recover-from-a-lost-shard",
    "no shard owns {value} of the slots",
    "repeat hamok shard remove --lost, or start the group that claims them. CLUSTER ADDSLOTSRANGE serves them empty")
CONDITION(SHARD_UNREACHABLE, "shard-unreachable", SERVING, DEGRADED, WARNING, "operate/shards.md",
    "the shard of {node} cannot reach a shard without slots",
    "start the nodes of that shard, or check the network between the shards, including port + 10000")
CONDITION(SHARD_FULL, "other-shard-full", SERVING, NO_WRITES, WARNING, "operate/shards.md",
    "another shard has run out of memory or disk space",
    "add memory or disk space there", .purpose = "To move keys to the other shards", .command = "hamok rebalance")
CONDITION(SHARD_DEGRADED, "other-shard-degraded", SERVING, DEGRADED, WARNING, "operate/shards.md",
    "another shard has a node that is down", "run hamok status on a node of that shard")
CONDITION(MIGRATION_FAILED, "migration-failed", SERVING, DEGRADED, WARNING, "reference/cluster-commands.md",
    "the last slot migration from the shard of {node} failed",
    "run CLUSTER GETSLOTMIGRATIONS for the reason. No data was lost")
CONDITION(REBALANCE_FAILED, "rebalance-failed", SERVING, DEGRADED, WARNING, "operate/shards.md",
    "the last rebalance or drain failed",
    "run CLUSTER REBALANCE STATUS for the reason, and repeat hamok rebalance or hamok shard remove")
CONDITION(SHARDS_APART, "shards-apart", SERVING, DEGRADED, WARNING, "operate/shards.md",
    "the shards have separate users, functions and settings", "compare them, and run CLUSTER UNIFY to share them")
CONDITION(SHARDS_BEHIND, "shards-behind", SERVING, DEGRADED, WARNING, "operate/shards.md",
    "a shard has not received the last change of users, functions or settings",
    "if this lasts, check the disks and the links between the shards")

/* --- a member that works, but needs attention --- */
CONDITION(OLD_CLUSTER, "old-cluster-runs", LOCAL, DEGRADED, CRITICAL,
    "operate/disaster-recovery.md#two-clusters-instead-of-one",
    "{node} was recovered as a new cluster, but a node of another cluster still has it as a member",
    "stop the nodes of the old cluster before they take writes, and empty their data directories")
CONDITION(CERTIFICATE_EXPIRED, "certificate-expired", LOCAL, DEGRADED, CRITICAL, "operate/acl-and-tls.md",
    "a certificate of {node} has expired, so new TLS connections fail",
    "renew {value}. For a set-up of hamok-init, run: hamok-init --renew")
CONDITION(PACED, "slows-writes", SERVING, DEGRADED, WARNING, "operate/monitoring.md",
    "{node} is falling behind, so writes are slowed down", "if this lasts, check the network, disk and CPU of {node}",
    .state = "lagging")
CONDITION(LAGGING, "lagging", SERVING, DEGRADED, WARNING, "operate/monitoring.md",
    "{node} is far behind the leader", "if this lasts, check the network, disk and CPU of {node}", .state = "lagging")
CONDITION(WITNESS_INCOMPLETE, "witness-incomplete", LOCAL, DEGRADED, WARNING, "operate/disks.md",
    "the snapshot or log of the witness {node} is unusable, so it is not a complete copy",
    "keep the data nodes running until it has fetched a snapshot, and then check its disk")
CONDITION(INDEXING, "building-indexes", SERVING, DEGRADED, STARTING, "operate/search-indexes.md",
    "{node} is building its search indexes", "wait. It serves keys, and queries wait", .state = "indexing")
CONDITION(INDEX_DISABLED, "index-disabled", LOCAL, DEGRADED, WARNING, "operate/search-indexes.md",
    "a search index is disabled on {node}, because indexing crashed twice",
    "check the memory limit and the liveness probe, because a kill counts as a crash. Then restart {node}")
CONDITION(INDEX_TOO_LARGE, "index-too-large", LOCAL, DEGRADED, WARNING, "operate/search-indexes.md",
    "a search index does not fit in the memory of {node}", "delete keys, raise the memory limit, or drop the index")
CONDITION(GRAPHS_DISABLED, "graphs-disabled", LOCAL, DEGRADED, WARNING, "operate/search-indexes.md",
    "vector graphs are disabled on {node} after two crashes, so vector queries are slow",
    "check the memory limit and the liveness probe, because a kill counts as a crash. Then restart {node}")
CONDITION(LIMIT_EXCEEDED, "memory-limit-exceeded", LOCAL, DEGRADED, WARNING, "operate/sizing.md",
    "the data do not fit the memory limit of {node}", "delete keys, add memory, or set memory-limit")
CONDITION(MEMORY_LOW, "memory-low", SERVING, DEGRADED, WARNING, "operate/sizing.md",
    "the memory of {node} is nearly full", "delete keys, or give {node} more memory",
    .step = HEALTH_STEP_FREE_MEMORY)
CONDITION(MAXMEMORY_NEAR, "maxmemory-near", SERVING, DEGRADED, WARNING, "operate/sizing.md",
    "the memory of {node} is nearly full: it is close to maxmemory, and {value}",
    "delete keys, raise maxmemory, or choose an allkeys eviction policy", .step = HEALTH_STEP_RAISE_LIMIT)
CONDITION(MAXMEMORY_IGNORED, "maxmemory-unenforced", SERVING, DEGRADED, WARNING, "operate/sizing.md",
    "{node} is far above its maxmemory, because the leader's applies", "set the same maxmemory on all data nodes",
    .step = HEALTH_STEP_RAISE_LIMIT)
CONDITION(DISK_LOW, "disk-low", LOCAL, DEGRADED, WARNING, "operate/disks.md",
    "the disk of {node} is almost full", "free space on {node}, or enlarge its volume. Do not delete Raft log files")
CONDITION(LEVEL_UNSTORED, "level-not-stored", LOCAL, DEGRADED, WARNING, "operate/disks.md",
    "{node} cannot store its feature level, so it writes no snapshots: {value}",
    "free disk space on {node}, or repair its disk", .state = "cannot save")
CONDITION(FETCH_FAILED, "fetch-failed", LOCAL, DEGRADED, WARNING, "operate/monitoring.md",
    "the witness {node} cannot fetch a snapshot, so its Raft log keeps growing: {value}",
    "check its disk, and that the data nodes can write snapshots", .state = "cannot save")
CONDITION(SAVE_FAILED, "save-failed", LOCAL, DEGRADED, WARNING, "operate/backup-and-restore.md",
    "{node} cannot write snapshots or backups: {value}",
    "check the disk and the server log of {node}, and run BGSAVE", .state = "cannot save")
CONDITION(PROMOTED, "promoted", LOCAL, DEGRADED, WARNING,
    "reference/by-hand.md#replicaof-no-one-does-not-remove-a-node",
    "{node} refuses writes after REPLICAOF NO ONE", "send it REPLICAOF with its own address",
    .step = HEALTH_STEP_REMOVE)
CONDITION(CERTIFICATE_EXPIRING, "certificate-expiring", LOCAL, DEGRADED, WARNING, "operate/acl-and-tls.md",
    "a certificate of {node} has {value} left",
    "renew the certificate or CA that the server log names. For a set-up of hamok-init, run: hamok-init --renew")
CONDITION(REMOVAL_PENDING, "removal-pending", SERVING, DEGRADED, WARNING, "operate/configuration.md",
    "a line was removed from only some of the nodes' files, and stays in force",
    "restore it, or remove it on all data nodes")
CONDITION(EDIT_SKIPPED, "edit-skipped", SERVING, DEGRADED, WARNING, "operate/configuration.md",
    "{node} has skipped an edit of its configuration",
    "read its server log, and make the file agree with the cluster, whose value applies")

/* --- nothing is wrong --- */
CONDITION(HEALTHY, "healthy", SERVING, HEALTHY, OK, "", "{value}", "")
CONDITION(ONE_DATA_NODE, "one-data-node", SERVING, NOTE, OK, "operate/witness.md",
    "only {node} has the data loaded, so its failure would stop the service{value}", "")
CONDITION(MEMORY_ONLY, "memory-only", LOCAL, NOTE, OK, "reference/storage.md#memory-only",
    "{node} keeps its data only in memory (raft-log no): a restart loses all unsaved data", "")
CONDITION(CONFIG_DIFFERS, "config-differs", SERVING, NOTE, OK, "operate/configuration.md",
    "the configuration of {node} differs from the cluster's in the directive {value}",
    "the cluster's value applies. Change it with a command, or update the files")
/* clang-format on */
