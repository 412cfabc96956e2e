"""A Redis with a password, a node with a configuration file, and `hamok` between them."""
import pathlib
import threading
import time

from harness import build, nodes, scope
from harness.checks import check
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.waits import await_fact

PASSWORD = "old-secret"
LOGIN = f"requirepass {PASSWORD}", f"masterauth {PASSWORD}"


def start_redis(*lines, program="redis-server"):
    return RedisServer("repl-diskless-sync-delay 0", *LOGIN, *lines, program=program).__enter__()


def connect(server):
    connection = Connection(server)
    connection.do("AUTH", PASSWORD)
    return connection


def ask(server, line):
    with connect(server) as connection:
        return connection.ask(line)


def url(server, scheme="redis"):
    return "%s://%s:%d" % (scheme, *server.address)


def run(admin, status, text, *words, **environment):
    done = admin.run(*words, **{"SOURCE_AUTH": PASSWORD, **environment})
    output = done.stdout + done.stderr
    check(done.returncode == status and text in output and PASSWORD not in output, output)
    return output


def start_node(text=""):
    """A single node with a configuration file, at `path`."""
    path = pathlib.Path(scope.directory(), "hamok.conf")
    path.write_text(text)
    node = nodes.Node(build.SERVER, nodes.free_port([]), str(path.parent / "data"), [])
    node.command.insert(1, str(path))
    node.path = path
    node.start()
    nodes.wait_until_served([node])
    return node


class Writer(threading.Thread):
    """Counts up `n` until Redis refuses. `count` is the last acknowledged value."""

    def __init__(self, server):
        super().__init__(daemon=True)
        self.connection, self.count = connect(server), 0
        self.start()
        await_fact(lambda: self.count > 0, "the writer works")

    def run(self):
        try:
            while isinstance(reply := self.connection.do("INCR", "n"), int):
                self.count = reply
                time.sleep(0.002)  # limits the load
        except ConnectionError:
            pass

    def last(self):
        await_fact(lambda: not self.is_alive(), "Redis refuses the writer")
        return self.count


def restart(node):
    node.process.terminate()
    node.process.wait()
    node.start()
    await_fact(node.has_logged_ready, "the node has started")
