"""Several shards under scripts/run."""
import pytest

from harness.example_shell import background_clusters
from harness.examples import parse_session


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_restart_shards(shell):
    """A restart keeps the keys, and does not undo a migration."""
    session = """$ scripts/run start --shards 3 --nodes 1 -- --requirepass secret
...
Shard 3: 127.0.0.1:7003
...
$ for port in 7001 7002 7003; do cli -p $port CLUSTER NODES | grep myself | cut -d ' ' -f 9-; done
0-5460
5461-10921
10922-16383
$ for key in a b c; do cli -c -p 7001 SET $key $key; done | grep -c OK
3
$ cli -p 7003 CLUSTER MIGRATESLOTS SLOTSRANGE 15000 16383 NODE "$(cli -p 7001 CLUSTER MYID)"
OK
$ cli -p 7003 CLUSTER GETSLOTMIGRATIONS | grep success
success
$ scripts/run stop
$ scripts/run start --shards 2 2>&1 | grep -o 'was created with --shards 3;'
was created with --shards 3;
$ scripts/run start --witness 2>&1 | grep -o 'was created without --witness;'
was created without --witness;
$ scripts/run start | grep -c Moving || true
0
$ for port in 7001 7002 7003; do cli -p $port DBSIZE; done
(integer) 2
(integer) 1
(integer) 0
$ cli -p 7003 CONFIG SET maxmemory 1
OK
$ REDISCLI_AUTH=secret scripts/rebalance 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003 2>&1 | grep -o 'exceed 90%'
exceed 90%
$ cli -p 7001 GET a
"a"
"""
    cli = shell.directory / "bin/cli"
    cli.write_text('#!/bin/sh\nREDISCLI_AUTH=secret exec redis-cli "$@"\n')
    cli.chmod(0o755)
    with background_clusters(shell, 3) as (run, _):
        for step in parse_session(session):
            run(step)


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_shards_with_witnesses(shell):
    session = """$ scripts/run start --shards 2 --witness
...
Shard 1: 127.0.0.1:7001, 127.0.0.1:7002, 127.0.0.1:7003 (witness)
...
$ for key in a b; do redis-cli -c -p 7002 SET $key $key; done | grep -c OK
2
$ redis-cli -p 7001 CLUSTER INFO | grep known_nodes
cluster_known_nodes:4
$ scripts/rebalance 127.0.0.1:7001 127.0.0.1:7006 2>&1 | grep -c witness
1
$ scripts/rebalance --remove-others 127.0.0.1:7001
...
The slots are spread evenly over 1 shard
$ redis-cli -p 7002 DBSIZE
(integer) 2
"""
    with background_clusters(shell, 6) as (run, _):
        for step in parse_session(session):
            run(step)
