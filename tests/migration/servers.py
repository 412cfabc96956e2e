"""Starts Hamok, Redis or Valkey on given files."""
import contextlib
import pathlib
import shutil
import time

from harness import build, nodes
from harness.waits import PATIENCE_SECONDS
from migration import contents

RECORDINGS = build.TESTS / "data" / "servers"


class StartFailure(Exception):
    """The server exited. The argument is its log."""


def prepare(node, files):
    """`files`: the source of each file or directory in the data directory, by its name there."""
    directory = pathlib.Path(node.directory)
    directory.mkdir()
    for name, source in files.items():
        (shutil.copytree if source.is_dir() else shutil.copy)(source, directory / name)


def await_serving(node):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while node.ask("DEL served") != b":0\r\n":
        if node.process.poll() is not None:
            raise StartFailure(node.log())
        if time.monotonic() > deadline:
            raise TimeoutError(node.log())
        time.sleep(0.01)


@contextlib.contextmanager
def running(program, files, arguments=(), count=1, configuration=None):
    """Yields the nodes, each with a `client`. The last one has the files; `configuration` names one of them."""
    cluster = nodes.Cluster(str(program), count, ["--bind", "127.0.0.1", *arguments])
    try:
        for node in cluster.nodes:
            prepare(node, files if node is cluster.nodes[-1] else {})
            if configuration is not None:
                node.command.insert(1, f"{node.directory}/{configuration}")
            node.start()
        for node in cluster.nodes:
            await_serving(node)
            node.client = contents.Client(node.address)
        yield cluster.nodes
    finally:
        cluster.__exit__()


def load(program, files, arguments=()):
    """The contents that a server has after starting on these files."""
    with running(program, files, arguments) as (node,):
        return contents.read(node.client)
