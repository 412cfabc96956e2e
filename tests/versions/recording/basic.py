"""Records the kinds of directory that every release has (stored.KINDS)."""
import os
import shutil
import signal

from versions import stored
from versions.recording.data import (blob, changes, databases, deadlines, every_encoding, expire, modules, settings,
                                     subscribe, users, wait, write, write_all)


def start(program, directory, *arguments):
    node = stored.Node(program, stored.nodes.free_port([]), directory, arguments)
    node.start()
    return node


def serving(program, directory, *arguments):
    node = start(program, directory, *arguments)
    node.await_serving()
    return node


def record_log(program, directory):
    """The log alone, stopped as usual."""
    node = serving(program, directory)
    write_all(node)
    node.end(signal.SIGTERM)


def fill_segment(node):
    """The log's first, by entries that fit into one: what follows begins with a second one."""
    for _ in range(12):
        node.do("SET", "filling", blob(90000))


def make_snapshot(node):
    node.do("RAFT", "SNAPSHOT")
    stored.until(lambda: int(node.info("raft_first_index")) > 1, "the log is cut")
    node.do("SET", "large", "no more")


def record_snapshot(program, directory):
    """A snapshot, and log behind it that changes what it has."""
    node = serving(program, directory, "--raft-log-retain", "0")
    fill_segment(node)
    write(node, every_encoding, modules, deadlines, databases, settings, users)
    clients = [wait(node), subscribe(node, ("SSUBSCRIBE", "news"))]
    make_snapshot(node)
    write(node, changes)
    expire(node)
    del clients
    node.end(signal.SIGTERM)


def record_killed(program, directory):
    """kill -9 in the middle of writes, with subscribers."""
    node = serving(program, directory)
    write(node, every_encoding, modules, deadlines, changes)
    waiting = wait(node)
    clients = [subscribe(node, ("SUBSCRIBE", "news", "weather"), ("PSUBSCRIBE", "n*")),
               subscribe(node, ("SUBSCRIBE", "news")), node.connect()]
    for number in range(2000):
        clients[-1].send_command("RPUSH", "unanswered", number)
    stored.until(lambda: node.do("LLEN", "unanswered") > 500, "writes are under way")
    node.end(signal.SIGKILL)
    del waiting


def record_imported(program, directory):
    """A node that began with the dump.rdb of a Redis."""
    redis = start("redis-server", directory, "--save", "")
    stored.until(redis.accepts, "redis-server does not start")
    write(redis, every_encoding, deadlines)
    redis.do("SAVE")
    redis.end(signal.SIGTERM)
    node = serving(program, directory)
    write(node, modules, changes, lambda: [("SCRIPT", "LOAD", "return 1")])  # no dump has that
    node.end(signal.SIGTERM)


def record_cluster(program, directory):
    """Three members, of which the last has taken a founder's place. They differ in what they have
    of log and snapshot, and in how they ended."""
    os.mkdir(directory)
    members = ",".join(f"{host}:{stored.CLUSTER_PORT}" for host in stored.CLUSTER_HOSTS[:3])
    first, second, lost = [stored.member(program, directory, place, "--cluster", members,
                                         "--raft-log-retain", "0") for place in range(3)]
    for node in (first, second, lost):
        node.start()
    for node in (first, second, lost):
        node.await_serving()
    stored.until(first.hears_all, "every member is heard")
    fill_segment(first)
    write_all(second)
    for node in (first, second):  # so that the one that joins is given a snapshot
        make_snapshot(node)
    lost.end(signal.SIGKILL)
    shutil.rmtree(lost.directory)
    joined = replace(program, directory, first)
    for node in (first, second, joined):  # a new term for each, with its votes
        if node.info("raft_role") != "leader":
            first.do("RAFT", "TRANSFER", node.info("raft_node_id"))
    clients = [subscribe(node, ("SUBSCRIBE", f"from {node.address[0]}"), ("PSUBSCRIBE", "*"))
               for node in (first, second, joined)]
    write(joined, lambda: [("SET", "after all", 1), ("RPUSH", "list", "last")])
    second.end(signal.SIGKILL)
    joined.end(signal.SIGTERM)
    first.end(signal.SIGTERM)
    del clients


def replace(program, directory, member):
    """A node with an empty directory comes in the place of the third."""
    address = "{}:{}".format(*member.address)
    node = stored.member(program, directory, 3, "--join", address)
    node.start()
    member.do("RAFT", "ADD", "{}:{}".format(*node.address), "REPLACE", 3)
    node.await_serving()
    stored.until(lambda: member.info("raft_num_nodes") == "3", "the new node votes")
    return node


def record_witness(program, directory):
    """Two data nodes and a witness. The witness has a snapshot that it fetched, and log entries
    after it."""
    os.mkdir(directory)
    members = ",".join(f"{host}:{stored.CLUSTER_PORT}" for host in stored.CLUSTER_HOSTS[:3])
    cluster = [stored.member(program, directory, place, "--cluster", members,
                             "--raft-log-retain", "0") for place in range(3)]
    first, witness = cluster[0], cluster[stored.WITNESS_PLACE]
    witness.set_role("witness")
    for node in cluster:
        node.start()
    for node in cluster:
        node.await_serving()
    stored.until(first.hears_all, "every member is heard")
    fill_segment(first)
    write(first, every_encoding, modules, deadlines, databases, settings, users)
    make_snapshot(first)
    witness.do("RAFT", "SNAPSHOT")
    stored.until(lambda: int(witness.info("raft_first_index")) > 1, "the witness compacts its log")
    write(first, changes)
    expire(first)
    last = int(first.info("raft_current_index"))
    for node in cluster:
        stored.until(lambda at=node: int(at.info("raft_commit_index")) >= last, "all have the log")
    for node in reversed(cluster):
        node.end(signal.SIGTERM)
