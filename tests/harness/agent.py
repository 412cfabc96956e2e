"""`hamok agent` as a process."""
import os
import re
import subprocess

from harness import admin, nodes, scope
from harness.connection import Connection
from harness.process import Process, die_with_parent
from harness.waits import wait_until


def url_of(members, scheme="redis"):
    return f"{scheme}://" + ",".join("%s:%d" % getattr(node, "address", node) for node in members)


class Agent(Process):
    """`agent = Agent(cluster)` returns when it listens, and `Connection(agent)` connects to its `address`. The target
    is a list of nodes or addresses, or None if `arguments` name one. `listen` is the path of a Unix socket, or None
    for a free port. It ends with its scope."""

    def __init__(self, target, *arguments, listen=None, stdin=subprocess.DEVNULL, **environment):
        self.address = listen or ("127.0.0.1", nodes.free_port([]))
        self.stdin = stdin
        self.environment = admin.Admin("agent", **environment).environment
        named = [] if target is None else ["--url", url_of(target)]
        super().__init__([admin.PROGRAM, "agent", *named, *map(str, arguments), "--listen",
                          listen or str(self.address[1])], os.path.join(scope.directory(), "agent.log"))
        self.start()

    def start(self):
        with open(self.log_path, "ab") as log:
            earlier = log.tell()
            self.process = subprocess.Popen(self.command, stdin=self.stdin, stdout=log, stderr=log,
                                            env=self.environment, preexec_fn=die_with_parent)
        wait_until(lambda: "Ready to accept" in self.log()[earlier:] or self.process.poll() is not None,
                   "the agent listens", [self])
        assert self.process.poll() is None, self.log()

    def do(self, *words):
        """Sends one command on a new connection."""
        with Connection(self.address) as connection:
            return connection.do(*words)

    def await_log(self, text):
        wait_until(lambda: text in self.log(), f"the agent logs: {text}", [self])

    def node(self, members):
        """The member to which it sends new connections."""
        port = int(wait_until(lambda: re.findall(r"Using node \S+:(\d+)", self.log()), "it uses a node", [self])[-1])
        return next(node for node in members if node.address[1] == port)
