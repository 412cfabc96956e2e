"""Resident bytes per small string in Hamok, Valkey 9 and Redis 8, by key size, value size and TTL."""
import time

import servers
from figures import FAILURES, expect
from memory import SETTLING_S

BATCH = 2000
OK = b"+OK\r\n"
INTEGER = None  # in place of a value size: the value is the key's number

# Number of keys, key size, value size. The counts vary, because the fill of a hash table depends on them.
CASES = [
    (1_000_000, 10, INTEGER),
    (800_000, 20, 16),
    (1_400_000, 40, 21),
    (1_200_000, 23, 50),
    (800_000, 16, 180),
]


def batches(case, has_ttl):
    """Encoded pipelines of BATCH SET commands."""
    count, key_size, value_size = case
    first = 10_000_000  # all numbers have eight digits, so one template fits every command
    key = b"k" * (key_size - 8) + b"@" * 8
    value = b"@" * 8 if value_size is INTEGER else b"v" * value_size
    template = servers.encode(["SET", key, value, *(["EX", 86_400] if has_ttl else [])]).split(b"@" * 8)
    for start in range(first, first + count, BATCH):
        yield b"".join([(b"%d" % number).join(template) for number in range(start, start + BATCH)])


def load(nodes, case, has_ttl):
    connections = [node.connect() for node in nodes]
    try:
        for batch in batches(case, has_ttl):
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


def bytes_per_string(starters, case, has_ttl):
    """For each server, the growth of its RSS divided by the number of keys."""
    clusters = []
    try:
        for start in starters:
            clusters.append(start())
        nodes = [cluster.nodes[0] for cluster in clusters]
        empty = [node.rss_bytes() for node in nodes]
        load(nodes, case, has_ttl)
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


def rows_of(figures):
    """`figures` maps a case to the bytes in Redis, Valkey and Hamok: first without a TTL, then with one."""
    return [[*case_texts(case), *(f"{a:.0f} / {b:.0f}" for a, b in zip(*sizes)),
             " / ".join(f"{hamok / valkey:.2f}" for _, valkey, hamok in sizes)] for case, sizes in figures.items()]


def measure_string_memory(options, report):
    if options.redis_8 is None or options.valkey is None:
        print("string-memory: skipped, because it needs --redis-8 and --valkey", flush=True)
        return
    starters = [lambda: servers.start_redis(program=options.redis_8),
                lambda: servers.start_redis(program=options.valkey),
                lambda: servers.start_hamok(options.server, 1)]
    figures = {}
    for case in CASES:
        try:
            figures[case] = [bytes_per_string(starters, case, has_ttl) for has_ttl in (False, True)]
        except FAILURES as error:
            report.void(f"string memory, {case}: {error!r}")
            continue
        print("string-memory:", *case_texts(case), *(f"{size:.1f}" for sizes in figures[case] for size in sizes),
              flush=True)
    if figures:
        report.table("Resident bytes of each string, without / with a TTL",
                     ["keys", "key", "value", "Redis 8", "Valkey", "Hamok", "ratio to Valkey"],
                     rows_of(figures))
