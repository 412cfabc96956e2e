"""The last release's server, for cases. Without the Git history, the case is skipped.

Held at a lower feature level, that server writes the directories of older releases:

    with old_releases.cluster(13) as (node,):
        node.do("SET", "key", "value")
        old_releases.upgrade(node)
"""
import contextlib
import pathlib

import pytest

from harness import build, nodes
from harness.waits import wait_until
from versions import released

NEWEST = released.NAMES[-1]
LEVEL = released.LEVELS[NEWEST]
NEXT_LEVEL = LEVEL + 1  # of this build
HOLD = "--raft-peer-protocol"
# For a case that may have to compile the server first.
MAY_COMPILE = pytest.mark.timeout(1800)


@contextlib.contextmanager
def skipping_if_unavailable():
    try:
        yield
    except released.Unavailable as reason:
        pytest.skip(f"needs release {NEWEST}: {reason}")


def server():
    with skipping_if_unavailable():
        return released.server(NEWEST, build.RELEASED)


def unpack_sources(directory):
    with skipping_if_unavailable():
        released.unpack_sources(NEWEST, directory)


def held_at(level):
    return [HOLD, str(level)]


def remove_hold(node):
    if HOLD in node.command:
        at = node.command.index(HOLD)
        del node.command[at:at + 2]


def use_release(node, level):
    """For the next start of a node of this build."""
    node.command[node.command.index(build.SERVER)] = server()
    node.command += held_at(level)


def use_this_build(node):
    """For the next start of a node of the release."""
    node.command[node.command.index(server())] = build.SERVER
    remove_hold(node)


def await_level(members, level):
    """Waits until each directory records the level. Edits of a node's configuration are detected from then on."""
    for node in members:
        identity = pathlib.Path(node.directory, "node")
        wait_until(lambda identity=identity: identity.exists() and f"\nlevel {level}\n" in identity.read_text(),
                   f"{node.address} records feature level {level}", [node])


@contextlib.contextmanager
def cluster(level, count=1, arguments=(), **options):
    """A nodes.Cluster of the release, which has reached this level and is held there."""
    with nodes.Cluster(server(), count, [*arguments, *held_at(level)], **options) as members:
        await_level(members, level)
        yield members


def upgrade(*members):
    """Kills all nodes, starts this build on their directories, and waits until they serve at its level."""
    for node in members:
        node.kill()
        use_this_build(node)
    for node in members:
        node.start()
    for node in members:
        wait_until(node.has_logged_ready, f"{node.address} is ready", [node])
    await_level(members, NEXT_LEVEL)
