"""libhamok as `meson install` leaves it, under another prefix than it was built for and outside the checkout."""
import os
import pathlib
import re
import select
import shutil
import subprocess
import textwrap

import pytest

from harness import build, nodes, packages, scope
from harness.agent import url_of
from harness.checks import check, expect
from harness.connection import Connection
from harness.examples import Section, check_step, run_in_terminal
from harness.process import die_with_parent
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

pytestmark = pytest.mark.no_sanitizers

HERE = pathlib.Path(__file__).parent
PAGE = "docs/start/hamok-library.md"


@pytest.fixture(scope="module")
def prefix():
    destination = scope.directory()
    subprocess.run(["meson", "install", "--quiet", "--no-rebuild", "-C", build.DIRECTORY, "--destdir", destination],
                   check=True)
    return pathlib.Path(destination + build.option("prefix"))


class Site:
    """A working directory and a TMPDIR, for programs that use the installed files."""

    def __init__(self, prefix, directory):
        self.directory, self.temporary, self.libraries = directory, directory / "tmp", prefix / build.option("libdir")
        self.temporary.mkdir()
        self.environment = {"PATH": f"{prefix}/bin:/usr/bin:{os.environ['PATH']}", "TMPDIR": str(self.temporary),
                            "LD_LIBRARY_PATH": str(self.libraries), "PKG_CONFIG_PATH": f"{self.libraries}/pkgconfig",
                            "PKG_CONFIG_SYSROOT_DIR": str(prefix).removesuffix(build.option("prefix"))}

    def execute(self, command):
        return run_in_terminal(["bash", "-ec", command], cwd=self.directory, env=self.environment)

    def follow(self, heading, language, name, ports=()):
        section = Section(PAGE, heading)
        (program,) = section.blocks(language)
        (self.directory / name).write_text(re.sub(r"\b700(\d)\b", lambda port: str(ports[int(port[1]) - 1]), program))
        for step in section.steps():
            check_step(step, self.execute)

    def spawn(self, *command, **variables):
        process = subprocess.Popen(command, cwd=self.directory, env={**self.environment, **variables}, bufsize=0,
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, preexec_fn=die_with_parent)
        scope.on_exit(kill, process)
        return process

    def host(self, code, **variables):
        """Its PATH has no server."""
        return self.spawn("/usr/bin/python3", "-S", HERE / "host.py", textwrap.dedent(code), PATH="", **variables)

    def run(self, code, **variables):
        """Returns what the host has said."""
        host = self.host(code, **variables)
        said = host.communicate(timeout=PATIENCE_SECONDS)[0].decode().strip()
        expect(host.returncode, 0, said)
        self.expect_no_leftovers()
        return said

    def expect_no_leftovers(self):
        expect(list(self.temporary.glob("hamok-*")), [], "the files in TMPDIR")


@pytest.fixture
def site(prefix, directory):
    return Site(prefix, directory)


def kill(process):
    process.kill()
    process.wait()


def read_line(process):
    check(select.select([process.stdout], [], [], PATIENCE_SECONDS)[0], "the application prints a line")
    return process.stdout.readline().decode().strip()


def kill_and_await_node(application):
    """The node shares the application's standard output, so that ends when both have."""
    kill(application)
    expect(read_line(application), "", "the node ends")


# --- installation and the manual ---------------------------------------------------------------------


def test_installed_files(site, prefix):
    _, symbols = site.execute(f"nm --dynamic --defined-only --format=just-symbols {site.libraries}/libhamok.so.0")
    header, page = (prefix / "include/hamok.h").read_text(), (prefix / "share/man/man3/libhamok.3").read_text()
    functions = re.findall(r"^\w.*\b(hamok_\w+)\(", header, re.M)
    expect(set(symbols.split()), {"HAMOK_0", *(f"{name}@@HAMOK_0" for name in functions)}, "the exported symbols")
    check(len(functions) == 6 and all(f".BR {name} ()" in page for name in functions), "the man page has them all")
    expect(os.listdir(prefix / "include"), ["hamok.h"], "the headers")


@pytest.mark.smoke
def test_quick_start(site):
    first = nodes.free_port([])
    site.follow("Quick start", "c", "map.c", [first, nodes.free_port([first])])
    site.expect_no_leftovers()


def test_pytest_fixture(site):
    site.follow("A pytest fixture", "python", "test_app.py")
    site.expect_no_leftovers()


@pytest.mark.libraries
def test_node_js(site):
    packages.install(build.NPM)
    (site.directory / "node_modules").symlink_to(f"{build.NPM}/node_modules")
    site.follow("Node.js and other languages", "js", "app.mjs")


def test_three_instances(site):
    shutil.copy(HERE / "instance.c", site.directory)
    expect(site.execute("cc -Wall -Wextra instance.c -o instance $(pkg-config --cflags --libs hamok)"), (0, ""), "cc")
    members = nodes.Cluster(build.SERVER, 3).nodes
    instances = {node: site.spawn("./instance", *node.command[1:], "--logfile", node.log_path) for node in members}

    def tell(node, word):
        instances[node].stdin.write(f"{word}\n".encode())
        return read_line(instances[node])

    expect([read_line(instance) for instance in instances.values()], ["ready"] * 3, "the instances start")
    nodes.avoid_elections(members)
    leader = nodes.leader(members)
    first, second = (node for node in members if node is not leader)
    expect([tell(leader, "a"), tell(first, "b")], ["put a", "put b"], "two instances write")
    expect(tell(second, "take"), "map 2, queue a, record b, emitter a", "the third instance")
    kill_and_await_node(instances[leader])
    check("Transferring leadership to node" in leader.log(), "the killed instance's node transfers leadership")
    expect(tell(second, "c"), "put c", "a write without that instance")
    expect(tell(first, "take"), "map 3, queue b, record c, emitter a", "the other one")
    expect(tell(second, "take"), "map 3, queue c, record c, emitter b", "the events stay in order")
    expect(tell(first, "d"), "put d", "another write")
    expect(tell(second, "take"), "map 4, queue d, record d, emitter c", "events still arrive")
    for node in (first, second):
        nodes.await_ok(node, "CONFIG SET shutdown-timeout 0")  # The last node could not commit its unsubscription.
        instances[node].stdin.close()
        expect(instances[node].wait(PATIENCE_SECONDS), 0, "hamok_stop()")
    site.expect_no_leftovers()


# --- agents ------------------------------------------------------------------------------------------


def test_agent(site, cluster):
    """One application ends normally, and the other is killed. Neither prints the agent's log."""
    start = (f"agent = start_agent('--url', {url_of(cluster)!r})\n"
             "assert agent and wait_ready(agent, 0) == 0, error.value\n")
    expect(site.run(start + "say(ask(agent, 'SET key value'), stop(agent))"), "OK 0", "a write and the stop")
    host = site.host(start + "say(socket_of(agent)); await_kill()")
    path = pathlib.Path(read_line(host))
    with Connection(str(path)) as client:
        expect([client.ask("GET key"), client.ask("INCR n")], ["value", 1], "a second instance")
        cluster.leader().kill()
        expect([client.ask("INCR n"), client.info("raft_num_nodes")], [2, "3"], "the connection without the leader")
        kill(host)
        check(client.ends(), "the agent ends with its application")
    await_fact(lambda: not path.parent.exists(), "the agent removes its directory")


def test_agent_does_not_start(site):
    url = f"redis://127.0.0.1:{nodes.free_port([])}"
    said = site.run(f"""
        for arguments in (["--listen", "7000"], ["--listen=7000"], ["--exit-with-stdin"], ["--no-such-option"]):
            say(bool(start_agent("--url", "{url}", *arguments)), error.value.decode().splitlines()[0])
        os.environ["HAMOK_PROGRAM"] = "/missing"
        say(bool(start_agent("--url", "{url}")), error.value.decode())""")
    for line, words in zip(said.splitlines(), ["sets --listen itself", "sets --listen=7000 itself",
                                               "sets --exit-with-stdin itself", "--no-such-option",
                                               "set HAMOK_PROGRAM to its path"], strict=True):
        check(line.startswith("False ") and words in line, line)


# --- the application is killed -----------------------------------------------------------------------


def test_killed_before_the_node_has_its_configuration(site):
    os.mkfifo(site.directory / "slow.conf")
    host = site.host("start('slow.conf')")
    with open(site.directory / "slow.conf", "wb"):
        kill(host)
    kill_and_await_node(host)
    site.expect_no_leftovers()


def test_killed_while_idle(site):
    host = site.host("say(socket_of(serving())); await_kill()")
    path = pathlib.Path(read_line(host))
    expect((path.parent.parent, path.parent.stat().st_mode & 0o777), (site.temporary, 0o700), "a private directory")
    with Connection(str(path)) as client:
        expect(client.ask("CONFIG GET port"), ["port", "0"], "there is no TCP port")
        check(os.getsid(int(client.info("process_id"))) != os.getsid(host.pid), "Ctrl-C does not reach the node")
    kill_and_await_node(host)
    site.expect_no_leftovers()


def test_killed_during_an_endless_script(site):
    host = site.host("""
        say(socket_of(serving("--shutdown-timeout", "0", "--busy-reply-threshold", "1", "--logfile", "log")))
        await_kill()""")
    with Connection(read_line(host)) as client:
        client.send("EVAL_RO", "while true do end", 0)
        wait_until(lambda: "has exceeded busy-reply" in (site.directory / "log").read_text(), "the script runs")
        kill_and_await_node(host)
    site.expect_no_leftovers()


@pytest.mark.parametrize("mode", [[], ["--raft-log", "no", "--save", "3600 1"]], ids=["durable", "save points"])
def test_restarted_while_the_node_shuts_down(site, mode):
    """A supervisor restarts the application at once. A sleeping command delays the old node's shutdown."""
    host = site.host(f"""
        say(socket_of(serving(*{mode}, "--enable-debug-command", "yes")))
        await_kill()""")
    path = pathlib.Path(read_line(host))
    with Connection(str(path)) as client:
        expect(client.ask("SET key value"), "+OK", "a write")
        client.send("DEBUG", "SLEEP", 1)
        kill(host)
        wait_until(lambda: not path.parent.exists(), "the node notices the end of its input")
        said = site.run(f"node = serving(*{mode}); say(ask(node, 'SET key new GET'), stop(node))")
    expect(said, "value 0", "the new node has the data")


# --- unusual applications ----------------------------------------------------------------------------

HOSTS = {
    "ignores signals": """
        for number in (signal.SIGCHLD, signal.SIGTERM, signal.SIGPIPE):
            signal.signal(number, signal.SIG_IGN)""",
    "blocks signals": "signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())",
    "dies of SIGPIPE": "signal.signal(signal.SIGPIPE, signal.SIG_DFL)",
    "has no standard streams": "os.closerange(0, 3)",
    "has no environment": "library.clearenv()",
    "has changed its directory": "os.mkdir('other'); os.chdir('other')",
    "has a long TMPDIR": "os.environ['TMPDIR'] += '/' + 'x' * 100; os.mkdir(os.environ['TMPDIR'])",
    "has a missing TMPDIR": "os.environ['TMPDIR'] += '/missing'",
    "has no pidfd": """
        import errno, site; site.main(); import seccomp
        rules = seccomp.SyscallFilter(seccomp.ALLOW)
        for name in ("pidfd_open", "pidfd_send_signal", "close_range", "clone3"):
            rules.add_rule(seccomp.ERRNO(errno.ENOSYS), name)
        rules.load()""",
}


@pytest.mark.parametrize("kind", HOSTS)
def test_host(site, kind):
    """The library is loaded by a relative path."""
    said = site.run(textwrap.dedent(HOSTS[kind]) + textwrap.dedent("""
        descriptors = os.listdir("/proc/self/fd")
        assert not start("--hz", "x") and b"hz" in error.value, error.value
        assert stop(serving()) == 0 and os.listdir("/proc/self/fd") == descriptors
        node = serving()
        paths = os.path.dirname(socket_of(node)), f"/proc/{pid_of(node)}/fd/0"
        os.closerange(0, 3)
        say(ask(node, "SET key value"), stop(node), *map(os.path.exists, paths))
        """), LD_LIBRARY_PATH=os.path.relpath(site.libraries, site.directory))
    expect(said, "OK 0 False False", "a write, the stop, the directory and the process")


def test_interrupted_calls(site):
    expect(site.run("""
        signal.signal(signal.SIGALRM, lambda *_: None)
        signal.setitimer(signal.ITIMER_REAL, 0.001, 0.001)
        status = stop(serving())
        signal.setitimer(signal.ITIMER_REAL, 0)
        say(status)"""), "0", "the stop")


def test_threads(site):
    """Each node outlives the thread that has started it, and holds no other node's input open."""
    host = site.host("""
        from concurrent.futures import ThreadPoolExecutor
        with ThreadPoolExecutor(6) as pool:
            started = list(pool.map(lambda name: serving("--dir", name), "abcdef"))
        say(*(ask(node, "PING") for node in started), stop(started[0]))
        await_kill()""")
    expect(read_line(host), "PONG " * 6 + "0", "the nodes serve")
    kill_and_await_node(host)
    site.expect_no_leftovers()


def test_no_descriptor_is_inherited(site):
    expect(site.run("""
        reader, writer = os.pipe2(os.O_NONBLOCK)
        node = serving()
        os.close(writer)
        say(os.read(reader, 1), stop(node))"""), "b'' 0", "the pipe has no writer left")


def test_forked_workers(site):
    expect(site.run("""
        node = serving()
        if os.fork() == 0:
            os._exit(wait_ready(node) or stop(node))
        say(os.wait()[1], ask(node, "PING"))
        if (worker := os.fork()) == 0:
            signal.alarm(120)  # in case the test fails
            await_kill()
        say(stop(node))
        os.kill(worker, signal.SIGKILL)"""), "0 PONG\n0", "a worker neither stops the node, nor prevents that")


def test_signal_to_the_whole_service(site):
    expect(site.run("""
        node = serving("--logfile", "log")
        if os.fork() == 0:
            os._exit(os.kill(pid_of(node), signal.SIGTERM) or 0)
        while "SIGTERM" not in open("log").read():
            os.sched_yield()
        say(ask(node, "SET last write"), stop(node))"""), "OK 0", "the last write, and the stop")


def test_signal_to_a_service_that_has_forked(site):
    """The service manager is the node's parent then."""
    expect(site.run("""
        ctypes.CDLL(None).prctl(36, 1)  # PR_SET_CHILD_SUBREAPER
        reader, writer = os.pipe()
        if os.fork() == 0:
            node = serving("--logfile", "log")
            os.write(writer, b"%d" % pid_of(node))
            if os.fork() == 0:
                while "SIGTERM" not in open("log").read():
                    os.sched_yield()
                say("Not shutting down" in open("log").read() and ask(node, "SET last write"))
            os._exit(0)
        os.wait()
        os.kill(int(os.read(reader, 20)), signal.SIGTERM)
        say(os.wait()[1], os.wait()[1])"""), "OK\n0 0", "the last write, and the exits of the daemon and the node")


def test_idle_socket_is_not_cleaned_up(site):
    """As under PrivateTmp=yes, the cleaner knows the socket by another path than the kernel lists."""
    (site.directory / "private").symlink_to(site.temporary)
    (site.temporary / "idle").touch()
    (site.directory / "clean.conf").write_text(f"d {site.temporary} - - - 0\n")
    expect(site.run(f"""
        node = serving()
        os.system("/bin/systemd-tmpfiles --clean {site.directory}/clean.conf")
        say(os.path.exists("tmp/idle"), os.path.exists(socket_of(node)), stop(node))""",
                    TMPDIR=str(site.directory / "private")), "False True 0", "another file, the socket, the stop")


def test_application_with_another_allocator(site):
    said = site.run("""
        node = serving()
        say(ask(node, "SET key value"), stop(node))""", LD_PRELOAD=build.preload("other_allocator"))
    expect(said, "OK 0", "the node runs with its own allocator")


@pytest.mark.parametrize("library, status", [("other_allocator", 1), ("libjemalloc.so.2", 0), ("shifted_clock", 0)])
def test_server_with_a_preloaded_library(site, library, status):
    path = library if ".so" in library else build.preload(library)
    found, output = site.execute(f"LD_PRELOAD={path} hamok-server --port {nodes.free_port([])} --check-config")
    expect((found, "remove it from LD_PRELOAD" in output), (status, status == 1), output)


# --- failures ----------------------------------------------------------------------------------------


@pytest.mark.parametrize("arguments, variables, message", [
    (["--no-such", "directive"], {}, "no such directive"),
    (["--daemonize", "yes"], {}, "cannot be combined with daemonize"),
    (["-"], {}, "a configuration from standard input"),
    (["--dir", "/dev/null/x"], {}, "can't use the data directory"),
    (["--cluster", "127.0.0.1:1,127.0.0.1:2"], {}, "set --port"),
    (["--sentinel-master-name"], {}, "the last argument of hamok_start() needs a value"),
    (["--unixsocket", "mine"], {}, "libhamok sets --unixsocket itself"),
    (["--exit-with-stdin", "no"], {}, "libhamok sets --exit-with-stdin itself"),
    ([], {"HAMOK_SERVER": "missing"}, "can't run 'missing': No such file or directory: install hamok-server"),
    ([], {"HAMOK_SERVER": "/bin/false"}, "has exited with status 1"),
])
def test_failed_start(site, arguments, variables, message):
    said = site.run(f"say(start(*{arguments}).value, error.value.decode())", **variables)
    check(said.startswith("None ") and message in said, said)


def test_short_error_buffer(site):
    expect(site.run("""
        arguments = (ctypes.c_char_p * 2)(b"--no-such", None)
        say(library.hamok_start(arguments, None, 0), library.hamok_start(arguments, error, 6), error.value, stop(None))
        """), "None None b'hamok' 0", "the message is cut")


def test_directory_in_use(site):
    said = site.run("node = serving(); say(start().value, stop(node), error.value.decode())")
    check(said.startswith("None 0 hamok-server: ") and str(site.directory) in said, said)


def test_rewrite_leaves_out_what_the_library_sets(site):
    path = site.directory / "hamok.conf"
    path.write_text("")
    said = site.run(f"""
        node = serving("{path}", "--timeout", "70")
        say(ask(node, "CONFIG REWRITE"), stop(node))""")
    expect(said, "OK 0", "the rewrite")
    text = path.read_text()
    check("timeout 70" in text and "unixsocket" not in text and "exit-with-stdin" not in text, text)


def test_failure_after_the_start(site):
    """A single node finds its corrupt files only after it has begun to listen."""
    expect(site.run("node = serving(); say(ask(node, 'SET key value'), stop(node))"), "OK 0", "the first run")
    for path in site.directory.glob("log-*"):
        with open(path, "r+b") as file:
            file.write(b"x" * 8192)
    said = site.run("node = start(); say(not node or (wait_ready(node), stop(node))[1] == -1, error.value.decode())")
    check(said.startswith("True hamok-server: ") and "is corrupt" in said, said)


def test_readiness_with_a_password(site):
    """PING would only get NOAUTH."""
    first, second = (node.command[1:] + ["--requirepass", "sesame"] for node in nodes.Cluster(build.SERVER, 2).nodes)
    expect(site.run(f"""
        import errno
        first = start(*{first})
        while b"{second[1]}" not in error.value:  # The message names the missing node.
            assert wait_ready(first, 20) == errno.ETIMEDOUT, error.value
        second = serving(*{second})
        say(wait_ready(first), stop(first), stop(second))"""), "0 0 0", "both become ready")


@pytest.mark.parametrize("setup, message", [
    ("", "hamok-server was killed by signal 9"),
    ("signal.signal(signal.SIGCHLD, signal.SIG_IGN)", "hamok-server has exited"),
])
def test_node_is_killed(site, setup, message):
    expect(site.run(f"""
        import errno
        {setup}
        node = serving()
        os.kill(pid_of(node), signal.SIGKILL)
        while (result := wait_ready(node, 0)) == 0:
            os.sched_yield()
        say(errno.errorcode[result], error.value.decode(), stop(node))"""), f"ESRCH {message} -1", "the report")


SAVING = '"--raft-log", "no", "--save", "3600 1"'
ENDINGS = {
    "SHUTDOWN": ("""
        node = serving()
        library.redisCommand(ctypes.c_void_p(library.hamok_connect(node)), b"SHUTDOWN")
        while wait_ready(node, 0) == 0:
            os.sched_yield()""", 0),
    "bootstrap": ("node = start(*MEMBER)", 0),
    "dump": (f"node = serving({SAVING}); ask(node, 'SET key value')", 0),
    "failed dump": (f"node = serving({SAVING}); ask(node, 'SET key value'); os.mkdir('dump.rdb')", -1),
    "script": ("node = serving(*BUSY); run_endless_script(node)", 0),
    "script that delays the dump": (f"""
        node = serving(*BUSY, {SAVING}, "--lua-budget", "100000000")
        ask(node, 'SET key value')
        run_endless_script(node)
        stop = lambda node, stop=stop: stop(node) or os.access("dump.rdb", os.F_OK) - 1""", 0),
}


@pytest.mark.parametrize("handler", ["SIG_DFL", "SIG_IGN"])
@pytest.mark.parametrize("ending", ENDINGS)
def test_result_of_stop(site, ending, handler):
    """An application that ignores SIGCHLD does not get the node's exit status."""
    code, result = ENDINGS[ending]
    expect(site.run(textwrap.dedent(f"""
        import socket
        signal.signal(signal.SIGCHLD, signal.{handler})
        MEMBER = {nodes.Cluster(build.SERVER, 2).nodes[0].command[1:]}
        BUSY = "--shutdown-timeout", "0", "--busy-reply-threshold", "1", "--logfile", "log"
        client = socket.socket(socket.AF_UNIX)

        def run_endless_script(node):
            client.connect(socket_of(node))
            client.sendall(b"EVAL_RO 'while true do end' 0\\r\\n")
            while "has exceeded busy-reply" not in open("log").read():
                os.sched_yield()
        """) + textwrap.dedent(code) + "\nsay(stop(node))"), str(result), "hamok_stop()")
