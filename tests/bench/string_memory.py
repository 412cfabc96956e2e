"""Resident bytes per small string. A case is a number of keys, a key size and a value size."""
import time

import servers
from figures import expect

SETTLING_S = 10  # in which the allocator gives back what only the load needed
BATCH = 2000
OK = b"+OK\r\n"
INTEGER = None  # in place of a value size: the value is the key's number


def batches(case):
    """Encoded pipelines of BATCH SET commands."""
    count, key_size, value_size = case
    first = 10_000_000  # all numbers have eight digits, so one template fits every command
    key = b"k" * (key_size - 8) + b"@" * 8
    value = b"@" * 8 if value_size is INTEGER else b"v" * value_size
    template = servers.encode(["SET", key, value]).split(b"@" * 8)
    for start in range(first, first + count, BATCH):
        yield b"".join([(b"%d" % number).join(template) for number in range(start, start + BATCH)])


def load(nodes, case):
    connections = [node.connect() for node in nodes]
    try:
        for batch in batches(case):
            for connection in connections:
                connection.socket.sendall(batch)
            for connection in connections:
                expect("replies that are OK", connection.file.read(BATCH * len(OK)).count(OK), BATCH)
    finally:
        for connection in connections:
            connection.close()


def is_saving(node):
    time.sleep(0.2)  # a snapshot runs in idle time, so polling must leave some
    return node.info("persistence")["rdb_bgsave_in_progress"] == "1"


def bytes_per_string(starters, case):
    """For each server, the growth of its RSS divided by the number of keys."""
    clusters = []
    try:
        for start in starters:
            clusters.append(start())
        nodes = [cluster.nodes[0] for cluster in clusters]
        empty = [node.rss_bytes() for node in nodes]
        load(nodes, case)
        for cluster in clusters:
            cluster.await_true(lambda node=cluster.nodes[0]: not is_saving(node), 600, "a snapshot does not end")
        time.sleep(SETTLING_S)
        for node in nodes:
            expect("DBSIZE", node.ask("DBSIZE"), case[0])
        return [(node.rss_bytes() - before) / case[0] for node, before in zip(nodes, empty)]
    finally:
        for cluster in clusters:
            cluster.stop()


def case_texts(case):
    count, key_size, value_size = case
    return [f"{count:,}", str(key_size), "integer" if value_size is INTEGER else str(value_size)]
