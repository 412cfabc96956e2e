"""A document of any size is indexed. If that is impossible, queries fail instead of omitting it."""
import json

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

LONG_NUMBER = "0." + "5" * 2000
MB = 1 << 20

# The definition, the command that writes the key k, and queries that find it.
CASES = {
    "words": ("SCHEMA title TEXT body TEXT",
              lambda: ["HSET", "k", "title", "needle", "body",
                       "".join(f"w{n % 9999} " for n in range(300000)) + "last"],
              ["@title:needle", "last", '"w29 last"']),
    "tags": ("SCHEMA t TAG", lambda: ["HSET", "k", "t", "x," * 300000 + "last"], ["@t:{last}"]),
    "bytes": ("SCHEMA body TEXT", lambda: ["HSET", "k", "body", "first" + " " * (17 * MB) + "last"], ['"first last"']),
    "numbers": ("ON JSON SCHEMA $[*] AS n NUMERIC", lambda: ["JSON.SET", "k", "$", json.dumps([0] * 300000 + [7])],
                ["@n:[7 7]"]),
    "fields": ("ON JSON SCHEMA $.t AS t TAG " + " ".join(f"$.body AS f{n} TAG NOINDEX" for n in range(100)),
               lambda: ["JSON.SET", "k", "$", json.dumps({"t": "needle", "body": "x" * MB})], ["@t:{needle}"]),
    "digits": ("SCHEMA n NUMERIC", lambda: ["HSET", "k", "n", LONG_NUMBER], ["@n:[0.5 0.6]"]),
    "filter": ("FILTER strlen(format('%s!',@body))>1 SCHEMA t TAG",
               lambda: ["HSET", "k", "t", "needle", "body", "x" * 2 * MB], ["@t:{needle}"]),
}


def create(client, definition):
    await_fact(lambda: client.do("FT.CREATE", "i", *definition.split()) == "+OK", "the index is created")


def search(client, query):
    return client.do("FT.SEARCH", "i", query, "NOCONTENT", "TIMEOUT", 0)


@pytest.mark.cluster(nodes=1)
@pytest.mark.parametrize("case", [pytest.param(name, marks=[pytest.mark.smoke] * (name == "words")) for name in CASES])
def test_is_found(cluster, case):
    definition, write, queries = CASES[case]
    with Connection(cluster[0]) as client:
        create(client, definition)
        check(client.do(*write()) in (1, 2, "+OK"), "the key is written")
        for query in queries:
            expect(search(client, query), [1, "k"], query)
        expect([client.ask("FT.DROPINDEX i DD"), client.ask("EXISTS k")], ["+OK", 0], "DD deletes it")


@pytest.mark.cluster(nodes=1)
def test_path_with_exponential_work(cluster):
    with Connection(cluster[0]) as client:
        create(client, "ON JSON SCHEMA $..*..*..*..*..*..*..*..*..x AS x TAG")
        client.do("JSON.SET", "plain", "$", "[]")
        client.do("JSON.SET", "deep", "$", "[" * 40 + "]" * 40)
        check("too much work or memory for the key 'deep'" in str(search(client, "*")), "the query names the key")
        client.do("DEL", "deep")
        expect(search(client, "*"), [1, "plain"], "without that key")


def test_older_entries_delete_the_same_keys():
    with nodes.Cluster(build.SERVER, 1, ["--raft-peer-protocol", "24"]) as (node,), Connection(node) as client:
        for case in ("fields", "digits", "filter"):
            definition, write, queries = CASES[case]
            create(client, definition)
            client.do(*write())
            expect(search(client, queries[0]), [1, "k"], f"{case}: the index does not depend on the feature level")
            expect([client.ask("FT.DROPINDEX i DD"), client.ask("DEL k")], ["+OK", 1], f"{case}: DD keeps the key")
