"""The `hamok` commands whose work depends on the data, and libhamok, with `--keys` keys and with ten times as many.

Where Redis has a tool for the same job, it runs on the same data. Times are those that the caller waits."""
import argparse
import contextlib
import ctypes
import os
import pathlib
import shutil
import statistics
import subprocess
import tempfile
import time
from typing import Any, Callable, Iterator

import contenders
import servers
from figures import Void, expect

SCALES = 1, 10
TIMEOUT_S = 600


def seconds(job: Callable[..., object], *arguments: object) -> float:
    started = time.perf_counter()
    job(*arguments)
    return time.perf_counter() - started


def run(folder: str, *words: object) -> None:
    done = subprocess.run([str(word) for word in words], cwd=folder, capture_output=True, text=True, timeout=TIMEOUT_S)
    if done.returncode != 0:
        raise Void(f"{words} ended with {done.returncode}: {(done.stdout + done.stderr).strip()[-300:]}")


def check_backup(folder: str) -> None:
    run(folder, "redis-check-rdb", *pathlib.Path(folder).glob("backups/*/*.rdb"))


def load_redis(options: argparse.Namespace, folder: str) -> None:
    """Starts Redis with the folder's dump.rdb, and stops it when it serves."""
    (port,) = servers.free_ports(1)
    node = servers.Node([options.redis_8, "--port", str(port), "--dir", folder, "--save", ""], port, f"{folder}/data")
    try:
        while not node.is_leader() or node.info("persistence")["loading"] != "0":
            time.sleep(0.001)
        expect("DBSIZE", node.ask("DBSIZE"), options.keys)
    finally:
        node.kill()


def replicate(options: argparse.Namespace, port: int) -> float:
    """The time until a new Redis replica has the data."""
    replica = servers.start_redis(program=options.redis_8)
    try:
        node, started = replica.nodes[0], time.perf_counter()
        node.ask("REPLICAOF", "127.0.0.1", port)
        while node.info("replication")["master_link_status"] != "up":
            time.sleep(0.001)
        return time.perf_counter() - started
    finally:
        replica.stop()


@contextlib.contextmanager
def embedded(options: argparse.Namespace, folder: str) -> Iterator[None]:
    """A node that libhamok has started in the folder, and that serves."""
    os.environ["HAMOK_SERVER"] = options.server
    library = ctypes.CDLL(options.library)
    library.hamok_start.restype = ctypes.c_void_p
    error = ctypes.create_string_buffer(1024)
    room = ctypes.c_size_t(len(error))
    arguments = (ctypes.c_char_p * 7)(b"--dir", folder.encode(), b"--port", b"0", b"--logfile", b"/dev/null", None)
    node = ctypes.c_void_p(library.hamok_start(arguments, error, room))
    try:
        if not node or library.hamok_wait_ready(node, TIMEOUT_S * 1000, error, room) != 0:
            raise Void(f"libhamok: {error.value.decode()}")
        yield
    finally:
        expect("the result of hamok_stop()", library.hamok_stop(node), 0)


def embed(options: argparse.Namespace, folder: str) -> None:
    with embedded(options, folder):
        pass


def run_jobs(options: argparse.Namespace, folder: str, redis_port: int) -> dict[str, tuple[float, float]]:
    """For each job, the seconds of Hamok and those of Redis, or 0. The cluster's nodes have configuration files."""
    cluster = servers.start_hamok(options.server, 3, options.directive, with_files=True)
    program, port = pathlib.Path(options.server).parent / "../admin/hamok", cluster.leader().port

    def hamok(*words: object) -> float:
        return seconds(run, folder, program, "-p", port, "--yes", *words)

    def cli(*words: object) -> float:
        return seconds(run, folder, "redis-cli", "-p", redis_port, *words)

    try:
        times = {"follow": (hamok("follow", f"redis://127.0.0.1:{redis_port}"), replicate(options, redis_port)),
                 "cut-over": (hamok("cut-over"), 0.0),
                 "status": (hamok("status"), 0.0),
                 "cli PING": (hamok("cli", "PING"), cli("PING")),
                 "set": (hamok("set", "maxmemory-samples", 7), 0.0),
                 "backup": (hamok("backup", "backups"), cli("--rdb", "dump.rdb")),
                 "backup verify": (hamok("backup", "verify", "backups"), seconds(check_backup, folder)),
                 "restore": (hamok("restore", "dump.rdb"), seconds(load_redis, options, folder))}
        contenders.check_keys(options, cluster)
    finally:
        cluster.stop()
    os.mkdir(f"{folder}/embedded")
    shutil.copy(f"{folder}/dump.rdb", f"{folder}/embedded")
    times["libhamok: start from a dump, and stop"] = seconds(embed, options, f"{folder}/embedded"), times["restore"][1]
    times["libhamok: restart and stop"] = seconds(embed, options, f"{folder}/embedded"), times["restore"][1]
    return times


def measure_once(options: argparse.Namespace) -> dict[str, tuple[float, float]]:
    redis = contenders.redis(options, ["--repl-diskless-sync-delay", "0"])
    with contenders.running(options, [redis]) as clusters, tempfile.TemporaryDirectory(dir=servers.DISK) as folder:
        return run_jobs(options, folder, clusters[redis].nodes[0].port)


def measure_tools(options: argparse.Namespace, report: Any) -> None:
    rows: dict[str, list[str]] = {}
    for scale in SCALES:
        sized = argparse.Namespace(**{**vars(options), "keys": options.keys * scale})
        rounds = [measure_once(sized) for _ in range(options.pairs)]
        for job in rounds[0]:
            medians = map(statistics.median, zip(*(times[job] for times in rounds)))
            rows.setdefault(job, []).extend(f"{median:.3f}" if median else "" for median in medians)
    heads = [f"{name}, {options.keys * scale:,} keys" for scale in SCALES for name in ("Hamok", "Redis")]
    report.block("tools", "Seconds for a job on three nodes, and for Redis's counterpart on one", ["Job", *heads],
                 [[job, *cells] for job, cells in rows.items()])
