"""The cursors of FT.AGGREGATE on real nodes (docs/reference/search.md#aggregation)."""

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact, wait_until

CREATE = "FT.CREATE i PREFIX 1 k: SCHEMA n NUMERIC"
OPEN = "FT.AGGREGATE i * SORTBY 1 @n MAX 100 WITHCURSOR COUNT 2"
SUM_IN_LUA = """local sum, page = 0, redis.call(unpack(ARGV))
while true do
    for i = 2, #page[1] do sum = sum + page[1][i][2] end
    if page[2] == 0 then return sum end
    page = redis.call('FT.CURSOR', 'READ', 'i', page[2])
end"""


def fill(client, count=7, size=0):
    wait_until(lambda: client.ask(CREATE) == "+OK", "the module is on")
    for n in range(count):
        client.send("HSET", f"k:{n}", "n", n, "padding", "x" * size)
    expect([client.read() for _ in range(count)], [2] * count, "keys are added")


def rows(*numbers):
    return [7, *(["n", str(n)] for n in numbers)]


def read(client, cursor):
    return client.ask(f"FT.CURSOR READ i {cursor}")


def is_unknown(client, cursor):
    return read(client, cursor) == f"-Cursor not found, id: {cursor}"


def number(client, field):
    return int(client.info(field))


@pytest.mark.smoke
def test_pool_and_permissions():
    with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as admin, Connection(node) as other:
        fill(admin)
        with Connection(node) as opener:
            page, cursor = opener.ask(OPEN)
        expect(page, rows(0, 1), "the first page")
        admin.ask("DEL k:2")
        expect(read(other, cursor), [rows(2, 3), cursor], "another connection gets the rows as they were")
        admin.ask("FT.CREATE own PREFIX 1 own: SCHEMA n NUMERIC")
        admin.ask("ACL SETUSER reader on nopass ~own:* +@search +auth")
        other.ask("AUTH reader x")
        for line in (f"FT.CURSOR READ i {cursor}", f"FT.CURSOR DEL i {cursor}", OPEN):
            check(other.ask(line).startswith("-NOPERM"), f"without the prefix: {line}")
        check(other.ask(f"FT.CURSOR READ own {cursor}").startswith("-Cursor not found"), "through another index")
        admin.ask("ACL SETUSER reader %R~k:*")
        expect(read(other, cursor), [rows(4, 5), cursor], "with the prefix")
        expect(number(admin, "search_cursors"), 1, "INFO")
        admin.ask("FT.DROPINDEX i")
        await_fact(lambda: number(admin, "search_used_memory_cursors") == 0, "it goes with its index")


def test_expiry_and_deletion():
    with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as client:
        fill(client)
        _, lasting = client.ask(OPEN)
        _, brief = client.ask(f"{OPEN} MAXIDLE 50")
        await_fact(lambda: number(client, "search_cursors") == 1, "one has expired")
        check(is_unknown(client, brief), "it is unknown")
        expect(client.ask(f"FT.CURSOR DEL i {lasting}"), "+OK", "the other one is there")
        expect(client.ask(f"FT.CURSOR DEL i {lasting}"), "-Cursor does not exist", "until it is deleted")


def test_transactions_scripts_and_failover():
    with nodes.Cluster(build.SERVER, 3) as cluster:
        leader, follower = nodes.leader(cluster), nodes.follower(cluster)
        with Connection(leader) as writer, Connection(follower) as client:
            fill(writer)
            for line in ("MULTI", "SET a 1", OPEN):
                client.ask(line)
            _, (_, cursor) = client.ask("EXEC")
            for line in ("MULTI", f"FT.CURSOR READ i {cursor}", "SET a 2"):
                client.ask(line)
            expect(client.ask("EXEC"), [[rows(2, 3), cursor], "+OK"], "in a transaction")
            check(is_unknown(writer, cursor), "the other nodes have no cursor")
            for place in ("in the log", "as a read"):
                expect(client.do("EVAL_RO", SUM_IN_LUA, 0, *OPEN.split()), 21, f"a script {place}")
            reply = client.do("EVAL", "redis.call('DEL', 'a') " + SUM_IN_LUA, 0, "FT.CURSOR", "READ", "i", cursor)
            check("cannot both write" in reply, f"a script that writes: {reply}")
            expect([number(each, "search_cursors") for each in (writer, client)], [0, 1], "no cursor is left over")
            check(nodes.equal_states(cluster), "the states are equal")
            _, lost = writer.ask(OPEN)
            leader.kill()
            nodes.await_ok(follower, "SET a 3")
            expect(read(client, cursor), [rows(4, 5), cursor], "a follower's cursor outlasts the leader")
            check(is_unknown(client, lost), "the leader's cursor is unknown on another node")
        leader.start()
        nodes.await_ok(leader, "SET a 4")
        with Connection(leader) as client:
            check(client.ask(OPEN)[1] != lost and is_unknown(client, lost), "and in the next process")


def test_client_memory():
    whole = "FT.AGGREGATE i * LOAD * WITHCURSOR COUNT 1"
    with nodes.Cluster(build.SERVER, 1, ["--maxmemory-clients", "8mb"]) as (node,), Connection(node) as client:
        with Connection(node) as writer:  # Its buffers may stay large.
            fill(writer, 300, 10000)
        await_fact(lambda: number(client, "mem_clients_normal") < 1000000, "the writer has left")
        _, large = client.ask(whole)
        _, small = client.ask(OPEN)
        await_fact(lambda: number(client, "mem_clients_normal") > 2900000, "a cursor is client memory")
        check(client.ask(whole).startswith("-OOM this node has no memory for more rows"), "half of the limit")
        client.ask("CONFIG SET maxmemory-clients 2mb")
        await_fact(lambda: number(client, "search_cursors") == 1, "the largest cursor is evicted")
        check(is_unknown(client, large), "it is unknown")
        expect(read(client, small)[1], small, "the small one stays")
        expect(number(client, "evicted_clients"), 0, "no client is evicted")
        await_fact(lambda: number(client, "mem_clients_normal") < 1000000, "the memory is free")
