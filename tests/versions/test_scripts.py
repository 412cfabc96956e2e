"""Scripts over all commands in a cluster of two versions: the last release beside this build. What a
command answers becomes state, since scripts store it. So a reply that changes needs a level
(docs/internals/versioning.md), or the nodes part during an upgrade. Here each command of the corpus is called by a
script that stores its reply, and the states are compared after each section. Then the old node is upgraded,
and the scripts try the commands and options of Redis 8 and Valkey 9 again, under both values of redis-compatibility."""
import pytest

from harness import build, corpus, nodes, references
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS
from versions import interface, old_releases

pytestmark = [pytest.mark.full, pytest.mark.heavy, old_releases.MAY_COMPILE]

BEFORE_OWN_HELP = 23  # a feature level
STORING = (b"redis.setresp(tonumber(KEYS[1])) local r = redis.pcall(unpack(ARGV)) "
           b"redis.call('select', 15) redis.call('set', 'reply', cmsgpack.pack(r)) return 1")


def request(line, protocol):
    words = [b"EVAL", STORING, b"1", b"%d" % protocol, *corpus.split_words(line.command)]
    return (b"*%d\r\n" % len(words)
            + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))


def run_section(node, section):
    """How many commands, and how many stored their reply; on one connection, without waiting."""
    lines = [line for line in section.lines if not line.command.startswith("@")]
    client = corpus.Client(node.address, 2, timeout=PATIENCE_SECONDS)
    client.ask("FLUSHALL")
    stored_replies = 0
    for protocol in section.protocols:
        client.send(b"".join(request(line, protocol) for line in lines))
        stored_replies += client.receive(len(lines)).count(b":1\r\n")
    client.close()
    return len(lines) * len(section.protocols), stored_replies


def names(rows):
    """Of all commands, those of subcommands as "acl setuser"."""
    for row in rows:
        yield row[0].replace("|", " ")
        yield from names(row[9])


def every_command(node):
    """The corpus may not know the newest, of which the older node says that there is none."""
    client = corpus.Client(node.address, 2)
    section = corpus.Section("names")
    section.protocols = [2]
    for name in names(interface.plain(interface.ask(client, "COMMAND"))):
        section.lines += [corpus.Line(name + words) for words in ("", " a", " a b c d e")]
    client.close()
    return "COMMAND", [section]


def families(*corpora):
    return [(f"{reference.name}/{family}", corpus.read(reference.path(family)))
            for reference in corpora for family in reference.families()]


def run_families(members, chosen, when):
    commands = stored_replies = 0
    for name, sections in chosen:
        for section in sections:
            count, count_stored = run_section(members[1], section)
            commands += count
            stored_replies += count_stored
            check(nodes.equal_states(members), f"{when}, {name}, '{section.title}': the nodes' states differ. "
                                               "Has a reply changed without a level?")
    check(stored_replies > commands // 2, f"{when}: too few scripts ran: {stored_replies} of {commands}")


def test_upgrade():
    newer_families = families(references.REDIS_8, references.VALKEY_9)
    cluster = nodes.Cluster(build.SERVER, 2)
    cluster.nodes[0].command[0] = old_releases.server()
    with cluster as members:
        run_families(members, [every_command(members[1]), *families(references.REDIS_7), *newer_families],
                     "with the last release")
        members[0].kill()
        old_releases.use_this_build(members[0])
        members[0].start()
        cluster.wait_until_served()
        run_families(members, newer_families, "after the upgrade")
        nodes.await_ok(members[1], "CONFIG SET redis-compatibility 8")
        run_families(members, newer_families, "with redis-compatibility 8")


def store_help(node):
    """Stores each HELP that scripts can call, alone and in a transaction. Returns what was stored."""
    client = Connection(node)
    for container in ("OBJECT", "PUBSUB", "JSON.DEBUG"):
        script = ["EVAL", "return redis.call('rpush', 'help', cjson.encode(redis.call(ARGV[1], 'help')))", 0, container]
        for words in (script, ["MULTI"], [container, "HELP"], script):
            client.do(*words)
        length = client.do("EXEC")[1]
    return client.do("LRANGE", "help", length - 6, -1)


@pytest.mark.parametrize("compatibility", ["7.0", "8"])
def test_help_keeps_its_text_below_its_level(compatibility):
    """Level 24 has rewritten the texts. The upgraded node replays a log from before."""
    with old_releases.cluster(BEFORE_OWN_HELP, 1, ["--redis-compatibility", compatibility]) as (node,):
        before = store_help(node)
        old_releases.upgrade(node)
        expect(node.do("LRANGE", "help", 0, -1), before, "the replayed log")
        expect([text == old_text for text, old_text in zip(store_help(node), before)], [False] * 4 + [True] * 2,
               "which texts are unchanged")
