"""Whether two servers gave the same replies, but for the differences that have a name."""
import fnmatch
import os
import re

from compare import ties
from harness import corpus

PATH = os.path.join(os.path.dirname(os.path.abspath(__file__)), "named-differences")

CURSOR_ZERO = re.compile(rb"\*2\r\n\$1\r\n0\r\n")


class Story:
    """What came before a reply in its sequence."""

    def __init__(self):
        self.names = set()
        self.encodings = []  # what Redis said just before of the keys that are asked for
        self.probed = {}  # its replies to the probes just before, by name
        self.in_exec = False
        self.has_parted = False

    def add(self, asked, wanted):
        self.names.add(asked.name)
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
    "redis": lambda when, asked, replies, story: fnmatch.fnmatchcase(corpus.escape(replies[0]), when.split(" ", 1)[1]),
    "encoding": lambda when, asked, replies, story: any(
        re.search(when.split(" ", 1)[1].encode(), encoding) for encoding in story.encodings),
    "argument": lambda when, asked, replies, story: any(
        re.search(corpus.unescape(when.split(" ", 1)[1]), word) for word in asked.words),
    "twice": lambda when, asked, replies, story: sum(word.upper() == when.split()[1].encode()
                                                     for word in asked.words) > 1,
}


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
        elif self.how != "any" and not corpus.equal(f"{self.how} ({self.reason})", wanted, got):
            return False
        return True


def read_named(reference):
    """The lines that apply to this reference server."""
    with open(PATH, encoding="ascii") as file:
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
    def __init__(self, reference, focus=()):
        self.named = read_named(reference)
        self.for_equal_replies = [named for named in self.named if named.how == "parts anyway"]
        self.focus = focus  # shell patterns: a difference in another command ends a sequence without a report

    def reports(self, asked):
        return not self.focus or any(fnmatch.fnmatchcase(asked.name, pattern) for pattern in self.focus)

    def is_same(self, asked, wanted, got, story):
        rows = self.for_equal_replies if wanted == got else self.named
        return any(named.explains(asked, wanted, got, story) for named in rows) or wanted == got

    def first_difference(self, all_asked, all_wanted, all_got):
        """None if there is none. A transaction's replies are judged as those of its commands."""
        queued, story = [], Story()
        for at, (asked, wanted, got) in enumerate(zip(all_asked, all_wanted, all_got)):
            pairs = [(asked, wanted, got)]
            story.in_exec = asked.name == "exec"
            if story.in_exec:
                inner = elements(wanted), elements(got)
                if None not in inner and len(inner[0]) == len(inner[1]) == len(queued):
                    pairs = list(zip(queued, *inner))
            for one in pairs:
                if not self.is_same(*one, story):
                    return Difference(at, *one) if self.reports(one[0]) else None
                if story.has_parted:
                    return None
                story.add(*one[:2])
            if wanted == b"+QUEUED\r\n":
                queued.append(asked)
            elif asked.name in ("exec", "discard", "reset"):
                queued = []
        return None
