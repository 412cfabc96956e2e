"""Nodes with an HTTP port whose disk can be made to hang, through faulty_disk.c."""
import pathlib

from harness import web


def cluster(program, library, count, arguments=()):
    result = web.cluster(program, count, arguments)
    for node in result.nodes:
        node.command = ["env", f"LD_PRELOAD={library}", f"HAMOK_FAULTY_DISK={node.directory}", *node.command]
    return result


def hang(node):
    pathlib.Path(node.directory + ".hung").touch()


def resume(node):
    pathlib.Path(node.directory + ".hung").unlink()


def slow_down(node, sync_ms):
    pathlib.Path(node.directory + ".late").write_text(str(sync_ms))
