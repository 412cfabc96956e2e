"""Whether two servers gave the same replies, but for the differences that have a name."""
import fnmatch
import os
import re

from compare import ties
from harness import corpus

PATH = os.path.join(os.path.dirname(os.path.abspath(__file__)), "named-differences")

CURSOR_ZERO = re.compile(rb"\*2\r\n\$1\r\n0\r\n")


def password_in(words):
    return dict(zip(words[2::2], words[3::2])).get(b"requirepass")


class Story:
    """What came before a reply in its sequence."""

    def __init__(self):
        self.names = set()
        self.step = set()  # the names since the last command with `begins_step`
        self.encodings = []  # what Redis said just before of the keys that are asked for
        self.probed = {}  # its replies to the probes just before, by name
        self.password, self.password_is_stale = b"", False  # Redis's requirepass; "default" has changed since
        self.pongs = {}  # by client: whether Redis has served its last PING
        self.in_exec = False
        self.later = set()  # the names of the later commands of the transaction
        self.has_parted = False

    def add(self, asked, wanted):
        self.names.add(asked.name)
        self.step.add(asked.name)
        if asked.name == "ping":
            self.pongs[asked.client] = wanted == b"+PONG\r\n"
        if asked.name == "acl|load" or (asked.name == "acl|setuser" and b"default" in asked.words):
            self.password_is_stale = True
        if asked.name == "config|set" and wanted == b"+OK\r\n" and password_in(asked.words) is not None:
            self.password, self.password_is_stale = password_in(asked.words), False
        self.encodings = self.encodings + [wanted] if asked.name == "object|encoding" else []
        self.probed = {**self.probed, asked.name: wanted} if asked.is_probe else {}


def looks_like(when, asked, replies, story):
    return fnmatch.fnmatchcase(corpus.escape(replies[1]), when)


# The words that the field "when" may begin with.
CONDITIONS = {
    "hashtable": lambda when, asked, replies, story: any(
        re.search(b"hashtable|skiplist|QUEUED", encoding) for encoding in story.encodings),
    "unordered": lambda when, asked, replies, story: ties.is_unordered(asked.name, asked.words, story.probed),
    "transaction": lambda when, asked, replies, story: story.in_exec,
    "cursor": lambda when, asked, replies, story: not all(map(CURSOR_ZERO.match, replies)),
    "after": lambda when, asked, replies, story: not story.names.isdisjoint(when.split()[1:]),
    "step": lambda when, asked, replies, story: not story.step.isdisjoint(when.split()[1:]),
    "before": lambda when, asked, replies, story: not story.later.isdisjoint(when.split()[1:]),
    "served": lambda when, asked, replies, story: story.pongs.get(asked.client, False),
    "same-password": lambda when, asked, replies, story: (
        story.password_is_stale and story.password != b"" and story.password == password_in(asked.words)),
    "redis": lambda when, asked, replies, story: fnmatch.fnmatchcase(corpus.escape(replies[0]), when.split(" ", 1)[1]),
    "encoding": lambda when, asked, replies, story: any(
        re.search(when.split(" ", 1)[1].encode(), encoding) for encoding in story.encodings),
    "argument": lambda when, asked, replies, story: any(
        re.search(corpus.unescape(when.split(" ", 1)[1]), word) for word in asked.words),
    "twice": lambda when, asked, replies, story: sum(word.upper() == when.split()[1].encode()
                                                     for word in asked.words) > 1,
}


def fields(reply, names):
    """The type of a reply like that of INFO or CLIENT LIST, and these fields of each of its lines, in any order."""
    if reply[:1] not in b"$=":
        return reply
    lines = [[field for field in line.split() if re.split(b"[:=]", field)[0].decode() in names]
             for line in corpus.parse(reply)[0][1].removeprefix(b"txt:").splitlines()]
    return reply[:1], sorted(filter(None, lines))


def ignoring(pattern, reply):
    """The strings of a reply, without the parts that match."""
    def strings(kind, contents):
        if not isinstance(contents, list):
            return [(kind, rest)] if (rest := re.sub(pattern, b"", contents)) or not contents else []
        return [string for element in contents for string in strings(*element)]
    return reply if reply == corpus.CLOSED else strings(*corpus.parse(reply)[0])


class Named:
    def __init__(self, line):
        commands, self.when, self.how, self.reason = line.split("\t")
        self.commands = commands.split()

    def explains(self, asked, wanted, got, story):
        if not any(fnmatch.fnmatchcase(asked.name, pattern) for pattern in self.commands):
            return False
        for when in self.when.split(" & "):
            condition = CONDITIONS.get(when.split(" ")[0], looks_like)
            if not condition(when, asked, (wanted, got), story):
                return False
        if self.how in ("parts", "parts anyway"):
            story.has_parted = True
        elif self.how == "length":
            return wanted[:1] == b"*" and wanted.split(b"\r\n")[0] == got.split(b"\r\n")[0]
        elif self.how.startswith("fields "):
            return fields(wanted, self.how.split()[1:]) == fields(got, self.how.split()[1:])
        elif self.how.startswith("ignoring "):
            pattern = self.how.split(" ", 1)[1].encode()
            return ignoring(pattern, wanted) == ignoring(pattern, got)
        elif self.how != "any" and not corpus.equal(f"{self.how} ({self.reason})", wanted, got):
            return False
        return True


def read_named(reference, path):
    """The lines that apply to this reference server."""
    with open(path, encoding="ascii") as file:
        lines = [line.rstrip("\n") for line in file if line.strip() and not line.startswith("#")]
    named, applies = [], True
    for line in lines:
        if line.startswith("["):
            applies = reference.name in line.strip("[]").split()
        elif applies:
            named.append(Named(line))
    return named


def elements(reply):
    """The bytes of each element of an array, or None."""
    if reply[:1] != b"*" or reply[:3] == b"*-1":
        return None
    at, found = reply.index(b"\r\n") + 2, []
    while at < len(reply):
        end = corpus.parse(reply, at)[1]
        found.append(reply[at:end])
        at = end
    return found


class Difference:
    def __init__(self, at, asked, wanted, got):
        self.at, self.asked, self.wanted, self.got = at, asked, wanted, got


class Judge:
    def __init__(self, reference, focus=(), path=PATH):
        self.named = read_named(reference, path)
        self.judged = 0  # commands of the last sequence, up to its first difference or its parting
        self.for_equal_replies = [named for named in self.named if named.how == "parts anyway"]
        self.focus = focus  # shell patterns: a difference in another command ends a sequence without a report

    def reports(self, asked):
        return not self.focus or any(fnmatch.fnmatchcase(asked.name, pattern) for pattern in self.focus)

    def is_same(self, asked, wanted, got, story):
        rows = self.for_equal_replies if wanted == got else self.named
        return any(named.explains(asked, wanted, got, story) for named in rows) or wanted == got

    def first_difference(self, all_asked, all_wanted, all_got):
        """None if there is none. A transaction's replies are judged as those of its commands."""
        queues, story = {}, Story()
        for at, (asked, wanted, got) in enumerate(zip(all_asked, all_wanted, all_got)):
            self.judged = at + 1
            pairs, queued = [(asked, wanted, got)], queues.setdefault(asked.client, [])
            story.step = set() if asked.begins_step else story.step
            story.in_exec = asked.name == "exec"
            if story.in_exec:
                inner = elements(wanted), elements(got)
                if None not in inner and len(inner[0]) == len(inner[1]) == len(queued):
                    pairs = list(zip(queued, *inner))
            for position, one in enumerate(pairs, 1):
                story.later = {later.name for later, _, _ in pairs[position:]}
                if not self.is_same(*one, story):
                    return Difference(at, *one) if self.reports(one[0]) else None
                if story.has_parted:
                    return None
                story.add(*one[:2])
            if wanted == b"+QUEUED\r\n":
                queued.append(asked)
            elif asked.name in ("exec", "discard", "reset") or wanted == corpus.CLOSED:
                queued.clear()
        return None


class UnorderedStores:
    """Follows a sequence to find the lists that SORT stores in an order that Redis leaves unspecified."""

    def __init__(self):
        self.story, self.queued = Story(), []

    def executed(self, step, replies):
        """Each command with its reply. Those of a transaction follow at its EXEC."""
        for asked, reply in zip(step, replies):
            if reply == b"+QUEUED\r\n":
                self.queued.append(asked)
                continue
            yield from zip(self.queued, elements(reply) or ()) if asked.name == "exec" else [(asked, reply)]
            if asked.name in ("exec", "discard"):
                self.queued = []

    def destinations(self, step, replies):
        keys = []
        for asked, reply in self.executed(step, replies):
            if (asked.name == "sort" and re.match(rb":[1-9]", reply)
                    and ties.is_unordered(asked.name, asked.words, self.story.probed)):
                keys.append(ties.Sort(asked.words[3:] if asked.words[0] == b"EVAL" else asked.words).destination)
            self.story.add(asked, reply)
        return keys
