"""`hamok restore` into running nodes, against an import of the same file at start-up."""
import os
import pathlib
import resource
import shutil
import subprocess
import time

import goals
import servers
from figures import Summary, Void, expect
from harness import scope

MEGABYTES = 1000
VALUE_BYTES, RECORD_BYTES = 256, 272
TIMEOUT_S = 1200


def write_dump(megabytes):
    """Returns the path of a dump of Redis, and the number of its keys."""
    keys = (megabytes << 20) // RECORD_BYTES
    path = os.path.join(scope.directory(on_disk=True), "dump.rdb")
    redis = servers.start_redis(directives=["--rdbcompression", "no", "--enable-debug-command", "yes"])
    try:
        with redis.nodes[0].connect(TIMEOUT_S) as connection:
            connection.call("DEBUG", "POPULATE", keys, "key", VALUE_BYTES)
            connection.call("SAVE")
        shutil.move(os.path.join(redis.directory, "dump.rdb"), path)
    finally:
        redis.stop()
    return path, keys


def await_data(cluster, keys):
    for node in cluster.nodes:
        cluster.await_true(lambda node=node: servers.answers(node), TIMEOUT_S, "a node does not serve")
        expect("the number of keys", node.ask("DBSIZE"), keys)


def import_at_start(cluster, path, keys):
    """Returns the seconds until every node serves the data, and the CPU seconds."""
    for node in cluster.nodes:
        node.kill()
        shutil.rmtree(node.directory)
        os.mkdir(node.directory)
    shutil.copy(path, cluster.nodes[0].directory)
    os.sync()
    began_s = time.monotonic()
    for node in cluster.nodes:
        node.start()
    await_data(cluster, keys)
    return time.monotonic() - began_s, cluster.cpu_s()


def children_cpu_s():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def restore(cluster, path, keys, program):
    """The same figures, with the check of the file. The cluster is empty, so the safety backup is tiny."""
    url = f"redis://127.0.0.1:{cluster.leader().port}"
    os.sync()
    began_s, cpu_s = time.monotonic(), cluster.cpu_s() + children_cpu_s()
    done = subprocess.run([program, "restore", "--yes", "--url", url, "--safety-dir", cluster.directory, path],
                          capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    if done.returncode != 0:
        raise Void(done.stderr)
    await_data(cluster, keys)
    return time.monotonic() - began_s, cluster.cpu_s() + children_cpu_s() - cpu_s


def measure_pair(options, count, path, keys):
    program = pathlib.Path(options.server).parents[1] / "admin/hamok"
    cluster = servers.start_hamok(options.server, count, options.directive)
    try:
        restored = restore(cluster, path, keys, program)
        return *import_at_start(cluster, path, keys), *restored
    finally:
        cluster.stop()


def measure_restore(options, report):
    path, keys = write_dump(options.restore_megabytes)
    rows = []
    for count in options.nodes:
        pairs = [measure_pair(options, count, path, keys) for _ in range(options.pairs)]
        ratio = Summary([restore_s / import_s for import_s, _, restore_s, _ in pairs])
        rows.append([str(count), *(Summary(column).text() for column in zip(*pairs)), ratio.text()])
        report.compare(goals.RESTORE, f"{count} node{'s' * (count > 1)}", [ratio.median])
    report.block("restore", f"Restoring a file of {os.path.getsize(path) >> 20} MB",
                 ["Nodes", "Import, s", "Import, CPU s", "Restore, s", "Restore, CPU s", "Ratio of the times"], rows)
