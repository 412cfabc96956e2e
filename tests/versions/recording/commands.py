"""Records logs of many commands, failing ones too, with the release held at each feature level. They have no snapshot.

A reply is not part of the state, so most commands run in a script that adds their replies to a hash in the key
`replies`. A level without scripts runs them directly. The kind `commands` has the corpus and the calls of
tests/generator. The kind `rules` has the lines of rules.txt, and the names of all commands and settings."""
import functools
import hashlib
import itertools
import pathlib
import re
import signal
import subprocess

from harness import build, corpus, scope
from harness.connection import Connection, request
from versions import released
from versions.recording import data
from versions.recording.basic import serving
from versions.recording.features import finish, held_at

LEVELS = range(3, released.RELEASES[-1][1] + 1)
LEVEL_OF_SCRIPTS, LEVEL_OF_MODULES = 4, 17
CORPUS_PARTS = 4
GENERATED_ROUNDS = 80
COMMANDS_PER_SCRIPT = 20
COMMANDS_PER_PIPELINE = 100
WORD_BYTES_MAX = 20000

# The first write makes sure that the script is logged. `replies` outlasts a flush by the script.
PROLOGUE = b"""redis.call('SELECT', 0) local seen = {redis.call('GET', 'replies') or ''} redis.call('SET', 'replies', seen[1])
local function note(value)
  if type(value) ~= 'table' then seen[#seen + 1] = type(value) == 'function' and '' or tostring(value) return end
  for key, part in pairs(value) do note(key) note(part) end
end
"""
EPILOGUE = b"\nredis.call('SELECT', 0) redis.call('SET', 'replies', redis.sha1hex(table.concat(seen, ' ')))"
# ARGV has a database, and then each command after the number of its words.
CALL_ALL = PROLOGUE + b"""redis.pcall('SELECT', ARGV[1]) local at = 2
while at <= #ARGV do note(redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))) at = at + ARGV[at] + 1 end""" + EPILOGUE
NOTE_AND_FLUSH = PROLOGUE + b"""for _, key in ipairs(redis.call('KEYS', '*')) do
  note(key) note(redis.pcall('DUMP', key)) note(redis.call('PTTL', key)) end
redis.call('FLUSHALL')""" + EPILOGUE
COST = b"%s while true do %s redis.call('INCR', KEYS[1]) end"

# Commands that scripts cannot call, and that leave the node and the connection as they are.
ONLY_DIRECT = re.compile(
    rb"(multi|exec|discard|watch|unwatch|select|eval\w*|fcall\w*|function|script load|acl (set|del)user (?!default\b)\S*"
    rb"|config set (\S+-max-(listpack|ziplist|intset|entries|bytes)|notify-|redis-compat|bf-|cf-|ts-|search-)\S*)( .*)?",
    re.S)
# MIGRATE would connect to another server, and the others would delete `replies`.
NEVER_DIRECT = (b"migrate", b"flushall", b"flushdb", b"swapdb")


@functools.cache
def describe(program):
    """The flags of each of the release's commands, and its directives with their values."""
    node = serving(program, scope.directory() + "/node", "--enabled-modules", "all")
    rows, directives = node.do("COMMAND"), node.do("CONFIG", "GET", "*")
    node.end(signal.SIGKILL)
    flags = {row[0].lower(): row[2] for parent in rows for row in (parent, *parent[9])}
    return flags, dict(zip(directives[::2], directives[1::2], strict=True))


def by_sha(script, *arguments):
    return [b"EVALSHA", hashlib.sha1(script).hexdigest(), 0, *arguments]


def in_scripts(commands, db=b"0"):
    for first in range(0, len(commands), COMMANDS_PER_SCRIPT):
        yield by_sha(CALL_ALL, db, *(word for words in commands[first:first + COMMANDS_PER_SCRIPT]
                                     for word in (len(words), *words)))


def noting_result(words):
    """An EVAL that also adds its result to `replies`."""
    if words[0].lower() != b"eval" or len(words) < 3 or words[1].startswith(b"#!"):
        return words
    return [words[0], PROLOGUE + b"note({pcall(function() " + words[1] + b"\nend)})" + EPILOGUE, *words[2:]]


def requests_of(commands, flags, writes_directly):
    """The requests for one section of commands."""
    def is_direct(words):
        name = words[0].lower()
        is_plain_write = b"write" in flags.get(name, ()) and b"blocking" not in flags[name] and name not in NEVER_DIRECT
        return bool(ONLY_DIRECT.fullmatch(b" ".join(words[:3]).lower())) or (writes_directly and is_plain_write)

    db = b"0"
    for direct, group in itertools.groupby(commands, is_direct):
        for words in map(noting_result, group) if direct else in_scripts(list(group), db):
            db = words[1] if direct and len(words) == 2 and words[0].lower() == b"select" else db
            yield words


@functools.cache
def corpus_sections():
    """Each with the level from which its commands exist."""
    paths = sorted(path for path in (build.TESTS / "corpus").rglob("*.corpus") if path.parent.name != "changes")
    return [(section, LEVEL_OF_MODULES if "modules" in path.parts else 0) for path in paths for section in corpus.read(path)]


def corpus_commands(section):
    lines = (line.command.removeprefix("@tidy ") for line in section.lines)
    return [corpus.split_words(line) for line in lines if not line.startswith("@")]


def generated_section(seed):
    program = build.program("versions/print_commands")
    output = subprocess.check_output([program, str(seed), str(GENERATED_ROUNDS), str(data.BEGIN_S * 1000)])
    return [[word for _, word in words] for _, words in corpus.parse_all(output)[0]]


def send(node, requests):
    """On a new connection."""
    requests = list(requests)
    with Connection(node) as client:
        for first in range(0, len(requests), COMMANDS_PER_PIPELINE):
            pipeline = requests[first:first + COMMANDS_PER_PIPELINE]
            client.socket.sendall(b"".join(request(*words) for words in pipeline))
            for _ in pipeline:
                client.read()


def start(program, directory, level, *arguments):
    node = serving(program, directory, *held_at(level), "--raft-snapshot-log-min", "100gb",
                   "--raft-snapshot-replay-time", "0", *arguments)
    send(node, [("CONFIG", "SET", "enabled-modules", "all")])
    return node


def run_section(node, level, requests):
    send(node, [("SCRIPT", "LOAD", CALL_ALL), *requests])
    send(node, [("SCRIPT", "LOAD", NOTE_AND_FLUSH), by_sha(NOTE_AND_FLUSH)] if level >= LEVEL_OF_SCRIPTS else [("FLUSHALL",)])


def record_commands(program, directory, level):
    """To keep the recordings small, the levels take turns at the corpus. A section's writes run directly in one turn,
    and in scripts in the next."""
    flags, _ = describe(program)
    node = start(program, directory, level, "--proto-max-bulk-len", "1mb")
    sections = [(corpus_commands(section), (number + level) // CORPUS_PARTS % 2 == 0)
                for number, (section, since) in enumerate(corpus_sections())
                if (number + level) % CORPUS_PARTS == 0 and since <= level]
    for section, writes_directly in (*sections, (generated_section(level), False)):
        commands = [words for words in section if words and max(map(len, words)) <= WORD_BYTES_MAX]
        run_section(node, level, requests_of(commands, flags, writes_directly or level < LEVEL_OF_SCRIPTS))
    finish(node, is_saved=False)


def rule_requests(line):
    def expand(match):
        return " ".join(match[3].replace("#", str(number)) for number in range(int(match[1]), int(match[2]) + 1))

    match corpus.split_words(re.sub(r"<(\d+)\.\.(\d+) ([^>]*)>", expand, line)):
        case [b">", *words]:
            return in_scripts([words])
        case [b"lua", text]:
            return [noting_result([b"EVAL", text, 0])]
        case [b"cost", setup, body]:
            return [[b"EVAL", COST % (setup, body), 1, b"cost:" + body]]
        case words:
            return [words]


def rule_sections():
    """The requests of each paragraph of rules.txt."""
    for paragraph in pathlib.Path(__file__).with_name("rules.txt").read_text(encoding="ascii").split("\n\n"):
        yield [words for line in paragraph.splitlines() if not line.startswith("#") for words in rule_requests(line)]


def record_rules(program, directory, level):
    flags, directives = describe(program)
    node = start(program, directory, level, "--memory-limit", "64mb")
    names = [name.split(b"|") for name in sorted(flags)]
    for requests in (*rule_sections(), in_scripts([[*name, *[b"1"] * count] for name in names for count in (0, 2)])):
        run_section(node, level, requests)
    send(node, [("RAFT", "SET", name, value if value.isdigit() else 0) for name, value in sorted(directives.items())
                if not name.startswith(b"raft-")])
    finish(node, is_saved=False)


def record_overshoot(program, directory, level):
    """A script may exceed maxmemory by 64 MB. Below level 22 it is then stopped, even if it has written."""
    node = start(program, directory, level)
    send(node, [("CONFIG", "SET", "maxmemory", "12mb"), ("SET", "first", 1)])
    send(node, [("EVAL", "for i = 1, 85 do redis.call('SETRANGE', i, 1000000, 'x') end", 0)])
    finish(node, is_saved=False)
