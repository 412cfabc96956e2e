"""`hamok backup` against `redis-cli --rdb`, from a single node whose snapshot is up to date."""
import os
import pathlib
import re
import shutil
import subprocess
import time

import goals
import restoring
import servers
from figures import Summary, Void, expect
from harness import scope


def peak_megabytes(command):
    """The kernel's figure for a child would include the memory of this process."""
    peak = 0
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as child:
        while child.poll() is None:
            status = pathlib.Path(f"/proc/{child.pid}/status").read_text(encoding="ascii")
            peak = max([peak, *map(int, re.findall(r"VmHWM:\s*(\d+)", status))])
    return peak / 1024


def timed(command, directory):
    """Returns the milliseconds and the output. Both programs sync their file."""
    shutil.rmtree(directory)
    os.mkdir(directory)
    os.sync()
    began_s = time.monotonic()
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Void(done.stderr)
    return 1000 * (time.monotonic() - began_s), done.stdout


def measure_size(options, megabytes):
    """Returns the pairs of times, and the memory of `hamok backup`."""
    path, keys = restoring.write_dump(megabytes)
    cluster = servers.start_hamok(options.server, 1, [*options.directive, "--rdbcompression", "no"])
    directory, port = scope.directory(on_disk=True), str(cluster.nodes[0].port)
    ours = [pathlib.Path(options.server).parents[1] / "admin/hamok", "backup", directory,
            "--url", f"redis://127.0.0.1:{port}"]
    theirs = ["redis-cli", "-h", "127.0.0.1", "-p", port, "--rdb", f"{directory}/dump.rdb"]
    try:
        restoring.import_at_start(cluster, path, keys)
        os.unlink(path)
        memory, pairs = peak_megabytes(ours), []
        for _ in range(options.pairs):
            our_ms, output = timed(ours, directory)
            expect("the number of keys", int(re.search(r"has (\d+) keys", output)[1]), keys)
            pairs.append((timed(theirs, directory)[0], our_ms))
        return pairs, memory
    finally:
        cluster.stop()


def measure_fetch(options, report):
    rows = []
    for megabytes in (1, options.restore_megabytes):
        pairs, memory = measure_size(options, megabytes)
        ratio = Summary([our_ms / their_ms for their_ms, our_ms in pairs])
        rows.append([str(megabytes), *(Summary(column).text(0) for column in zip(*pairs)), ratio.text(),
                     f"{memory:.0f}"])
        report.compare(goals.BACKUP, f"{megabytes} MB", [ratio.median])
    report.block("fetch", "Fetching a backup",
                 ["File, MB", "`redis-cli --rdb`, ms", "`hamok backup`, ms", "Ratio of the times", "Memory, MB"], rows)
