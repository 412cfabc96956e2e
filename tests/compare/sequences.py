"""Random sequences of calls, from a seed: first some that create, then anything, in the end the whole state."""
import fnmatch
import random
import re

from compare import ties, values
from compare.grammar import Call

FAMILIES = ["string", "list", "set", "sorted-set", "hash", "stream", "bitmap", "hyperloglog", "geo"]
OTHERS = {"generic", "transactions"}
MORE = {"echo", "ping", "select", "dbsize", "swapdb", "flushdb"}
LEFT_OUT = {
    "migrate": "it speaks to other servers",
    "wait": "it tells of other nodes",
    "waitaof": "as above",
    "pfselftest": "it takes long",
    "object|help": "containers' HELP names the subcommands that are there",
    "xinfo|help": "as above", "xgroup|help": "as above",
}
CREATING, FOLLOWING = 8, 24  # steps of a sequence
# Leave what chance or time has chosen; so their keys go afterwards.
CHOOSING = {"spop"}
# Compute or load scores, so they cannot be used where all members must have the same one.
SETTING_SCORES = {"zunionstore", "zinterstore", "zdiffstore", "restore"}
# Answer with as many elements as they are asked for, also when the key has fewer.
REPEATING = {"srandmember", "hrandfield", "zrandmember"}
# Answer, now and then, in the order of a hash table, though COMMAND does not say so.
HASHED = {"hscan", "sscan", "zscan"}
# Where a TTL or an idle time is: at this position, or after one of these options.
DURATION_AT = {"expire": 2, "pexpire": 2, "setex": 2, "psetex": 2, "restore": 2, "hexpire": 2, "hpexpire": 2,
               "xclaim": 4, "xautoclaim": 4}
DURATION_OPTIONS = {b"EX", b"PX", b"IDLE", b"CLAIM"}
SHORT_DURATION, LONG_DURATION = re.compile(rb"[1-9][0-9]{0,4}"), b"100000000"
# What shows a value: steps of commands; a key goes in the place of "{}".
READERS = [["OBJECT ENCODING {}", "SMEMBERS {}"], ["OBJECT ENCODING {}", "HGETALL {}"], ["TYPE {}"], ["PTTL {}"],
           ["GET {}"], ["LRANGE {} 0 -1"], ["ZRANGE {} 0 -1 WITHSCORES"], ["XINFO STREAM {} FULL"]]


class Asked:
    """A command as it is sent, and the name by which its reply is judged."""

    def __init__(self, words, name=None, is_random=False, is_probe=False, client=None):
        self.words, self.is_random, self.is_probe = words, is_random, is_probe
        self.client, self.is_pipelined, self.begins_step = client, False, False  # for admin_sequences.py
        self.name = name or words[0].decode("latin-1").lower()

    @classmethod
    def text(cls, text):
        words = text.encode().split()
        return cls(words, b"|".join(words[:1 + (words[0] in (b"OBJECT", b"XINFO"))]).decode().lower())


def creates(command):
    return "denyoom" in command.flags


def fits_scores(command, keys):
    return command.name not in SETTING_SCORES if keys.have_one_score else "lex" not in command.name


class Sequences:
    def __init__(self, commands, seed, focus=()):
        self.seed = seed
        self.commands = [command for name, command in sorted(commands.items())
                         if name not in LEFT_OUT and (command.group in OTHERS or command.group in FAMILIES
                                                      or name in MORE)]
        self.favored = [command for command in self.commands
                        if any(fnmatch.fnmatchcase(command.name, pattern) for pattern in focus)]

    def make(self, number):
        """Steps of one or more commands each, that stay together."""
        chance = random.Random(f"{self.seed}:{number}")
        groups = chance.sample(FAMILIES, chance.choice((1, 1, 2, 3)))
        if self.favored and (group := chance.choice(self.favored).group) in FAMILIES:
            groups[0] = group
        keys = values.Keys(groups)
        keys.have_one_score = "sorted-set" in groups and "geo" not in groups and chance.random() < 0.4
        common = [command for command in self.commands if command.group in groups and fits_scores(command, keys)]
        creating = [command for command in common if creates(command)]
        favored = [command for command in self.favored if fits_scores(command, keys)]
        common += favored * (len(common) // max(len(favored), 1))
        others = [command for command in self.commands if command.group not in FAMILIES and fits_scores(command, keys)]
        steps = [self.step(chance, chance.choice(creating), keys) for _ in range(CREATING)]
        steps += [self.step(chance, chance.choice(common if chance.random() < 0.75 else others), keys)
                  for _ in range(FOLLOWING)]
        return steps + list(audit(keys))

    def step(self, chance, command, keys):
        call = Call(chance, command, keys)
        words = [b"REV" if word.upper() == b"BYLEX" and not keys.have_one_score else word for word in call.words]
        if command.name in REPEATING:
            words = [b"-7" if is_large(word) else word for word in words]
        if command.name == "set" and has_bad_digest(words):  # with GET, Redis 8.8 would send two replies
            words = [b"KEEPTTL" if word.upper() == b"GET" else word for word in words]
        words = without_short_durations(command.name, words)
        asked = Asked(words, command.name, True)
        if "blocking" in command.flags:  # nobody waits within a transaction
            return [Asked([b"MULTI"]), asked, Asked([b"EXEC"])]
        way = chance.random()
        if way < 0.06 and "noscript" not in command.flags:
            asked = Asked([b"EVAL", b"return redis.call(unpack(ARGV))", b"0", *words], command.name, True)
        elif way < 0.08 and len(words) > 1:  # without arguments, Redis 7.0 and 8 fail in different ways
            question = chance.choice((b"GETKEYS", b"GETKEYSANDFLAGS"))
            asked = Asked([b"COMMAND", question, *words], "command|getkeys", True)
        before = probes(asked.name, words)
        if "nondeterministic_output_order" in command.tips or command.name in HASHED:
            before = [Asked([b"OBJECT", b"ENCODING", key], "object|encoding") for key in call.keys]
        after = []
        if command.name in CHOOSING or (command.name == "xadd" and b"*" in words):
            after = [Asked([b"DEL", *call.keys])]
        return before + [asked] + after


def probes(name, words):
    return [Asked(probe, probe_name, is_probe=True) for probe_name, probe in ties.probes(name, words)]


def without_short_durations(name, words):
    """A strange or misplaced argument can be a duration such as 1 ms, which may end on only one server during the
    sequence."""
    def is_duration(at):
        return at == DURATION_AT.get(name) or words[at - 1].upper() in DURATION_OPTIONS
    return [LONG_DURATION if SHORT_DURATION.fullmatch(word) and is_duration(at) else word
            for at, word in enumerate(words)]


def has_bad_digest(words):
    return any(option.upper() in (b"IFDEQ", b"IFDNE") and len(digest) != 16 for option, digest in zip(words, words[1:]))


def is_large(word):
    try:
        return abs(int(word)) > 1000
    except ValueError:
        return False


def audit(keys):
    """All that there is to be seen of all keys."""
    yield from ([Asked.text(command)] for command in ("DISCARD", "SELECT 0", "KEYS *"))
    for key in keys.all():
        for step in READERS:
            yield [Asked.text(command.format(key.decode())) for command in step]
