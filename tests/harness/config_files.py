"""Nodes with a configuration file, for CONFIG REWRITE."""
import pathlib

from harness import build, nodes


def use_file(node, *lines):
    """Moves raft-secret, cluster and join from the node's command line to a file, after these lines."""
    lines = list(lines)
    for option in ("--raft-secret", "--cluster", "--join"):
        if option in node.command:
            at = node.command.index(option)
            lines.append(f"{option[2:]} {node.command[at + 1]}")
            del node.command[at:at + 2]
    node.config = pathlib.Path(node.directory + ".conf")
    node.config.write_text("\n".join([*lines, ""]), encoding="utf-8")
    node.command.insert(1, str(node.config))


def with_files(count, arguments=(), lines=()):
    cluster = nodes.Cluster(build.SERVER, count, arguments)
    for node in cluster.nodes:
        use_file(node, *lines)
    return cluster
