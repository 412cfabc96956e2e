"""The image's entry point and health check as plain scripts, with a real server and without a container."""
import contextlib
import os
import pathlib
import re
import socket
import ssl
import subprocess

import pytest

from harness import build, nodes, scope
from harness.build import ROOT
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.process import die_with_parent, show_on_failure
from harness.waits import PATIENCE_SECONDS, await_fact
from versions import old_releases

pytestmark = pytest.mark.no_sanitizers

ENTRYPOINT = ROOT / "scripts/container/docker-entrypoint.sh"
HEALTHCHECK = ROOT / "scripts/container/hamok-healthcheck"
SERVER_PATH = f"{os.path.dirname(build.SERVER)}:{os.environ['PATH']}"
STAND_IN = '#!/bin/bash\n[ "$1" != --print-directive ] || exec "$SERVER" "$@"\n'
AWKWARD_PASSWORD = 'a "b" \\n #c\'\nport 1\r$HOME é'
# As root, the entry point would change the owner of this machine's /data.
NOT_ROOT = {"user": 65534, "group": 65534, "extra_groups": []} if os.geteuid() == 0 else {}

# The container's arguments, and the command that must run.
COMMANDS = [
    ([], "hamok-server"),
    (["--port", "1", "--save", ""], "hamok-server|--port|1|--save|"),
    (["/etc/my redis.conf", "--port", "1"], "hamok-server|/etc/my redis.conf|--port|1"),
    (["redis-server", "--appendonly", "yes"], "redis-server|--appendonly|yes"),
    (["sh", "-c", "umask"], "0077"),
    (["/opt/bitnami/scripts/valkey/run.sh", "--hz", "1"], "hamok-server|--hz|1"),
    (["redis-stack-server", "my.conf"], "hamok-server|my.conf"),
]
# The environment, the container's arguments, and the server's.
FLAGS = [
    ({"REDIS_ARGS": ' --user a "b"\n* '}, ["a.conf", "--hz", "1"], 'a.conf|--hz|1|--user|a|"b"|*'),
    ({"VALKEY_EXTRA_FLAGS": "--hz 2"}, ["--hz", "1"], "--hz|1|--hz|2"),
    ({"VALKEY_EXTRA_FLAGS": "--hz 2"}, ["env", "A=1", "hamok-server"], "--hz|2"),
    ({"REDIS_ARGS": "--hz 2"}, ["timeout", "600", "hamok-server"], "--hz|2"),
    ({"REDIS_TLS_ENABLED": "False"}, ["sh", "-c", "hamok-server --hz 1"], "--hz|1"),
    ({"REDIS_EXTRA_FLAGS": "--hz 2"}, ["a.conf", "--hz", "1"], "a.conf|--hz|2|--hz|1"),
    ({"REDIS_ARGS": "--user a"}, ["--user", "a"], "--user|a"),
    ({"REDIS_ARGS": "--hz 2", "REDIS_NODES": "a"}, ["--dir", ".", "--list"], "--dir|.|--list"),
    ({"REDIS_ARGS": "--hz 2"}, ["sh", "-c", "hamok-server $REDIS_ARGS"], "--hz|2"),
    ({"REDIS_MASTER_HOST": "a"}, ["--replicaof", "a", "1"], "--replicaof|a|1"),
    ({"REDIS_MASTER_HOST": "a", "REDIS_REPLICATION_MODE": "master"}, ["--hz", "1"], "--hz|1"),
]
# A new node refuses each environment, and names its variables.
REFUSED = [
    {"REDIS_PASSWORD": "secret", "VALKEY_PASSWORD": "another secret"},
    {"REDIS_ARGS": "requirepass secret"},
    {"REDIS_TLS_ENABLED": "maybe"},
    {"REDIS_DATA_DIR": "missing"},
    {"REDIS_NODES": "a b c"},
    {"VALKEY_CLUSTER_CREATOR": "yes"},
    {"REDIS_SENTINEL_QUORUM": "2"},
    {"VALKEY_PRIMARY_SET": "main"},
    {"REDIS_MASTER_HOST": "a"},
    {"REDIS_REPLICATION_MODE": "slave"},
    {"REDIS_REPLICATION_MODE": "follower"},
    {"VALKEY_REPLICATION_MODE": "replica", "VALKEY_SENTINEL_HOST": "a"},
]
# The environment, a shell command, and the variable that the server's refusal names.
NEEDS_PASSWORD = {"ALLOW_EMPTY_PASSWORD": "no"}
REQUIRED_PASSWORDS = [
    ({"REDIS_PASSWORD": "a"}, "$ENTRY $SERVER --requirepass ''", "REDIS_PASSWORD"),
    ({"REDIS_PASSWORD": "a"}, "$ENTRY $SERVER --include empty.conf", "REDIS_PASSWORD"),
    ({"VALKEY_PASSWORD": "a"}, "$ENTRY $SERVER nested.conf --user app on", "VALKEY_PASSWORD"),
    ({"REDIS_PASSWORD": "a", "REDIS_OVERRIDES_FILE": "nested.conf"}, "$ENTRY $SERVER", "REDIS_PASSWORD"),
    ({"REDIS_PASSWORD": "a"}, "$ENTRY sh -c \"$SERVER empty.conf --check-config\"", "REDIS_PASSWORD"),
    ({"REDIS_PASSWORD": "a"}, "$ENTRY $SERVER --include empty.conf --requirepass b", None),
    ({"REDIS_PASSWORD": "a"}, "$ENTRY $SERVER --requirepass-file empty.conf", None),
    ({"REDIS_PASSWORD": '""'}, "$ENTRY $SERVER", "ALLOW_EMPTY_PASSWORD"),
    ({"REDIS_PASSWORD": '""', "ALLOW_EMPTY_PASSWORD": "yes"}, "$ENTRY $SERVER", None),
    ({"HAMOK_DEFAULTS": "requirepass a"}, "$ENTRY $SERVER --requirepass ''", None),
    ({**NEEDS_PASSWORD, "REDIS_PASSWORD": ""}, "$ENTRY $SERVER", "ALLOW_EMPTY_PASSWORD"),
    (NEEDS_PASSWORD, "$ENTRY $SERVER --include empty.conf", "ALLOW_EMPTY_PASSWORD"),
    (NEEDS_PASSWORD, "$ENTRY sh -c \"$SERVER --check-config\"", "ALLOW_EMPTY_PASSWORD"),
    (NEEDS_PASSWORD, "$ENTRY sh -c \"$SERVER --requirepass '' --check-config\"", "ALLOW_EMPTY_PASSWORD"),
    (NEEDS_PASSWORD, "$ENTRY sh -c \"$SERVER --requirepass a --check-config\"", None),
    (NEEDS_PASSWORD, "$ENTRY $SERVER --user app on", None),
]
# A value of REDIS_PASSWORD, and the directive for a new node.
QUOTES = [
    ('"a b"', 'requirepass "a b"'),
    ("'a\\'b'", "requirepass 'a\\'b'"),
    ('"a\\"b"', 'requirepass "a\\"b"'),
    ('a"b"', 'requirepass a"b"'),
    ("a\r", "requirepass a"),
    ("a ", "requirepass a "),
    ('"a"\nport', 'requirepass "\\"a\\"\\nport"'),
    ('"a', 'requirepass "\\"a"'),
    ('"a\\"', 'requirepass "\\"a\\\\\\""'),
    ("'a\\'", "requirepass \"'a\\\\'\""),
    ("a b", 'requirepass "a b"'),
    ("a\\n", 'requirepass "a\\\\n"'),
]
SERVICE_LINKS = {f"REDIS{service}_{name}": value
                 for service in ("", "_MASTER", "_REPLICA", "_TLS", "_CLUSTER", "_SENTINEL", "_NODES")
                 for name, value in (("PORT", "tcp://127.0.0.1:1"), ("SERVICE_HOST", "127.0.0.1"),
                                     ("SERVICE_PORT", "1"))}


def start(directory, arguments, environment):
    """The script and the server are passed as open files, because the checkout may be closed to that user."""
    with open(ENTRYPOINT, "rb") as script, open(build.SERVER, "rb") as program:
        return subprocess.Popen(["bash", "-s", "--", *map(str, arguments)], stdin=script, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True, cwd=directory, umask=0o022,
                                env={"PATH": f"{directory}:/usr/bin:/bin", "SERVER": f"/dev/fd/{program.fileno()}",
                                     **environment},
                                pass_fds=[program.fileno()], preexec_fn=die_with_parent, **NOT_ROOT)


def output_of(directory, arguments, **environment):
    process = start(directory, arguments, environment)
    return process.communicate()[0].rstrip("\n"), process.returncode


@pytest.fixture
def directory(directory):
    """Its hamok-server and redis-server only print their arguments, unless they are asked for a directive."""
    directory.chmod(0o755)
    for name in ("hamok-server", "redis-server"):
        (directory / name).write_text(f'{STAND_IN}set -- {name} "$@"\nIFS="|"\necho "$*"\n')
        (directory / name).chmod(0o755)
    return directory.resolve()


@pytest.mark.smoke
def test_commands(directory):
    for arguments, command in COMMANDS:
        expect(output_of(directory, arguments), (command, 0), f"arguments {arguments}")
    output, status = output_of(directory, [], REDIS_PASSWORD="secret", REDIS_PASSWORD_FILE="file")
    check(status == 1 and "both set" in output and "secret" not in output, f"two passwords: {output}")
    for path, error in (("/dev/null", "empty file"), (str(directory / "missing"), "can't read")):
        output, status = output_of(directory, [], REDIS_ARGS_FILE=path)
        check(status == 1 and error in output, f"the file {path}: {output}")
    output, status = output_of(directory, ["sh", "-c", "exec redis-server"], REDIS_ARGS="--requirepass a")
    check(status == 1 and "REDIS_ARGS" in output, f"a shell command would drop the password: {output}")
    show = ["sh", "-c", 'echo "$HAMOK_DEFAULTS"']
    for environment, defaults in (({}, 'http-port "9121"\nhttp-bind "127.0.0.1" "-::1"'),
                                  ({"KUBERNETES_SERVICE_HOST": "k"}, ""),
                                  ({"KUBERNETES_SERVICE_HOST": "k", "HAMOK_HTTP_PORT": "80"}, 'http-port "80"')):
        expect(output_of(directory, show, **environment), (defaults, 0), f"defaults with {environment}")


def test_service_links(directory):
    """Kubernetes sets NAME_PORT and more for each Service, so the name of one can match any variable for a port."""
    ports = set(re.findall(r"\b(?:REDIS_|HAMOK_)?(\w+)_PORT\b", ENTRYPOINT.read_text()))
    services = {f"{prefix}{name}" for prefix in ("REDIS", "VALKEY", "HAMOK")
                for name in ("", "_RAFT", "_CLUSTER_ANNOUNCE", "_CLUSTER_ANNOUNCE_BUS", "_SENTINEL_ANNOUNCE",
                             *(f"_{port}" for port in ports))}
    check("HAMOK_HTTP" in services and "REDIS_TLS" in services, services)
    links = {f"{service}_{name}": value for service in services for name, value in (
        ("PORT", "tcp://127.0.0.1:1"), ("PORT_1_TCP", "tcp://127.0.0.1:1"), ("PORT_1_TCP_PROTO", "tcp"),
        ("PORT_1_TCP_PORT", "1"), ("PORT_1_TCP_ADDR", "127.0.0.1"), ("SERVICE_HOST", "127.0.0.1"),
        ("SERVICE_PORT", "1"), ("SERVICE_PORT_HTTP", "1"))}
    (directory / "hamok-server").write_text(STAND_IN + 'echo "$HAMOK_DEFAULTS" "$@"\n')
    (directory / "port").write_text("6380\n")
    for environment in ({}, {"KUBERNETES_SERVICE_HOST": "k"}, {"REDIS_TLS_ENABLED": "yes"},
                        {"REDIS_TLS_ENABLED": "yes", "REDIS_TLS_PORT_FILE": "port"}):
        output, _ = output_of(directory, [], **environment)
        expect(output_of(directory, [], **environment, **links), (output, 0), f"links with {environment}")


def test_flags(directory):
    for environment, arguments, wanted in FLAGS:
        expect(output_of(directory, arguments, **environment), (f"hamok-server|{wanted}", 0), f"{environment}")


def test_refusals(directory):
    for environment in REFUSED:
        output, status = output_of(directory, [], **environment)
        check(status == 1 and all(name in output for name in environment) and "secret" not in output,
              f"{environment}: {output}")
    for command in ("/opt/bitnami/scripts/redis-cluster/run.sh", "/opt/bitnami/scripts/valkey-sentinel/run.sh"):
        output, status = output_of(directory, [command])
        check(status == 1 and f"{command} asks for" in output, output)


def test_warnings(directory):
    def expect_warning(text, *arguments, **environment):
        output, status = output_of(directory, arguments, **environment)
        check(status == 0 and text in output, f"{arguments} with {environment}: {output}")

    expect_warning("overrides REDIS_PASSWORD", "--requirepass", "a", REDIS_PASSWORD="b")
    expect_warning("port overrides REDIS_PORT_NUMBER", "--port", "1", REDIS_PORT_NUMBER="2")
    expect_warning("REDIS_NODES is ignored", REDIS_NODES="a b c", HAMOK_DEFAULTS="cluster a:1,b:1,c:1")
    (directory / "node").touch()
    expect_warning("REDIS_NODES is ignored", REDIS_NODES="a b c")
    expect_warning(f"the data is in {directory}\nhamok-server", REDIS_DATA_DIR="missing")


def test_saved_files(directory):
    """The server's grammar decides what a file or an argument says."""
    for text in (b"\xef\xbb\xbfPORT 1", b"hz 1\rport 1\r", b"\t'port' \"\\x31\" \r\n"):
        (directory / "a.conf").write_bytes(text)
        expect([("overrides" in output_of(directory, ["a.conf"], REDIS_PORT_NUMBER=port)[0]) for port in "12"],
               [False, True], text)
    output, _ = output_of(directory, ["--masterauth", "a --port 1"], REDIS_PORT_NUMBER="2")
    check("overrides" not in output, output)


def test_memory_only_leaves_no_marker(directory):
    directory.chmod(0o777)
    before = sorted(directory.iterdir())
    output, status = output_of(directory, ["--raft-log", "no"], REDIS_PASSWORD='"a b"')
    check(status == 0 and "are dropped" in output, f"the quotes are dropped, as for any new node: {output}")
    expect(sorted(directory.iterdir()), before, "the files")


def run_shell(directory, command, **environment):
    """Runs as this user. Returns the output and the exit status."""
    environment = {"PATH": f"{directory}:{os.environ['PATH']}", "ENTRY": str(ENTRYPOINT), "SERVER": str(build.SERVER),
                   "HAMOK_HTTP_PORT": "0", "SKIP_DROP_PRIVS": "1", **environment}
    done = subprocess.run(["bash", "-c", command], cwd=directory, env=environment, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False, timeout=PATIENCE_SECONDS)
    return done.stdout, done.returncode


def test_required_passwords(directory):
    (directory / "empty.conf").write_text('requirepass ""\n')
    (directory / "nested.conf").write_text("include emp*.conf\n")
    for environment, command, name in REQUIRED_PASSWORDS:
        output, status = run_shell(directory, f"{command} --check-config", **environment)
        check(status == 1 and name in output if name else status == 0, f"{command} with {environment}: {output}")


def test_quotes(directory):
    (directory / "redis-server").write_text('#!/bin/sh\nprintf %s "$HAMOK_DEFAULTS"\n')

    def expect_line(command, line, warning="", **environment):
        output, status = run_shell(directory, f"$ENTRY {command}", **environment)
        lines = re.findall(rf"^{line.split()[0]} .*", output, re.M)
        check(status == 0 and lines == [line] and warning in output, f"{command} with {environment}: {output}")

    for command in ("redis-server --include other.conf", "sh -c redis-server"):
        expect_line(command, r'requirepass "\"a\""', "REDIS_PASSWORD stay", REDIS_PASSWORD='"a"')
    for value, line in QUOTES:
        expect_line("redis-server", line, REDIS_PASSWORD=value)
    expect_line("redis-server", 'masterauth "a"', "REDIS_MASTER_PASSWORD are dropped", REDIS_MASTER_PASSWORD='"a"')
    expect_line('sh -c "$ENTRY redis-server"', 'requirepass "a"', REDIS_PASSWORD='"a"')


def test_forced_options(directory):
    """With a copy of the script that looks for the other images' files in `directory`."""
    script = ENTRYPOINT.read_text().replace("{,/etc,/opt/redis-stack/etc}", "")
    (directory / "entry").write_text(re.sub("/redis-stack.conf|/opt/bitnami", rf"{directory}\g<0>", script))
    for name, warnings in (("opt/bitnami/redis/etc/redis.conf", ["protected-mode", "bind"]),
                           ("opt/bitnami/redis/mounted-etc/redis.conf", []), ("redis-stack.conf", ["protected-mode"])):
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("daemonize yes\nprotected-mode yes\nbind 127.0.0.1\n")
        output, _ = run_shell(directory, "bash entry --hz 1")
        expect(output.splitlines()[-1], f"hamok-server|{path}|--daemonize|no|--hz|1", name)
        expect(re.findall(r"^docker-entrypoint.sh: (\S+)", output, re.M), warnings, f"the warnings for {name}")
        expect(run_shell(directory, f"bash entry {path}"), (f"hamok-server|{path}\n", 0), "a file that is named")


@contextlib.contextmanager
def server(*arguments, context=None, program=build.SERVER, **environment):
    """Yields a connection to a server that the entry point has started. `context` is for TLS."""
    port = int(environment.get("REDIS_PORT_NUMBER") or nodes.free_port([]))
    directory, log_path = scope.directory(), os.path.join(scope.directory(), "server.log")
    environment = {"HAMOK_HTTP_PORT": "0", "SKIP_DROP_PRIVS": "1", "REDIS_PORT_NUMBER": port,
                   "REDIS_ALLOW_REMOTE_CONNECTIONS": "no", "PATH": SERVER_PATH, **environment}
    show_on_failure(log_path)
    with open(log_path, "wb") as log:
        process = subprocess.Popen([ENTRYPOINT, program, *map(str, arguments)], cwd=directory,
                                   env={name: str(value) for name, value in environment.items()},
                                   stdout=log, stderr=log, preexec_fn=die_with_parent)
    try:
        await_fact(lambda: process.poll() is not None or not nodes.is_free(port), "the server listens")
        with Connection(("127.0.0.1", port), context) as connection:
            yield connection
    finally:
        process.kill()
        process.wait()


def authenticate(connection, password):
    await_fact(lambda: not connection.do("AUTH", password).startswith("-LOADING"), "the server has loaded")
    return connection.do("AUTH", password)


def test_defaults(directory):
    configuration = directory / "redis.conf"
    configuration.write_text("maxclients 20\ntimeout 20\n")
    with server(configuration, "--timeout", 30, REDIS_PASSWORD=AWKWARD_PASSWORD,
                HAMOK_DEFAULTS="hz 11\nmaxclients 10\ntimeout 10") as connection:
        check(connection.do("GET", "key").startswith("-NOAUTH"), "REDIS_PASSWORD sets a password")
        expect(authenticate(connection, AWKWARD_PASSWORD), "+OK", "the password arrives unchanged")
        for name, value in (("hz", "11"), ("maxclients", "20"), ("timeout", "30")):
            expect(connection.do("CONFIG", "GET", name), [name, value], "the later source wins")

    for password in ("first", "second"):
        with server(configuration, REDIS_PASSWORD=password) as connection:
            expect(authenticate(connection, password), "+OK", "CONFIG REWRITE does not copy the password")
            expect(connection.do("CONFIG", "REWRITE"), "+OK", "CONFIG REWRITE")
        # The next server has another port and directory.
        configuration.write_text(re.sub(r"(?m)^(port|dir) .*", "", configuration.read_text()))

    (directory / "password").write_bytes("\ufefffrom a file\r\n\r\n".encode())
    with server(REDIS_PASSWORD_FILE=str(directory / "password")) as connection:
        expect(authenticate(connection, "from a file"), "+OK", "REDIS_PASSWORD_FILE")
    with server("--requirepass", "argument", REDIS_PASSWORD_FILE=str(directory / "password")) as connection:
        expect(authenticate(connection, "argument"), "+OK", "--requirepass overrides REDIS_PASSWORD_FILE")

    done = subprocess.run([build.SERVER], env={"HAMOK_DEFAULTS": "hz 11\nno-such-directive 1"}, cwd=directory,
                          capture_output=True, text=True, check=False, timeout=PATIENCE_SECONDS)
    check(done.returncode == 1 and "HAMOK_DEFAULTS, at line 2" in done.stderr, f"a bad default: {done.stderr}")


def setting(connection, name):
    await_fact(lambda: connection.do("DBSIZE") == 0, "the server has loaded")
    return connection.do("CONFIG", "GET", name)[1]


def test_passwords_and_users(directory):
    for name, text in (("password", "sesame"), ("users.acl", "user default on >sesame ~* +@all"),
                       ("overrides.conf", "requirepass sesame")):
        (directory / name).write_text(f"{text}\n")
    for name, value in (("REDIS_ARGS", '--save "" --requirepass sesame'), ("REDIS_EXTRA_FLAGS", "--requirepass sesame"),
                        ("VALKEY_EXTRA_FLAGS", "--user default on >sesame ~* +@all"), ("VALKEY_PASSWORD", "sesame"),
                        ("VALKEY_PASSWORD_FILE", directory / "password"), ("REDIS_ACLFILE", directory / "users.acl"),
                        ("REDIS_OVERRIDES_FILE", directory / "overrides.conf")):
        with server(ALLOW_EMPTY_PASSWORD="no", **{name: value}) as connection:
            await_fact(lambda: str(connection.do("GET", "key")).startswith("-NOAUTH"), f"{name} closes the server")
            expect(authenticate(connection, "sesame"), "+OK", name)
            shown = pathlib.Path(f"/proc/{connection.info('process_id')}/cmdline").read_text()
            check("sesame" not in shown, f"ps does not show the password of {name}")


@old_releases.MAY_COMPILE
def test_password_file_in_an_upgrade(directory):
    """Only a node from before 0.25 whose password would change is refused."""
    def start_with(text, *arguments):
        (directory / "password").write_bytes(text)
        done = subprocess.run([ENTRYPOINT, build.SERVER, "--dir", data, "--check-config", *arguments], cwd=directory,
                              env={"PATH": SERVER_PATH, "SKIP_DROP_PRIVS": "1", "HAMOK_HTTP_PORT": "0",
                                   "REDIS_PASSWORD_FILE": str(directory / "password")},
                              capture_output=True, text=True, check=False)
        return done.stderr if done.returncode != 0 else "valid"

    data, changed = scope.directory(), "would change the secret of REDIS_PASSWORD_FILE"
    expect(start_with(b"\xef\xbb\xbfGate7\r\n"), "valid", "a new node")
    check("UTF-16" in start_with("Gate7".encode("utf-16")), "UTF-16")
    old = pathlib.Path(scope.directory(), "hamok-server")
    old.symlink_to(old_releases.server())
    with server("--dir", data, program=old) as connection:
        await_fact(lambda: connection.do("SET", "key", "value") == "+OK", "the server has loaded")
    check(all(changed in start_with(text) for text in (b"\xef\xbb\xbfGate7", b"Gate7\r\n")), "another password")
    expect([start_with(b"Gate7\n\n"), start_with(b"Gate7\r\n", "--requirepass", "a")], ["valid"] * 2, "the same one")
    pathlib.Path(data, "variables-without-quotes").touch()
    expect(start_with(b"Gate7\r\n"), "valid", "the carriage return was dropped before")


def test_quoted_password_at_restarts():
    """A new node drops the quotes, and an existing one whose password has them keeps them."""
    for first_start, password in (({"REDIS_PASSWORD": '"se same"'}, "se same"),
                                  ({"HAMOK_DEFAULTS": "requirepass '\"se same\"'"}, '"se same"')):
        data = scope.directory()
        for environment in (first_start, {"REDIS_PASSWORD": '"se same"'}):
            with server("--dir", data, **environment) as connection:
                expect(authenticate(connection, password), "+OK", f"{environment} after {first_start}")
                await_fact(lambda: connection.do("SET", "key", "value") == "+OK", "the server has loaded")
                expect(connection.do("AUTH", password), "+OK", "the password stays")


def test_settings():
    with server("--rename-command", "flushall", "", REDIS_DISABLE_COMMANDS="FLUSHDB, FLUSHALL",
                VALKEY_RDB_POLICY="900#1 60#5", REDIS_IO_THREADS=2,
                REDIS_AOF_ENABLED="yes", REDIS_TLS_ENABLED="no", REDISEARCH_ARGS="MAXSEARCHRESULTS 5",
                REDISTIMESERIES_ARGS="RETENTION_POLICY=20", **SERVICE_LINKS) as connection:
        for name, value in (("save", "900 1 60 5"), ("io-threads", "2"), ("bind", "127.0.0.1 -::1"),
                            ("replica-announce-port", "0"), ("appendfsync", "always"),
                            ("search-max-search-results", "5")):
            expect(setting(connection, name), value, name)
        for command in ("FLUSHDB", "FLUSHALL"):
            check(connection.do(command).startswith("-ERR unknown command"), f"{command} is disabled")


def test_data_directory(directory):
    (directory / "own").mkdir()
    (directory / "included.conf").write_text(f"dir {directory}/own\n")
    for arguments, wanted in (([], directory), (["--include", directory / "included.conf"], directory / "own")):
        with server(*arguments, REDIS_DATA_DIR=directory) as connection:
            expect(setting(connection, "dir"), str(wanted), f"the directory with {arguments}")


def test_tls(directory):
    certificate, key = directory / "tls.crt", directory / "tls.key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-subj", "/CN=localhost",
                    "-passout", "pass:phrase", "-out", certificate, "-keyout", key], capture_output=True, check=True)
    context = ssl.create_default_context(cafile=certificate)
    context.load_cert_chain(certificate, key, "phrase")
    port = nodes.free_port([])
    environment = {"REDIS_TLS_ENABLED": "yes", "REDIS_TLS_CERT_FILE": certificate, "REDIS_TLS_KEY_FILE": key,
                   "REDIS_TLS_KEY_FILE_PASS": "phrase", "REDIS_TLS_CA_FILE": certificate}
    with server(context=context, REDIS_PORT_NUMBER=port, REDIS_TLS_PORT_NUMBER=port, **environment) as client:
        expect([setting(client, "port"), setting(client, "tls-auth-clients")], ["0", "yes"], "TLS only")
    port = nodes.free_port([])
    with server(REDIS_TLS_PORT=port, VALKEY_TLS_AUTH_CLIENTS="no", **environment) as client:
        expect([setting(client, "tls-port"), setting(client, "tls-auth-clients")], [str(port), "no"], "both ports")


def test_replica():
    with RedisServer("requirepass sesame", "repl-diskless-sync-delay 0") as master, Connection(master) as source:
        expect([source.do("AUTH", "sesame"), source.do("SET", "key", "value")], ["+OK"] * 2, "a key on the master")
        with server(VALKEY_REPLICATION_MODE="replica", VALKEY_PRIMARY_HOST=master.address[0],
                    VALKEY_PRIMARY_PORT_NUMBER=master.address[1], REDIS_MASTER_PASSWORD="sesame") as connection:
            await_fact(lambda: connection.do("GET", "key") == "value", "the replica has the key")
            check(connection.do("SET", "key", "other").startswith("-READONLY"), "the replica refuses writes")


def test_health():
    def verdict(port):
        done = subprocess.run([HEALTHCHECK], env={"PATH": os.environ["PATH"], "HAMOK_HTTP_PORT": str(port)},
                              capture_output=True, text=True, check=False)
        return done.stdout, done.returncode

    port = nodes.free_port([])
    with server(HAMOK_HTTP_PORT=str(port), REDIS_PASSWORD="secret"):
        await_fact(lambda: not nodes.is_free(port), "the HTTP port opens")
        await_fact(lambda: verdict(port) == ("/member: 200\n", 0), "a node that serves is healthy")
    port = nodes.free_port([])
    with server("--join", f"127.0.0.1:{nodes.free_port([])}", HAMOK_HTTP_PORT=str(port)):
        await_fact(lambda: not nodes.is_free(port), "the HTTP port opens")
        expect(verdict(port), ("/member: 503\n", 1), "a node that waits for its cluster is not")
    with nodes.Cluster(build.SERVER, 1, ["--raft-secret", "secret"]) as (data_node,):
        port = nodes.free_port([])
        with server("--raft-role", "witness", "--join", "%s:%d" % data_node.address, "--raft-secret", "secret",
                    HAMOK_HTTP_PORT=str(port)):
            await_fact(lambda: not nodes.is_free(port), "the HTTP port opens")
            await_fact(lambda: verdict(port) == ("/member: 200\n", 0), "a witness that follows a data node is healthy")
            data_node.kill()
            await_fact(lambda: verdict(port) == ("/member: 503\n", 1), "a witness without a leader is not")


@pytest.mark.parametrize("asks", ["nothing", "http-bind", "http-port", "HAMOK_DEFAULTS"])
def test_http_port_is_on_loopback_unless_asked_for(asks):
    port = nodes.free_port([])
    arguments = {"http-bind": ["--http-bind", "127.0.0.2"], "http-port": ["--http-port", str(port)]}.get(asks, [])
    environment = {"HAMOK_DEFAULTS": "http-bind 127.0.0.2"} if asks == "HAMOK_DEFAULTS" else {}
    with server("--bind", "127.0.0.1", "127.0.0.2", *arguments, HAMOK_HTTP_PORT=str(port), **environment) as connection:
        expect(connection.do("DBSIZE"), 0, "the node serves")
        with socket.socket() as probe:
            expect(probe.connect_ex(("127.0.0.2", port)) == 0, asks != "nothing", "the port is open at another address")


def test_health_with_service_link(directory):
    """The script's copy has another default port."""
    port = nodes.free_port([])
    (directory / "check").write_text(HEALTHCHECK.read_text().replace("9121", str(port)))
    with server(HAMOK_HTTP_PORT=str(port)):
        await_fact(lambda: run_shell(directory, "bash check", HAMOK_HTTP_PORT=str(port))[1] == 0, "the node serves")
        expect(run_shell(directory, "bash check", HAMOK_HTTP_PORT="tcp://127.0.0.1:1", REDIS_PORT_NUMBER=str(port)),
               ("/member: 200\n", 0), "the default port")


def test_versions():
    version = re.search(r" v=(\S+)", subprocess.check_output([build.SERVER, "--version"], text=True))[1]
    chart = (ROOT / "scripts/helm/hamok/Chart.yaml").read_text()
    expect(re.findall(r'^(?:version|appVersion): "?([\d.]+)', chart, re.M), [version] * 2, "the versions in Chart.yaml")
