"""No description of Hamok's is a sentence of a reference server's, whichever command either belongs to."""
import re

from harness import build, corpus, descriptions, nodes, programs, sentinels
from harness.checks import check, expect

with_references = programs.with_reference("debian", "redis_8", "valkey")

WORDS_MIN = 4  # A shorter text, such as "O(1)", is a fact.
OPTION = re.compile(r"\* [A-Z]|\[")  # an indented usage line of HELP


def sentences(address):
    """By their words, so that case and punctuation make no difference."""
    client = corpus.Client(address, 2)
    replies = {command: client.ask(command) for command in ("COMMAND", "COMMAND DOCS", "DEBUG HELP")}
    for name in re.findall(r"\n(\w+)\|help\r", replies["COMMAND"].decode()):
        replies[f"{name} HELP"] = client.ask(f"{name} HELP")
    client.close()
    found = {tuple(re.findall(r"\w+", text.lower())): text for command, reply in replies.items()
             for text in descriptions.texts(command, reply) if not OPTION.match(text)}
    return {words: text for words, text in found.items() if len(words) >= WORDS_MIN}


@with_references
def test_no_description_is_copied(reference):
    settings = ["cluster-enabled yes", "enable-debug-command yes"]
    arguments = [word for line in (*settings, "redis-compatibility 8") for word in f"--{line}".split()]
    with sentinels.Cluster(build.SERVER, 1, arguments) as cluster, \
            nodes.RedisServer(*settings, program=reference) as server:
        node, = cluster.nodes
        theirs, ours, of_sentinel = map(sentences, (server.address, node.address, node.sentinel))
    check(len(theirs) > 700 and len(ours) > 700 and len(of_sentinel) > 20,
          f"too few descriptions were found: {len(theirs)}, {len(ours)} and {len(of_sentinel)}")
    expect([text for words, text in (ours | of_sentinel).items() if words in theirs], [], "copied descriptions")
