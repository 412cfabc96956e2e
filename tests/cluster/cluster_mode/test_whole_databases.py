"""The databases above 0 in cluster mode, and RAFT PRECHECK, on real processes."""
import hashlib
import os
import shutil

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

ON = ["--cluster-enabled", "yes"]
NO_SELECT = "-ERR SELECT is not allowed in cluster mode"
MIXED = "-CROSSSLOT database 0 and other databases can't be used together in cluster mode: send separate requests"
GET_A = "return redis.call('get', 'a')"
GET_A_SHA = hashlib.sha1(GET_A.encode()).hexdigest()

# The commands of one connection, and what RAFT PRECHECK finds. With two shards, a is on the second and b on the first.
PRECHECK_CASES = (
    (["SET a 1", "MGET {a}1 {a}2", "DBSIZE", "PUBLISH a m", "SORT l BY nosort"], None),
    (["WATCH a", "MULTI", "INCR {a}1", "DEL {a}2 a", "PUBLISH b m", "EXEC"], None),
    (["SELECT 1", "WATCH a b", "MULTI", "MSETNX a 1 b 1", "DBSIZE", "SELECT 2", "SORT l GET w*", "EXEC"], None),
    (["SELECT 1", ("EVAL", GET_A, 1, "b"), "MOVE a 2"], None),
    ([("EVAL", GET_A, 1, "{a}other")], None),
    (["MGET a b", "MGET b c"], 'command=mget,reason=split,count=2,key="a",other="b"'),
    ([("MSET", "a", "b", "b\r\n", "a")], r'command=mset,reason=split,count=1,key="a",other="b\r\n"'),
    (["SUNION {a}s {b}s"], 'command=sunion,reason=crossslot,count=1,key="{a}s",other="{b}s"'),
    (["BLPOP {a}l {b}l 0.01"], 'command=blpop,reason=crossslot,count=1,key="{a}l",other="{b}l"'),
    (["MULTI", "MGET a b", "EXEC"], 'command=exec,reason=crossslot,count=1,in=mget,key="a",other="b"'),
    (["MULTI", "GET a", "GET b", "EXEC"], 'command=exec,reason=crossslot,count=1,in=get,key="a",other="b"'),
    (["MULTI", "GET a", "EXEC NX b"], 'command=exec,reason=crossslot,count=1,key="a",other="b"'),
    (["WATCH b", "MULTI", "GET a", "EXEC"], 'command=exec,reason=watch,count=1,key="a",other="b"'),
    (["MULTI", "DBSIZE", "EXEC"], "command=exec,reason=all-shards,count=1,in=dbsize"),
    (["SELECT 1", "MULTI", "SCRIPT EXISTS x", "EXEC"], "command=exec,reason=all-shards,count=1,in=script|exists"),
    (["MULTI", "FUNCTION FLUSH", "EXEC"], "command=exec,reason=all-shards,count=1,in=function|flush"),
    (["MULTI", "GET a", "CONFIG SET slowlog-max-len 9", "ACL WHOAMI", "EXEC"], None),
    (["MULTI", "ACL SETUSER new on", "EXEC"], "command=exec,reason=all-shards,count=1,in=acl|setuser"),
    (["MULTI", "ACL DELUSER new", "EXEC"], "command=exec,reason=all-shards,count=1,in=acl|deluser"),
    (["MULTI", "CONFIG SET slowlog-max-len 9 HASH-MAX-ZIPLIST-ENTRIES 99", "EXEC"],
     "command=exec,reason=all-shards,count=1,in=config|set"),
    (["MULTI", ("CONFIG", "SET", "requirepass", ""), "EXEC"], "command=exec,reason=all-shards,count=1,in=config|set"),
    (["SELECT 1", "MULTI", "SPUBLISH b m", "EXEC"], None),
    (["SELECT 1", "MULTI", "SET k 1", "DEL k", "SPUBLISH b m", "EXEC"],
     "command=exec,reason=databases,count=1,in=spublish"),
    (["MULTI", "GET a", "UNSUBSCRIBE c", "EXEC"], 'command=exec,reason=all-shards,count=1,in=unsubscribe,key="a"'),
    (["MULTI", "GET a", "SELECT 1", "GET a", "EXEC"], 'command=exec,reason=databases,count=1,in=get,key="a"'),
    (["SAVE"], "command=save,reason=all-shards,count=1"),
    (["TS.QUERYINDEX a=b"], "command=ts.queryindex,reason=all-shards,count=1"),
    (["MOVE none 1"], "command=move,reason=databases,count=1"),
    (["SELECT 1", "COPY none b DB 0"], "command=copy,reason=databases,count=1"),
    (["SORT l BY w*"], 'command=sort,reason=pattern,count=1,key="l",other="w*"'),
    ([("EVAL", GET_A, 2, "a", "b")], f'command=eval,reason=crossslot,count=1,script="{GET_A_SHA}",key="a",other="b"'),
    ([("EVAL", GET_A, 1, "b")],
     f'command=eval,reason=undeclared,count=1,in=get,script="{GET_A_SHA}",key="b",other="a"'),
    ([("EVALSHA", GET_A_SHA, 0)], f'command=evalsha,reason=undeclared,count=1,in=get,script="{GET_A_SHA}",key="a"'),
)


def run(address, commands):
    with Connection(address) as client:
        return [client.ask(command) if isinstance(command, str) else client.do(*command) for command in commands]


def has_error(reply):
    return any(map(has_error, reply)) if isinstance(reply, list) else shards.is_error(reply)


def report(client, prefix):
    return [line.split(":", 1)[1] for line in client.ask("RAFT PRECHECK").splitlines() if line.startswith(prefix)]


@pytest.mark.smoke
@pytest.mark.cluster(nodes=1)
def test_counting(cluster):
    (node,) = cluster
    with Connection(node) as admin:
        run(node, ["MGET a b"])
        expect(report(admin, ("counting", "checked", "finding")), ["no", "0"], "nothing is counted by default")
        expect(admin.ask("CONFIG SET cluster-precheck yes"), "+OK", "CONFIG SET")
        for commands, finding in PRECHECK_CASES:
            admin.ask("CONFIG RESETSTAT")
            check(not has_error(run(node, commands)), f"{commands} work in one group")
            expect(report(admin, "finding"), [finding] if finding else [], commands)
        run(node, ["CONFIG RESETSTAT", "MULTI", "ACL LOAD", "EXEC"])  # It fails here, because there is no aclfile.
        expect(report(admin, "finding"), ["command=exec,reason=all-shards,count=1,in=acl|load"], "ACL LOAD")
        admin.ask("CONFIG RESETSTAT")
        run(node, [("EVAL", f"{GET_A} -- {number}", 0) for number in range(300)])
        expect((len(report(admin, "finding")), report(admin, "would_break")), (257, ["300"]), "the limit of findings")
        run(node, ["CONFIG RESETSTAT", "DEL x y", "CONFIG SET cluster-precheck no", "DEL x y",
                   "RAFT FEED CREATE feed MATCH * MAXLEN 9",
                   "FT.CREATE index SCHEMA t TAG", "ACL SETUSER limited on nopass ~other:* +raft +multi +exec"])
        expect(report(admin, ("obstacle", "finding")),
               ["3", "kind=no-standalone-port", 'kind=feed,db=0,key="feed"', 'kind=index,name="index"',
                'command=del,reason=split,count=1,key="x",other="y"'], "obstacles")
        admin.ask("AUTH limited any")
        expect(report(admin, ("obstacle1", "finding")), ["kind=feed,db=0", "command=del,reason=split,count=1"],
               "a user who may not read all keys sees none")
        in_transaction = run(node, ["AUTH limited any", "MULTI", "RAFT PRECHECK", "EXEC"])[-1][0]
        check("command=del" in in_transaction and "key=" not in in_transaction, in_transaction)


def try_switching(node):
    with Connection(node) as early, Connection(node) as blocked:
        expect([early.ask("SELECT 1"), early.ask("SET k 1"), blocked.ask("SELECT 2")], ["+OK"] * 3, "before the mode")
        blocked.send("BLPOP", "a", "b", 0)
        check("database 1 has keys" in early.ask("CONFIG SET cluster-enabled yes"), "without a standalone port")
        expect(early.ask("CONFIG SET port-mode standalone"), "+OK", "port-mode")
        expect(early.ask("CONFIG SET cluster-enabled yes"), "+OK", "with a standalone port")
        expect(early.ask("RENAME k other"), "+OK", "the selected database stays")
        expect(run(node, ["MULTI", "SELECT 2", "RPUSH b x", "SELECT 1", "GET other", "EXEC", "GET other"])[-2:],
               [["+OK", 1, "+OK", "1"], "1"], "SELECT in a transaction")
        expect(blocked.read(), ["b", "x"], "a blocked client stays")
        for db, other, reply in ((1, 2, "+OK"), (1, 0, MIXED), (0, 1, NO_SELECT)):
            expect(run(node, [f"SELECT {db}", ("EVAL", f"return redis.pcall('select', {other})", 0)])[-1], reply,
                   f"a script in database {db} selects {other}")
        expect(run(node, ["SAVE", "CONFIG SET port-mode cluster"]), ["+OK"] * 2, "SAVE")
        expect(run(node, ["SELECT 1"]), [NO_SELECT], "a cluster client")


def test_switching():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        try_switching(node)
        restored = nodes.Cluster(build.SERVER, 1, ON, standalone=True)
        os.makedirs(restored.nodes[0].directory)
        shutil.copy(os.path.join(node.directory, "dump.rdb"), restored.nodes[0].directory)
        with restored as (copy,):
            expect(run(copy.standalone, ["SELECT 1", "GET other"]), ["+OK", "1"], "a restored backup")
            expect(run(copy, ["SELECT 1"]), [NO_SELECT], "it is in cluster mode")


def try_predictions(node):
    for commands, finding in PRECHECK_CASES:
        replies = run(node.standalone, commands)
        expect(has_error(replies), finding is not None and "reason=split" not in finding, f"{commands}: {replies}")
    expect(run(node.standalone, ["MULTI", "GET a", "ACL SETUSER new on", "EXEC"])[-1][-1],
           "-ERR a setting of the whole cluster can't be changed in a transaction that the standalone port forwards",
           "the refusal gives the true reason")


def try_moving_home(first, second):
    home, away = first[0], second[0]
    expect(run(away.standalone, ["SELECT 1", "SET k 1"]), ["+OK"] * 2, "a write through another shard")
    check("slot 0 can't move" in shards.start_migration(first, second, (0, 9)), "MIGRATESLOTS is refused")
    with Connection(home.standalone) as popper, Connection(home.standalone) as watcher:
        expect([popper.ask("SELECT 1"), popper.ask("FLUSHDB"), watcher.ask("SELECT 2"), watcher.ask("FLUSHDB"),
                watcher.ask("WATCH k")], ["+OK"] * 5, "emptying the databases")
        popper.send("BRPOP", "a", "b", 0)
        await_fact(lambda: watcher.info("blocked_clients") == "1", "the client blocks")
        shards.migrate(first, second, (0, 9))
        expect([watcher.ask(line) for line in ("MULTI", "SET k 1", "EXEC")][-1], None, "the move aborts a watcher")
        expect(run(home.standalone, ["SELECT 1", "LPUSH b 1 2"])[-1], 2, "a write to the new home")
        expect(popper.read(), ["b", "1"], "a blocked client follows slot 0")
    check("db1:keys=1" in second.do("INFO", "keyspace"), "the key is on the new home")


def try_restoring_home(home):
    expect(shards.do(home, "SAVE"), "+OK", "SAVE")
    restored = nodes.Cluster(build.SERVER, 1, [*ON, "--cluster-slots", "0-9", "8192-16383"])
    try:
        (node,) = restored.nodes
        os.makedirs(node.directory)
        shutil.copy(os.path.join(home.directory, "dump.rdb"), node.directory)
        node.start()
        nodes.await_ok(node, "CONFIG SET port-mode standalone")
        await_fact(lambda: run(node, ["SELECT 1", "LRANGE b 0 -1"]) == ["+OK", ["2"]], "the home's backup restores")
    finally:
        restored.__exit__()


def try_clients_during(node, change, text):
    """Blocked clients and watchers of database 1 outlast a change of the cluster. EXEC may abort without a cause."""
    with Connection(node.standalone) as popper, Connection(node.standalone) as watcher:
        expect([popper.ask("SELECT 1"), watcher.ask("SELECT 1"), watcher.ask("WATCH watched")], ["+OK"] * 3, text)
        popper.send("BRPOP", "x", "y", 0)
        await_fact(lambda: watcher.info("blocked_clients") == "1", "the client blocks")
        change()
        expect(run(node.standalone, ["SELECT 1", "SET watched 1", "LPUSH y 1", "DEL watched"]), ["+OK", "+OK", 1, 1],
               text)
        expect(popper.read(), ["y", "1"], f"a blocked client during {text}")
        expect([watcher.ask(line) for line in ("MULTI", "SET watched 2", "EXEC")][-1], None, f"WATCH during {text}")


def test_ending_mode():
    with shards.Shards(build.SERVER, [1, 1], standalone=True) as (first, second):
        expect(first.do("CLUSTER", "FORGET", second.node_id()), "+OK", "FORGET")
        try_clients_during(first[0], lambda: nodes.await_ok(first[0], "CONFIG SET cluster-enabled no"),
                           "the mode's end")


def test_clients_during_meet():
    with shards.Shards(build.SERVER, [1, 1], meet=False, standalone=True) as (first, second):
        try_clients_during(first[0], lambda: shards.meet(second, first), "MEET")


def test_predictions():
    with shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as (first, _):
        try_predictions(first[0])


def test_moving_and_restoring_home():
    with shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as (first, second):
        try_moving_home(first, second)
        try_restoring_home(second[0])
