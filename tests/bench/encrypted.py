"""TLS: both servers with the same certificates, clients with one of their own."""
import shutil
import subprocess
import tempfile

import servers
from figures import FAILURES, Summary, Void, fields
from harness import build

CLIENTS = 50
PIPELINE = 16
KEYS = 200_000
REQUESTS = 300_000
CERTIFICATES = build.ROOT / "scripts/certificates"


def run_once(cluster, command, port, folder):
    """(requests a second, µs of the server's processor time for each)."""
    before = cluster.cpu_s()
    done = subprocess.run(["redis-benchmark", "-p", str(port), "-c", str(CLIENTS), "-n",
                           str(REQUESTS), "-P", str(PIPELINE), "-d", "256", "-r", str(KEYS),
                           "--csv", "-t", command.lower(), "--tls", "--cacert", folder + "/ca.crt",
                           "--cert", folder + "/client.crt", "--key", folder + "/client.key"],
                          capture_output=True, text=True, timeout=120)
    if done.returncode != 0 or "rror" in done.stderr:
        raise Void(f"{command} ended with {done.returncode}: {done.stderr.strip()[-200:]}")
    cpu_us = (cluster.cpu_s() - before) * 1e6 / REQUESTS
    return float(fields(done.stdout.strip().splitlines()[-1])[1]), cpu_us


def measure_command(options, pair, command, folder):
    """`pair`: (cluster, its port for TLS), Redis first. One row of texts."""
    seen = {cluster.name: [] for cluster, _ in pair}
    for turn in range(options.pairs + 1):
        for cluster, port in pair if turn % 2 == 0 else reversed(pair):
            seen[cluster.name].append(run_once(cluster, command, port, folder))
    theirs, ours = (seen[cluster.name][1:] for cluster, _ in pair)
    rate = Summary([b[0] / a[0] for a, b in zip(theirs, ours)])
    cpu = Summary([b[1] / a[1] for a, b in zip(theirs, ours)])
    return [command, Summary([run[0] for run in theirs]).thousands(),
            Summary([run[0] for run in ours]).thousands(), rate.text(), cpu.text()]


def measure_tls(options, report):
    rows, pair = [], []
    folder = tempfile.mkdtemp(prefix="bench-tls-")
    try:
        subprocess.run([CERTIFICATES, folder], check=True, capture_output=True)
        ports = servers.free_ports(2)
        settings = [["--tls-port", str(port), "--tls-ca-cert-file", folder + "/ca.crt",
                     "--tls-cert-file", folder + "/server.crt", "--tls-key-file",
                     folder + "/server.key"] for port in ports]
        pair.append((servers.start_redis(directives=settings[0]), ports[0]))
        pair.append((servers.start_hamok(options.server, 1, options.directive + settings[1]),
                     ports[1]))
        for command in ("SET", "GET"):
            rows.append(measure_command(options, pair, command, folder))
            print("tls: " + "  ".join(rows[-1]), flush=True)
    except FAILURES as error:
        report.void(f"tls: {error!r}")
    finally:
        for cluster, _ in pair:
            cluster.stop()
        shutil.rmtree(folder, ignore_errors=True)
    report.table(f"TLS, P = {PIPELINE}, one node", ["command", "Redis req/s", "Hamok req/s", "ratio",
                                                    "ratio of processor time"], rows)
