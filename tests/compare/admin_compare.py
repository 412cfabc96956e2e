"""Runs sequences of administration commands on Redis and on Hamok, and shrinks those that show a difference.

Every run has new servers, so that no user, setting or file remains from an earlier one."""
import os
import re

from compare import compare
from compare.admin_sequences import Sequence
from compare.admin_sides import CRASHED, HamokSide, RedisSide
from compare.judge import Judge
from harness import corpus, nodes, references, scope

DIFFERENCES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "admin-differences")
DENIAL = re.compile(rb"-(NOPERM|NOAUTH|WRONGPASS)")
SHOWN_COMMANDS_MAX = 30  # of a sequence that is not shrunk
NOTHING = (b"$-1\r\n", b"_\r\n")


def is_never_accepted(wanted, got):
    """Hamok allows what Redis denies, or has nothing where Redis has a value."""
    if DENIAL.match(wanted):
        return got[:1] != b"-" and got != corpus.CLOSED
    return got in NOTHING and wanted[:1] == b"$" and wanted not in NOTHING


class AdminJudge(Judge):
    def is_same(self, asked, wanted, got, story):
        """In a transaction, a line may accept that a command runs with the permissions it had when EXEC arrived. HELLO
        without a login only describes the server."""
        is_exempt = story.in_exec or (asked.name == "hello" and b"AUTH" not in asked.words)
        return (is_exempt or not is_never_accepted(wanted, got)) and super().is_same(asked, wanted, got, story)


class AdminComparison(compare.Comparison):
    hamok_side = HamokSide

    def __init__(self, program, seed, reference_program="redis-server", node_count=1):
        with scope.opened(), nodes.RedisServer(program=reference_program) as server:
            self.reference, _ = references.identify(server.address)
        super().__init__(reference_program, program, None, AdminJudge(self.reference, path=DIFFERENCES))
        self.seed, self.node_count = seed, node_count

    def difference(self, steps, has_acl_file):
        all_asked = compare.flatten(steps)
        for step in filter(None, steps):
            step[0].begins_step = True
        with scope.opened():
            wanted = RedisSide(self.redis, has_acl_file).run(all_asked)
            if CRASHED in wanted:  # ACL LOAD can crash Redis 8.8.
                return None
            ours = self.hamok_side(self.ours, has_acl_file, self.node_count, self.reference.hamok_arguments)
            got = ours.run(all_asked)
        found = self.judge.first_difference(all_asked, wanted, got)
        self.asked += self.judge.judged
        return found

    def run(self, number, shrinks=True):
        sequence = Sequence(self.seed, number, self.reference is references.REDIS_7)
        steps, found = sequence.steps, self.difference(sequence.steps, sequence.has_acl_file)
        if found is None:
            return None
        if shrinks:
            steps, found = self.shrink(steps, sequence.has_acl_file, found)
        else:
            steps = [compare.flatten(steps)[:found.at + 1][-SHOWN_COMMANDS_MAX:]]
        return compare.describe(steps, found, lambda asked: asked.client + (" +" if asked.is_pipelined else " >"))
