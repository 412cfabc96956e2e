"""Sequences put to both servers, and the shortest that still shows a difference."""
import contextlib
import itertools

from compare import sides
from compare.grammar import read_commands
from compare.judge import Judge
from compare.sequences import Sequences
from compare.values import take_dumps
from harness import corpus, nodes, references
from harness.nodes import RedisServer

SHOWN_MAX = 300


def flatten(steps):
    return [asked for step in steps for asked in step]


class Comparison:
    def __init__(self, redis, ours, sequences, judge):
        self.redis, self.ours = redis, ours
        self.judge = judge
        self.sequences = sequences
        self.asked = 0

    def difference(self, steps, protocol):
        all_asked = flatten(steps)
        words = [asked.words for asked in all_asked]
        self.asked += len(words)
        return self.judge.first_difference(all_asked, self.redis.run(protocol, words), self.ours.run(protocol, words))

    def shrink(self, steps, protocol, found):
        """The steps without those, and then the random commands and their words, that the difference can do without."""
        def repeated(steps):
            again = self.difference(steps, protocol)
            return again if again and again.asked.name == found.asked.name else None

        ends = itertools.accumulate(map(len, steps))
        fewer = steps[:1 + sum(end <= found.at for end in ends)]
        if again := repeated(fewer):
            steps, found = fewer, again
        size = len(steps) // 2
        while size > 0:
            at = 0
            while at < len(steps):
                fewer = steps[:at] + steps[at + size:]
                again = repeated(fewer) if fewer else None
                if again:
                    steps, found = fewer, again
                else:
                    at += size
            size //= 2
        for asked in [asked for step in steps for asked in step if asked.is_random and len(step) > 1]:
            fewer = [[other for other in step if other is not asked] for step in steps]
            if again := repeated(fewer):
                steps, found = fewer, again
        for asked in flatten(steps):
            at = 1 + ("|" in asked.name and asked.client is not None)
            while asked.is_random and at < len(asked.words):
                words = asked.words
                asked.words = words[:at] + words[at + 1:]
                again = repeated(steps)
                found = again or found
                if not again:
                    asked.words = words
                    at += 1
        return steps, found

    def run(self, number):
        """A description of what differs in the sequence of this number, or None."""
        protocol = 2 + number % 2
        steps = self.sequences.make(number)
        found = self.difference(steps, protocol)
        if found is None:
            return None
        steps, found = self.shrink(steps, protocol, found)
        return describe(steps, found, lambda asked: f"RESP{protocol}>")


def describe(steps, found, prompt):
    lines = [f"  {prompt(asked)} {corpus.join_words(asked.words)}"[:SHOWN_MAX] for asked in flatten(steps)]
    return "\n".join([*lines, f"  {found.asked.name}:",
                      f"    redis: {corpus.escape(found.wanted)[:SHOWN_MAX]}",
                      f"    here:  {corpus.escape(found.got)[:SHOWN_MAX]}"])


@contextlib.contextmanager
def started(program, seed, reference_program="redis-server", focus=(), follower=False, arguments=()):
    """Starts both servers, and yields their Comparison. `focus`: shell patterns of the commands to call most."""
    with RedisServer(program=reference_program) as server:
        reference, _ = references.identify(server.address)
        with nodes.Cluster(program, 3 if follower else 1, [*reference.hamok_arguments, *arguments]) as cluster:
            node = nodes.follower(cluster) if follower else cluster[0]
            redis, ours = sides.Side("redis", server.address), sides.Side("hamok", node.address)
            commands = read_commands(redis.value)
            known = read_commands(ours.value)
            take_dumps(redis)
            shared = {name: commands[name] for name in commands if name in known}
            yield Comparison(redis, ours, Sequences(shared, seed, focus), Judge(reference, focus))
