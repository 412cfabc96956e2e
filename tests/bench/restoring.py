"""`hamok restore` into running nodes, against an import of the same file at start-up, and into two shards."""
import os
import pathlib
import resource
import shutil
import subprocess
import time

import goals
import servers
import sharding
from figures import Summary, Void
from harness import scope, shards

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


def await_data(clusters, keys):
    """The clusters are the shards that hold the keys."""
    def counts(nodes):
        try:
            return sum(node.ask("DBSIZE") for node in nodes) == keys
        except (OSError, servers.ReplyError):
            return False
    for nodes in zip(*(cluster.nodes for cluster in clusters)):
        clusters[0].await_true(lambda nodes=nodes: counts(nodes), TIMEOUT_S, "a node does not serve all its keys")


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
    await_data([cluster], keys)
    return time.monotonic() - began_s, cluster.cpu_s()


def children_cpu_s():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def restore(clusters, path, keys, options):
    """The same figures, with the check of the file. The clusters are empty, so the safety backup is tiny."""
    def cpu_s():
        return sum(cluster.cpu_s() for cluster in clusters) + children_cpu_s()
    program = pathlib.Path(options.server).parents[1] / "admin/hamok"
    url = f"redis://127.0.0.1:{clusters[0].leader().port}"
    os.sync()
    began_s, began_cpu_s = time.monotonic(), cpu_s()
    done = subprocess.run([program, "restore", "--yes", "--url", url, "--safety-dir", clusters[0].directory, path],
                          capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    if done.returncode != 0:
        raise Void(done.stderr)
    await_data(clusters, keys)
    return time.monotonic() - began_s, cpu_s() - began_cpu_s


def measure_pair(options, count, path, keys):
    cluster = servers.start_hamok(options.server, count, options.directive)
    try:
        restored = restore([cluster], path, keys, options)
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


def write_random_dump(megabytes):
    """Its values do not compress, so the shards' parts are as large as the file. It has no checksum."""
    keys = (megabytes << 20) // RECORD_BYTES
    path = os.path.join(scope.directory(on_disk=True), "dump.rdb")
    length = (0x4000 | VALUE_BYTES).to_bytes(2, "big")
    with open(path, "wb") as file:
        file.write(b"REDIS0010\xfe\0")
        file.writelines(b"\0\x0ckey:%08d%s%s" % (number, length, os.urandom(VALUE_BYTES)) for number in range(keys))
        file.write(b"\xff" + bytes(8))
    return path, keys


def restore_into(options, count, size, path, keys):
    """The seconds and the CPU seconds for `count` groups of `size` nodes."""
    with sharding.started(options, count, size, sharding.MODE if count > 1 else []) as groups:
        if count > 1:
            shards.spread_slots(groups)
        return restore([group.cluster for group in groups], path, keys, options)


def measure_restore_shards(options, report):
    path, keys = write_random_dump(options.restore_megabytes)
    rows = []
    for size in options.nodes:
        pairs = [(*restore_into(options, 1, size, path, keys), *restore_into(options, 2, size, path, keys))
                 for _ in range(options.pairs)]
        ratio = Summary([shards_s / group_s for group_s, _, shards_s, _ in pairs])
        rows.append([str(size), *(Summary(column).text() for column in zip(*pairs)), ratio.text()])
        report.compare(goals.RESTORE_SHARDS, f"{size} node{'s' * (size > 1)} each", [ratio.median])
    report.block("restore-shards", f"Restoring a file of {os.path.getsize(path) >> 20} MB into shards",
                 ["Nodes in a group", "One group, s", "One group, CPU s", "Two shards, s", "Two shards, CPU s",
                  "Ratio of the times"], rows)
