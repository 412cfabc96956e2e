"""Sends the recorded commands of tests/corpus to a server, and compares its replies with the recorded ones."""
import fnmatch
import os

from compare import sides
from harness import checks, corpus, descriptions, references

SETTLE_SECONDS = 0.05  # how long bytes beyond the expected replies are waited for after a @read
PATIENCE_SECONDS = 20  # how long a reply is waited for: longer than until a node gives up
SHOWN_MAX = 400        # characters of a reply
OPTIONS = ("--verbose", "--redis-8", "--modules", "--keep-data", "--pipeline")
PIPELINE_LINES = 50


class ExpectedDifference:
    """A line of the file: family, command and our reply as shell patterns, and the reason."""

    def __init__(self, text):
        self.family, self.command, self.reply, self.reason = text.split("\t")
        self.met = 0

    def explains(self, family, command, reply):
        return (fnmatch.fnmatchcase(family, self.family)
                and fnmatch.fnmatchcase(command, self.command)
                and fnmatch.fnmatchcase(corpus.escape(reply), self.reply))


def read_expected(reference, name="expected-differences"):
    with open(os.path.join(reference.directory, name), encoding="ascii") as file:
        return [ExpectedDifference(line.rstrip("\n")) for line in file
                if line.strip() and not line.startswith("#")]


def is_arm64(address):
    client = corpus.Client(address, 2, PATIENCE_SECONDS)
    reply = client.ask("INFO server")
    client.close()
    return b" aarch64\r\n" in reply


def can_be_pipelined(section, protocol):
    """It has one connection, which stays open, and each command has one reply."""
    return all(line.client == "a" and not line.command.startswith(("@read", "@raw", "@blocked"))
               and not line.replies[protocol].endswith(corpus.CLOSED)
               and len(corpus.parse_all(line.replies[protocol])[0]) == 1 for line in section.lines)


class Replay:
    """`options`: some of OPTIONS, as tests/corpus/replay-corpus describes them. `show` gets each difference as text."""

    def __init__(self, address, options, show=print):
        self.address = address
        self.verbose = "--verbose" in options
        self.as_redis_8 = "--redis-8" in options
        self.keeps_data = "--keep-data" in options
        self.pipelines = "--pipeline" in options
        if "--modules" in options:
            self.references = [references.MODULES, references.MODULE_DUMPS]
            self.expected = read_expected(references.MODULES)
        else:
            self.references = references.ALL if self.as_redis_8 else [references.REDIS_7]
            self.expected = [difference for reference in self.references for difference in read_expected(reference)]
        self.show = show
        self.passed = self.failed = self.explained = 0

    def start(self, protocol):
        """Fresh connections and an empty keyspace."""
        self.protocol = protocol
        self.clients = {}
        if self.keeps_data:
            return
        admin = corpus.Client(self.address, 2)
        reply = admin.ask("FLUSHALL")
        if reply.startswith(b"-NOAUTH"):  # a section that set a password did not end well
            admin.ask("AUTH secret")
            admin.ask('CONFIG SET requirepass ""')
            reply = admin.ask("FLUSHALL")
        if reply != b"+OK\r\n":
            raise ConnectionError(f"FLUSHALL: {corpus.escape(reply)}")
        admin.close()

    def client(self, name):
        if name not in self.clients or self.clients[name].closed:
            self.clients[name] = corpus.Client(self.address, self.protocol, PATIENCE_SECONDS)
        return self.clients[name]

    def exchange(self, line, reply):
        """What the server answers, read as far as the recorded reply goes."""
        client = self.client(line.client)
        if line.blocked() is not None:
            return client.wait_for_blocked(line.blocked())
        client.send(line.request())
        closes = reply.endswith(corpus.CLOSED)
        count = len(corpus.parse_all(reply.removesuffix(corpus.CLOSED))[0])
        several = line.command == "@read" or count > 1
        return client.receive(count, settle=SETTLE_SECONDS * several, expect_end=closes)

    def answers(self, section):
        """What the server answers to each line."""
        if not (self.pipelines and can_be_pipelined(section, self.protocol)):
            yield from (self.exchange(line, line.replies[self.protocol]) for line in section.lines)
            return
        for start in range(0, len(section.lines), PIPELINE_LINES):
            lines, client = section.lines[start:start + PIPELINE_LINES], self.client("a")
            client.send(b"".join(line.request() for line in lines))
            *replies, last = sides.read(client, len(lines))
            yield from (*replies, last + client.pending)

    def judge(self, place, family, line, got):
        reply, got = line.replies[self.protocol], descriptions.removed(line.command, got)
        if line.is_tidy() or corpus.equal(line.comparison, reply, got):
            self.passed += 1
            return
        for difference in self.expected:
            if difference.explains(family, line.text, got):
                difference.met += 1
                self.explained += 1
                if self.verbose:
                    self.show(f"{place}: {line.text}\n  expected to differ: {difference.reason}")
                return
        self.failed += 1
        how = f"\n  compared: {line.comparison}" if line.comparison else ""
        self.show(f"{place} (RESP{self.protocol}): {line.text[:SHOWN_MAX]}\n"
                  f"  redis: {corpus.escape(reply)[:SHOWN_MAX]}\n"
                  f"  here:  {corpus.escape(got)[:SHOWN_MAX]}{how}")

    def run_section(self, path, family, section):
        place = os.path.relpath(path)
        for protocol in section.protocols:
            self.start(protocol)
            for line, got in zip(section.lines, self.answers(section), strict=True):
                self.judge(f"{place}:{line.number}", family, line, got)
            for client in self.clients.values():
                client.close()

    def run_file(self, path):
        family = os.path.basename(path).removesuffix(".corpus")
        has_changes = self.as_redis_8 and path == references.REDIS_7.path(family)
        for section in references.read_as_redis_8(family) if has_changes else corpus.read(path):
            self.run_section(path, family, section)

    def paths(self, names):
        """A family's name stands for its file in each corpus that has one."""
        known = [(family, reference.path(family)) for reference in self.references for family in reference.families()]
        if not names:
            return [path for _, path in known]
        found = []
        for name in map(str, names):
            matching = [path for family, path in known if family == name.removesuffix(".corpus")]
            if not matching and not os.path.isfile(name):
                raise LookupError(f"there is no family or file {name}")
            found += matching or [os.path.abspath(name)]
        return found

    def run(self, paths):
        if is_arm64(self.address):
            self.expected += read_expected(references.REDIS_7, "expected-differences-arm64")
        for path in paths:
            try:
                self.run_file(path)
            except OSError as error:
                self.show(f"{os.path.relpath(path)}: the server does not serve: {error}")
                self.failed += 1
                break


def replay(address, options=(), names=()):
    """Fails with the differences. `names`: families or files; by default, all families."""
    __tracebackhide__ = True
    differences = []
    run = Replay(address, options, differences.append)
    run.run(run.paths(names))
    checks.count(replies=run.passed + run.explained)
    checks.check(not run.failed, "\n".join([f"{run.failed} replies differ", *differences]))
