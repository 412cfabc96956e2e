"""Key, channel and database rules apply to Hamok's own commands, and one selector must allow a whole command.

Every RAFT, CLUSTER and PUBSUB subcommand is in one of the lists below, so a new one has to be classified."""
import contextlib
import shlex

import pytest

from harness import nodes
from harness.checks import check, expect
from harness.connection import Connection

DATABASE = "-NOPERM No permissions to access database"
KEY = "-NOPERM No permissions to access a key"
CHANNEL = "-NOPERM No permissions to access a channel"
READ_ALL = "-NOPERM creating a feed requires read permission for all keys"
WRITE_FEED = "-NOPERM creating a feed requires write permission for its key"
DROP_FEED = "-NOPERM dropping a feed requires write permission for its key"
SORT_BY = "-ERR BY option of SORT denied due to insufficient ACL permissions."
ALLOWED = None
CREATE = "RAFT FEED CREATE orders MATCH * MAXLEN 1"
MIGRATE = f"CLUSTER MIGRATESLOTS SLOTSRANGE 1 1 NODE {'0' * 40}"

# A command in database 0, the user's selectors (each also has +@all), and the error.
STANDALONE = [
    (CREATE, ["~* db=1"], DATABASE),
    (CREATE, ["~* db=1", "~app:* db=0"], READ_ALL),
    (CREATE, ["%W~*"], READ_ALL),
    (CREATE, ["%R~*"], WRITE_FEED),
    (CREATE, ["%R~*", "%W~orders"], WRITE_FEED),
    (CREATE, ["%R~* db=0", "~* db=1"], WRITE_FEED),
    (CREATE, ["db=1", "%R~* %W~orders db=0"], ALLOWED),
    ("RAFT FEED DROP orders", ["~* db=1"], DATABASE),
    ("RAFT FEED DROP orders", ["%R~*"], DROP_FEED),
    ("RAFT FEED DROP orders", ["~* db=1", "db=0"], DROP_FEED),
    ("RAFT FEED DROP orders", ["%W~orders db=0"], ALLOWED),
    ("RAFT FEED LIST", ["~* db=1"], DATABASE),
    ("RAFT FEED LIST", ["db=0"], ALLOWED),
    ("RAFT EVICT ''", ["~* db=0"], DATABASE),
    ("RAFT EVICT ''", ["%R~* ~app:*"], KEY),
    ("RAFT EVICT ''", ["~* db=0", "~app:*"], KEY),
    ("RAFT EVICT ''", ["%W~*"], ALLOWED),
    ("RAFT RESTORE DATA 0 0 x", ["~* db=0"], DATABASE),
    ("RAFT RESTORE DATA 0 0 x", ["%R~* ~app:*"], KEY),
    ("RAFT RESTORE DATA 0 0 x", ["%W~*"], ALLOWED),
    ("PUBSUB SUBSCRIBERS news", ["&other"], CHANNEL),
    ("PUBSUB SUBSCRIBERS news", ["&news -pubsub", "&other"], CHANNEL),
    ("PUBSUB SUBSCRIBERS news", ["&news resetdbs"], ALLOWED),
    ("PUBSUB SETMETA news x", ["&other"], CHANNEL),
    ("PUBSUB SETMETA news x", ["&news resetdbs"], ALLOWED),
    ("EXEC NX a", ["~* db=1"], DATABASE),
    ("EXEC NX a", ["%W~a"], KEY),
    ("EXEC NX a", ["~a db=1", "~b db=0"], KEY),
    ("EXEC NX a NX b", ["~a", "~b"], KEY),
    ("EXEC NX a NX b", ["%R~a %R~b db=0"], ALLOWED),
    ("SET a 1 IFEQ 2", ["%W~a", "%R~a"], KEY),
    ("SET a 1 IFEQ 2", ["~a"], ALLOWED),
    ("SORT list BY w*", ["~list db=0", "~* db=1"], SORT_BY),
    ("SORT list BY w*", ["%R~* db=0"], ALLOWED),
]
CLUSTER_MODE = [(command, [rules], error)
                for command in ("CLUSTER GETKEYSINSLOT 1 1", "CLUSTER COUNTKEYSINSLOT 1", MIGRATE,
                                "CLUSTER CANCELSLOTMIGRATIONS", "CLUSTER REBALANCE", "CLUSTER DRAIN x",
                                "CLUSTER BACKUP VERIFY x", "CLUSTER CLAIMSLOTS x")
                for rules, error in (("~* db=1", DATABASE), ("db=0", ALLOWED))]

# These use no key, channel or database that an argument or the connection selects.
WITHOUT_DATA = {
    "raft": "add barrier crash effects health help leave nodes precheck promote remove retry set skip snapshot "
            "status transfer verify",
    "cluster": "addslots addslotsrange count-failure-reports failover forget getslotmigrations help info keyslot links "
               "meet myid myshardid nodes replicas saveconfig shards slots unify",
    # As in Redis, channel rules do not hide the names of channels.
    "pubsub": "channels help numpat numsub shardchannels shardnumsub",
}
NOT_FOR_CLIENTS = "edit handover kill password replicaof shards slaveof user users"  # of RAFT
OF_DEBUG = {"raft|populate"}  # As in Redis, the permission for DEBUG covers all keys.
IN_CLUSTER_MODE = pytest.mark.cluster(nodes=1, arguments=["--cluster-enabled", "yes"])


def log_in(node, admin, selectors):
    rules = [f"({selector} +@all{' -pubsub' if '-pubsub' in selector else ''})" for selector in selectors]
    expect(admin.do("ACL", "SETUSER", "app", "reset", "on", ">pw", "resetdbs", *rules), "+OK", rules)
    connection = Connection(node)
    expect(connection.ask("AUTH app pw"), "+OK", "AUTH")
    return contextlib.closing(connection)


def run_table(node, admin, table):
    for command, selectors, error in table:
        with log_in(node, admin, selectors) as user:
            if command.startswith("EXEC"):
                user.ask("MULTI")
            reply = str(user.do(*shlex.split(command)))
        is_right = "NOPERM" not in reply and reply != SORT_BY if error is ALLOWED else reply.endswith(error[1:])
        check(is_right, f"{command} with {selectors}: {reply}")


@pytest.mark.smoke
def test_standalone(cluster):
    run_table(nodes.follower(cluster), Connection(nodes.leader(cluster)), STANDALONE)
    check(nodes.equal_states(cluster), "the nodes agree")


@IN_CLUSTER_MODE
def test_cluster_mode(cluster):
    run_table(cluster[0], Connection(cluster[0]), CLUSTER_MODE)


def test_feeds(cluster):
    """A refusal changes nothing, also in a transaction, and LIST hides the feeds of other databases."""
    node, admin = nodes.follower(cluster), Connection(nodes.leader(cluster))
    for line in ("XADD orders * a 1", "XADD orders * a 2", "RAFT FEED CREATE zero MATCH x MAXLEN 1"):
        admin.ask(line)
    with log_in(node, admin, ["~* db=1"]) as user:
        replies = [user.ask(line) for line in ("MULTI", CREATE, "DISCARD", "SELECT 1", CREATE)]
        expect(replies, ["+OK", DATABASE, "+OK", "+OK", "+OK"], "CREATE in both databases")
        expect([feed[1] for feed in user.ask("RAFT FEED LIST")], ["orders"], "the user's feeds")
    expect([feed[1] for feed in admin.ask("RAFT FEED LIST")], ["zero", "orders"], "all feeds")
    expect([admin.ask("SET k v"), admin.ask("XLEN orders")], ["+OK", 2], "the stream of database 0")
    check(nodes.equal_states(cluster), "the nodes agree")


def test_indexes(cluster):
    """A query needs all prefixes of the index that its name leads to when it runs."""
    node, admin = nodes.follower(cluster), Connection(nodes.leader(cluster))
    for line in ("FT.CREATE own PREFIX 1 app: SCHEMA t TAG v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2",
                 "FT.CREATE other PREFIX 1 secret: SCHEMA t TAG", "FT.ALIASADD live own"):
        expect(admin.ask(line), "+OK", line)
    admin.ask("HSET secret:1 t hidden")
    with log_in(node, admin, ["%R~app:*"]) as user:
        expect(user.ask("FT.SEARCH live *"), [0], "a covered index")
        expect(user.ask("FT.HYBRID live SEARCH * VSIM @v $v PARAMS 2 v a")[:2], ["+total_results", 0], "likewise")
        for line in ("FT.SEARCH other *", "FT.TAGVALS other t", "FT.INFO other",
                     "FT.HYBRID other SEARCH * VSIM @v $v", "FT.DROPINDEX own DD"):
            expect(user.ask(line), KEY, line)
        expect(user.ask("ACL LOG 1")[0][2:8], ["reason", "key", "context", "toplevel", "object", "own"], "ACL LOG")
        reply = user.do("EVAL_RO", "return redis.call('FT.TAGVALS', 'other', 't')", "0")
        check("No permissions to access" in reply, f"a script: {reply}")
        expect([user.ask("MULTI"), user.ask("FT.TAGVALS live t")], ["+OK", "+QUEUED"], "a queued query")
        expect(admin.ask("FT.ALIASUPDATE live other"), "+OK", "moving the alias")
        check("NOPERM" in str(user.ask("EXEC")), "a queued query whose alias has moved")
    expect([admin.ask(f"ACL DRYRUN app FT.SEARCH {name} *") for name in ("own", "live")],
           ["+OK", "User app has no permissions to access the 'live' key"], "ACL DRYRUN")
    check(nodes.equal_states(cluster), "the nodes agree")


@pytest.mark.cluster(nodes=1)
def test_implied_permissions(cluster):
    """The tables of rules are in tests/unit/server/test_users.c."""
    admin, user = Connection(cluster[0]), Connection(cluster[0])
    for line in ("ACL SETUSER u on nopass ~* +@all -@write -replicaof -failover -shutdown", "HSET a f 1"):
        admin.ask(line)
    expect(user.ask("AUTH u any"), "+OK", "AUTH")
    create = "FT.CREATE i TEMPORARY 1 SCHEMA f TAG"
    for line in (create, CREATE, "RAFT LEAVE", "RAFT REMOVE 2", "RAFT TRANSFER"):
        check(user.ask(line).startswith("-NOPERM"), line)
    check("no permissions to run" in user.do("EVAL", "return redis.call(unpack(ARGV))", 0, *create.split()),
          "in a script")
    expect(admin.ask("ACL SETUSER u +raft"), "+OK", "a rule that names RAFT")
    check(not user.ask("RAFT REMOVE 2").startswith("-NOPERM"), "it is honored")
    check("+raft" in admin.ask("ACL LIST")[-1], "and listed, so that it survives ACL SAVE")


@IN_CLUSTER_MODE
def test_completeness(cluster):
    admin = Connection(cluster[0])
    known = {name for name in admin.ask("COMMAND LIST") if name.startswith(("raft|", "pubsub|"))}
    known |= {f"cluster|{line[1:].split()[0].lower()}" for line in admin.ask("CLUSTER HELP")[1:] if line[1] != " "}
    listed = {"|".join(command.lower().split()[:2]) for command, _, _ in STANDALONE + CLUSTER_MODE}
    listed |= {f"{container}|{name}" for container, names in WITHOUT_DATA.items() for name in names.split()}
    listed |= {f"raft|{name}" for name in NOT_FOR_CLIENTS.split()}
    expect(known - listed - OF_DEBUG, set(), "commands that are not classified")
    for name in NOT_FOR_CLIENTS.split():
        reply = admin.do("RAFT", name, *["a"] * (abs(admin.do("COMMAND", "INFO", f"raft|{name}")[0][1]) - 2))
        check("nodes write this" in reply, f"RAFT {name}: {reply}")
