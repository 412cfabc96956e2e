"""Steps for the tests of hamok set, password, rotate-secret, add and remove."""
import contextlib
import re
import shutil
import subprocess

from harness import build, nodes, scope
from harness.admin import PROGRAM
from harness.checks import check
from harness.waits import wait_until


def succeed(admin, *words, stdin=""):
    done = admin.run(*words, stdin=stdin.encode())
    check(done.returncode == 0, done)
    return done.stdout


def refuse(admin, reason, *words, stdin=""):
    done = admin.run(*words, stdin=stdin.encode())
    check(done.returncode in (1, 2) and reason in done.stderr and "Next: " in done.stderr, done)
    check("hidden" not in done.stdout + done.stderr, done)


def values(members, name):
    return [node.do("CONFIG", "GET", name)[1] for node in members]


def accepted(node, user, *passwords):
    return [password for password in passwords if node.do("AUTH", user, password) == "+OK"]


def start(members):
    """Starts or restarts nodes, which may need a password."""
    for node in members:
        node.kill()
        node.start()
    wait_until(lambda: all(node.has_logged_ready() for node in members), "the nodes serve", members)


@contextlib.contextmanager
def adding(admin, *words, warning=""):
    """The block runs once the command waits for the node. It gets a function that reads up to a text."""
    with subprocess.Popen([PROGRAM, *admin.target, "add", "--timeout=60", *words], cwd=admin.directory, text=True,
                          env=admin.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        lines = []

        def read(text):
            for line in process.stdout:
                print(line, end="")
                lines.append(line)
                if text and text in line:
                    break
            check(text in "".join(lines), lines)
            return "".join(lines)
        try:
            read("Waiting for")
            yield read
            check(not re.search("redis-cli|differs", read("").replace(warning, "")) and process.wait() == 0, lines)
        finally:
            process.kill()


def start_from_file(admin, port):
    directory = scope.directory()
    path = shutil.copy(f"{admin.directory}/hamok-127.0.0.1-{port}.conf", directory)
    node = nodes.Node(build.SERVER, port, directory + "/data", [])
    node.command.insert(1, path)
    node.start()
    return node
