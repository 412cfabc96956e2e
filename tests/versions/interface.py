"""What others may rely on when they talk to a server, as facts that a program can compare:
commands, directives, names in replies, exit statuses. Each is a pair of texts, the first of which
begins with its kind."""
import os
import re
import resource
import signal
import subprocess
import tempfile

from harness import corpus, nodes
from harness.process import die_with_parent

HERE = os.path.dirname(os.path.abspath(__file__))
PATIENCE_SECONDS = 60
FACTS = os.path.join(HERE, "interface.facts")
CHANGES = os.path.join(HERE, "interface.changes")

# Kinds whose value is a set of words, of which a later version may have more. Others stay equal.
GROWING = ("words", "info", "names")


def grows(what):
    return what.split(" ")[0] in GROWING


# --- replies -------------------------------------------------------------------------------------

def plain(value):
    """A parsed reply without its types: text, lists."""
    kind, content = value
    if isinstance(content, list):
        return [plain(one) for one in content]
    content = content.decode("latin-1")
    return {b"_": "", b"=": content[4:]}.get(kind, content)  # a verbatim text begins with "txt:"


def ask(client, command):
    """The first reply, parsed."""
    value, _ = corpus.parse(client.ask(command))
    return value


def pairs(flat):
    return zip(flat[::2], flat[1::2])


def words(values):
    return " ".join(sorted(set(values)))


# --- commands ------------------------------------------------------------------------------------

def describe_commands(rows):
    for name, arity, flags, first, last, step, categories, _, _, subcommands in rows:
        yield f"command {name}", (f"arity {arity}, keys {first} {last} {step}, "
                                  f"flags {words(flags)}, categories {words(categories)}")
        yield from describe_commands(subcommands)


def tokens(arguments):
    for argument in arguments:
        fields = dict(pairs(argument))
        if "token" in fields:
            yield fields["token"] or '""'
        yield from tokens(fields.get("arguments", ()))


def describe_words(documents):
    for name, fields in pairs(documents):
        fields = dict(pairs(fields))
        found = words(tokens(fields.get("arguments", ())))
        if found:
            yield f"words {name}", found
        yield from describe_words(fields.get("subcommands", ()))


# --- directives ----------------------------------------------------------------------------------

# Given by the test, or by the machine: a low limit of descriptors lowers maxclients.
VARYING = {"port", "dir"}
DESCRIPTORS = 10100


def describe_directives(flat):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    low = soft < DESCRIPTORS and hard != resource.RLIM_INFINITY and hard < DESCRIPTORS
    for name, value in pairs(flat):
        if name not in VARYING and not (low and name == "maxclients"):
            yield f"directive {name}", value


# --- names in replies ----------------------------------------------------------------------------

# Of fields that are there once a command, a kind of error or a database for each: these.
SAMPLES = re.compile(r"(cmdstat|latency_percentiles_usec|errorstat|db)_?(?!set$|ERR$|0$)")
NUMBERED = re.compile(r"(?<=^raft_node)\d+$|(?<=^slave)\d+$")


def describe_info(text):
    """In whose INFO a field is; the names inside of its value."""
    role = "follower" if "\nrole:slave" in text else "leader" if "\nslave0:" in text else "alone"
    section = ""
    for line in text.split("\r\n"):
        if line.startswith("#"):
            section = line[2:].lower()
        elif ":" in line:
            name, value = line.split(":", 1)
            if SAMPLES.match(name):
                continue
            name = NUMBERED.sub("N", name)
            yield f"info {section} {name}", role
            inside = words(part.split("=")[0] for part in value.split(",") if "=" in part)
            if inside:
                yield f"names INFO {name}", inside


# Maps, or lists of maps, in RESP3.
MAPS = ("HELLO 3", "RAFT STATUS", "RAFT NODES", "RAFT VERIFY", "COMMAND DOCS get")


def map_names(value):
    kind, content = value
    if not isinstance(content, list):
        return
    if kind == b"%":
        yield from (plain(name) for name, _ in pairs(content))
        content = content[1::2]
    for one in content:
        yield from map_names(one)


def describe_names(client):
    for command in MAPS:
        yield f"names {command}", words(map_names(ask(client, command)))
    line = plain(ask(client, "CLIENT INFO"))
    yield "names CLIENT INFO", words(part.split("=")[0] for part in line.split())


# Hamok's own commands: Redis's stand in tests/corpus, with their replies.
OWN = ("RAFT", "RAFT NOSUCH", "RAFT HELP", "RAFT BARRIER", "RAFT BARRIER 1000", "RAFT BARRIER x",
       "RAFT SNAPSHOT", "RAFT TRANSFER 9", "RAFT TRANSFER x", "RAFT REMOVE 9", "RAFT PROMOTE 9",
       "RAFT ADD x", "RAFT ADD 127.0.0.1:1 REPLACE 9", "RAFT SET hash-max-listpack-entries 512",
       "RAFT SET nosuch 1", "RAFT SET NX hash-max-listpack-entries 4", "RAFT VERIFY",
       "RAFT STATUS", "RAFT NODES", "DEBUG DIGEST", "CONFIG SET raft-election-timeout 500",
       "CONFIG SET raft-fsync no")


def describe_reply(value):
    """Its type, and an error's code: what programs look at."""
    kind, content = value
    return kind.decode() + (content.split(b" ")[0].decode() if kind == b"-" else "")


def describe_own(client):
    for command in OWN:
        yield f"reply {command}", describe_reply(ask(client, command))


# --- the program ---------------------------------------------------------------------------------

# Command lines that end by themselves, and go on doing so: what is only not there yet is not among
# them. {used}, {taken}: directory and port of a server that runs.
ENDING = ("-v", "--version", "-h", "--help", "--sentinel", "--test-memory 1", "/nowhere/redis.conf",
          "--port 0 --nosuch 1", "--port x", "--port 70000", "--port 0 --loglevel loud",
          "--port 0 --dir /dev/null/x", "--port 0 --dir {used}", "--port {taken}",
          "--port 0 --cluster x", "--port 7000 --cluster a:1,a:1", "--port 60000 --cluster a:1,b:1",
          "--port 0 --raft-election-timeout 50")
STOPS = ("SHUTDOWN", "SHUTDOWN NOSAVE", "SHUTDOWN SAVE", "SHUTDOWN NOW", "SHUTDOWN NOW FORCE",
         signal.SIGTERM, signal.SIGINT)


def describe_endings(program, running):
    for line in ENDING:
        arguments = line.format(used=running.directory, taken=running.address[1]).split()
        with tempfile.TemporaryDirectory() as directory:
            done = subprocess.run([program, *arguments], stdin=subprocess.DEVNULL, cwd=directory,
                                  capture_output=True, timeout=PATIENCE_SECONDS, check=False,
                                  preexec_fn=die_with_parent)
        says = "an error" if done.stderr else "no error"
        yield f"exit {line}", f"{done.returncode}, {says} is told"


def describe_stops(program):
    for stop in STOPS:
        with nodes.Cluster(program, 1) as (node,):
            if isinstance(stop, str):
                node.ask(stop)
            else:
                node.process.send_signal(stop)
            name = stop if isinstance(stop, str) else stop.name
            yield f"exit {name}", str(node.process.wait(timeout=PATIENCE_SECONDS))


# --- all of it -----------------------------------------------------------------------------------

def describe_node(node):
    client = corpus.Client(node.address, 3)
    for command in ("SET key value EX 1000", "NOSUCH"):
        client.ask(command)
    yield from describe_info(plain(ask(client, "INFO everything")))
    yield from describe_names(client)
    client.close()


def describe_one(program):
    with nodes.Cluster(program, 1) as (node,):
        client = corpus.Client(node.address, 2)
        yield from describe_commands(plain(ask(client, "COMMAND")))
        yield from describe_words(plain(ask(client, "COMMAND DOCS")))
        yield from describe_directives(plain(ask(client, "CONFIG GET *")))
        yield from describe_node(node)
        yield from describe_own(client)
        client.close()
        yield from describe_endings(program, node)


def describe_three(program):
    with nodes.Cluster(program, 3) as members:
        for node in members:
            yield from describe_node(node)


def facts(program):
    """{what: value}; of a kind that grows everything that was seen."""
    found = {}
    for describe in (describe_one, describe_three, describe_stops):
        for what, value in describe(program):
            if grows(what):
                value = words(value.split() + found.get(what, "").split())
            found[what] = value
    return found


def read(path):
    """Rows of fields; # begins a remark."""
    with open(path, encoding="utf-8") as file:
        return [line.rstrip("\n").split("\t") for line in file if not line.startswith("#")]
