"""Every form of redis-server's command line has the same outcome with Hamok under that name."""
import re
import shlex
import subprocess

import pytest

from harness import build, nodes, programs, scope
from harness.checks import check, expect
from harness.connection import Connection, is_listening
from harness.process import die_with_parent
from harness.waits import PATIENCE_SECONDS, wait_until

with_references = programs.with_reference("debian", "redis_8", "valkey")

# Every server reads BASE from a file, from standard input or as {base}, so that it listens on a Unix socket only.
BASE = ["port 0", "unixsocket socket"]
FILES = {"a.conf": [*BASE, "timeout 1000", "hz 11", "save 1000 1"], "b.conf": ["hz 12"], "empty.conf": []}
INPUT = [*BASE, "timeout 2000", "maxclients 99"]
SHOWN = ["timeout", "hz", "maxclients", "maxmemory", "loglevel", "bind", "requirepass", "shutdown-on-sigint",
         "proc-title-template", "client-output-buffer-limit", "dbfilename", "masterauth"]
FORMS = [
    "-v", "--version", "-v extra", "-h", "--help", "--test-memory", "--test-memory 1", "--check-system",
    "a.conf --sentinel", "a.conf --version",
    "{base}", "a.conf", "empty.conf {base}", "missing.conf {base}", "a.conf b.conf", "a.conf --include b.conf",
    "-", "a.conf -", "a.conf --timeout 3000 -", "- --timeout 3000", "--timeout 3000 -", "- a.conf",
    "a.conf --timeout 5 --timeout 6000", "a.conf --TIMEOUT 6000", "a.conf timeout 6000", "a.conf '--timeout 6000'",
    "a.conf --timeout", "a.conf --timeout 1 2", "a.conf --timeout=5", "a.conf -timeout 5", "a.conf --nothing 1",
    "a.conf --timeout --hz 5", "a.conf --", "a.conf --loglevel VERBOSE --maxmemory 1gb",
    "a.conf --save", "a.conf --save ''", "a.conf --save --hz 5", "a.conf --save 2000 2 3000 3",
    "a.conf --save '2000 2'", "a.conf '--save 2000 2' '--save 3000 3'", "a.conf --save 2000",
    "a.conf --bind 127.0.0.1 -::1", "a.conf --bind '127.0.0.1 -::1'", "a.conf --bind ''",
    "a.conf --shutdown-on-sigint nosave now", "a.conf --shutdown-on-sigint 'nosave now'",
    "a.conf --client-output-buffer-limit pubsub 1mb 2mb 3", "a.conf --client-output-buffer-limit 'pubsub 1mb 2mb 3'",
    "a.conf --proc-title-template --my--title --hz 5", "a.conf --masterauth 'a \"b\" \\c'", "a.conf --masterauth ''",
    "a.conf --masterauth -", "a.conf --dbfilename 'a b.rdb'", "a.conf --dir missing",
    "a.conf --user app on '>secret' '~*' +get", "a.conf --rename-command ECHO ''", "a.conf --replicaof no one",
    "a.conf --loadmodule missing.so",
]
# Hamok's outcome where it may differ, and the reason.
DIFFERENT = {
    "-h": ("exit 0", "asking for help is no error, as in Valkey"),
    "--help": ("exit 0", "asking for help is no error, as in Valkey"),
    "--test-memory 1": ("exit 1", "there is no memory test; the error names memtester"),
    "--check-system": ("exit 1", "its checks concern fork() and clock sources; --check-config checks a node"),
    "a.conf --sentinel": ("exit 1", "the nodes answer Sentinel clients themselves; the error names sentinel-port"),
}
# The reference is not started with these: one runs for minutes, and a Sentinel has no CONFIG.
ONLY_HAMOK = {"--test-memory 1", "a.conf --sentinel"}


@pytest.fixture(name="alias")
def fixture_alias(directory):
    def link(name):
        (directory / name).symlink_to(build.SERVER)
        return str(directory / name)
    return link


def outcome(program, arguments, names):
    """"exit N" and None, or "runs" and the configuration."""
    root = scope.directory()
    for name, lines in [*FILES.items(), ("input", INPUT)]:
        with open(f"{root}/{name}", "w", encoding="utf-8") as file:
            file.write("".join(f"{line}\n" for line in lines))

    def socket():
        return next(filter(is_listening, (f"{root}/socket", f"{root}/missing/socket")), None)
    with open(f"{root}/input", "rb") as stdin, \
            subprocess.Popen([program, *arguments], cwd=root, stdin=stdin, stdout=subprocess.DEVNULL,
                             stderr=subprocess.DEVNULL, preexec_fn=die_with_parent) as process:
        try:
            wait_until(lambda: process.poll() is not None or socket(), f"{program} {arguments} starts", [])
            with Connection(socket() or f"{root}/socket") as client:
                wait_until(lambda: client.ask("DEL key") == 0, "the server has loaded", [])
                return "runs", {"users": client.ask("ACL USERS"), "echo": client.ask("ECHO a")[:12],
                                **{name: client.do("CONFIG", "GET", name)[1] for name in names}}
        except (ConnectionError, FileNotFoundError):  # Redis may fail after it has begun to listen.
            return f"exit {process.wait(PATIENCE_SECONDS)}", None
        finally:
            process.kill()


@with_references
@pytest.mark.parametrize("part", range(3))
def test_forms(reference, alias, part):
    program, differences = alias("redis-server"), []
    for form in FORMS[part::3]:
        arguments = shlex.split(form.replace("{base}", " ".join(f"--{line}" for line in BASE)))
        names = SHOWN + ["save"] * form.startswith("a.conf")  # Without a line, Redis has default points.
        ours = outcome(program, arguments, names)
        theirs = None if form in ONLY_HAMOK else outcome(reference, arguments, names)
        if ours != theirs and ours[0] != DIFFERENT.get(form, [None])[0]:
            differences.append(f"{form}: {ours}, not {theirs}")
    check(not differences, "\n".join(differences))


@with_references
def test_forms_cover_the_usage(reference):
    usage = subprocess.run([reference, "--help"], capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    options = set(re.findall(r"(?<=\s)--?[a-z][a-z-]*", usage.stdout + usage.stderr))
    check("--version" in options, f"the usage lists options: {options}")
    expect(options - set(" ".join(FORMS + BASE).replace("port", "--port").split()), set(), "options without a form")


@with_references
def test_every_directive_as_an_option(reference, alias):
    with nodes.RedisServer(*BASE[1:], program=reference) as server:
        words = Connection(server).ask("CONFIG GET *")
    values = {**dict(zip(words[::2], words[1::2])), "port": "0", "dir": "."}
    for name in ("replicaof", "slaveof"):  # The reference itself refuses their empty value.
        del values[name]
    arguments = [word for name, value in values.items() for word in (f"--{name}", value)]
    del values["dir"]
    state, shown = outcome(alias("redis-server"), arguments, values)
    expect(state, "runs", "the start")
    expect({name: shown[name] for name, value in values.items() if shown[name] != value}, {}, "other values")


@pytest.mark.smoke
@pytest.mark.parametrize("count", [1, 3])
def test_version(alias, count):
    with nodes.Cluster(build.SERVER, count) as members:
        reported, own = Connection(members[-1]).info_fields("redis_version", "hamok_version")

    def version(program):
        return subprocess.run([program, "-v"], capture_output=True, text=True, check=True).stdout
    for name in ("Redis", "Valkey"):
        line = version(alias(f"{name.lower()}-server"))
        check(line.startswith(f"{name} server v={reported} sha="), f"the words that Puppet looks for: {line}")
        expect(re.search(r"\d+(\.\d+)+", line)[0], reported, "the first number, which pytest-redis takes")
        expect(re.findall(r" (\w+)=", line)[:5], re.findall(r" (\w+)=", version("redis-server")), "the fields")
        check(line.endswith(f" hamok={own}\n"), f"it names Hamok: {line}")
    check(version(build.SERVER).startswith(f"Hamok server v={own} redis={reported} "), "under its own name")


def test_called_as_sentinel(alias):
    """Redis runs a Sentinel under this name, so a data node on that port would be a surprise."""
    expect(outcome(alias("redis-sentinel"), ["a.conf"], []), ("exit 1", None), "the outcome")
