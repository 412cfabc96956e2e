"""Calls of commands as the server itself describes them: COMMAND says keys, flags and tips, COMMAND
DOCS the tree of arguments. values.py fills in what the tree's leaves stand for."""
from compare import values

OPTIONAL_SHARE = 0.3    # of optional arguments that a call has
OPTIONS_RICH = 0.8      # the same of one call in ten, so that options meet each other
SPOILED_SHARE = 0.12    # of calls with too few, too many or strange arguments


def plain(value):
    """A parsed reply (corpus.parse) as Python's own: maps become dictionaries."""
    kind, contents = value
    if not isinstance(contents, list):
        return int(contents) if kind == b":" else contents.decode("latin-1")
    contents = [plain(element) for element in contents]
    return dict(zip(contents[::2], contents[1::2])) if kind == b"%" else contents


class Command:
    """What a server says of one command, or of one subcommand ("xgroup|create")."""

    def __init__(self, info, docs):
        self.name, self.arity, self.flags = info[0], info[1], set(info[2])
        self.tips = set(info[7])
        self.group = docs["group"]
        self.arguments = docs.get("arguments", [])

    def words(self):
        return [word.encode() for word in self.name.split("|")]


def read_commands(ask):
    """All commands of a server by name, without containers. `ask` gives a reply's value in RESP3."""
    commands = {}

    def add(info, docs):
        if info[9]:
            subcommands = docs["subcommands"]
            for subcommand in info[9]:
                add(subcommand, subcommands[subcommand[0]])
        else:
            commands[info[0]] = Command(info, docs)

    docs = plain(ask("COMMAND DOCS"))
    for info in plain(ask("COMMAND")):
        add(info, docs[info[0]])
    return commands


class Call:
    """The words of one call, while it is put together."""

    def __init__(self, chance, command, keys):
        self.chance, self.command, self.pool = chance, command, keys
        self.optional_share = OPTIONS_RICH if chance.random() < 0.1 else OPTIONAL_SHARE
        self.keys = []
        self.words = command.words() + self.sequence(command.arguments)
        # A spoiled call could store a second score, and ranges of names would become unspecified.
        keeps_one_score = keys.have_one_score and command.name in ("zadd", "zincrby")
        if chance.random() < SPOILED_SHARE and not keeps_one_score:
            self.spoil()

    def sequence(self, arguments):
        """Arguments that follow each other. Lists of them are of one length, as keys and their IDs
        have to be, and a number of keys says how many there are."""
        length = self.chance.choice((1, 1, 2, 2, 3))
        words = []
        number_at = None
        for argument in arguments:
            if argument["name"] in ("numkeys", "numfields", "numids"):
                words += [argument["token"].encode()] if "token" in argument else []
                number_at = len(words)
                words.append(b"")
                continue
            found = self.argument(argument, length)
            if number_at is not None:
                words[number_at] = b"%d" % (length if argument["type"] == "block" else len(found))
                number_at = None
            words += found
        return words

    def argument(self, argument, length):
        flags = argument.get("flags", ())
        if "optional" in flags and self.chance.random() >= self.optional_share:
            return []
        words = []
        for count in range(length if "multiple" in flags else 1):
            if "token" in argument and (count == 0 or "multiple_token" in flags):
                words.append(argument["token"].strip('"').encode())
            words += self.contents(argument)
        return words

    def contents(self, argument):
        kind = argument["type"]
        if kind == "pure-token":
            return []
        if kind == "oneof":
            return self.argument(self.chance.choice(argument["arguments"]), 1)
        if kind == "block":
            return self.sequence(argument["arguments"])
        if kind == "key":
            self.keys.append(self.pool.key(self.chance, self.command.group))
            return [self.keys[-1]]
        return [values.value(self.chance, self.command, argument, self.pool.have_one_score)]

    def spoil(self):
        """One argument too few or too many, in another place, or one that nobody expects."""
        words, chance = self.words, self.chance
        first = len(self.command.words())
        at = chance.randrange(first, len(words) + 1)
        kind = chance.randrange(4)
        if kind == 0:
            del words[at:at + 1]
        elif kind == 1:
            words.insert(at, values.strange(chance, self.command))
        elif kind == 2 and at < len(words):
            words[at] = values.strange(chance, self.command)
        elif at < len(words):
            other = chance.randrange(first, len(words))
            words[at], words[other] = words[other], words[at]
