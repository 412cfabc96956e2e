"""A user with rules: what judging its commands costs the server, beside the default user."""
import subprocess

import servers
from figures import FAILURES, Summary, Void, expect
from scripting import error_count

CLIENTS = 50
PIPELINE = 16
KEYS = 200_000
# Many short runs: a machine's own swings are larger than what is looked for.
REQUESTS = 100_000
RUNS = 8  # for each of --pairs

# redis-benchmark reads two settings first; the pattern of its keys is the last that is looked at.
RULES = """on >secret +@read +@write +@connection -@dangerous +config|get &events:* &jobs:*
%R~config:* ~session:* ~cache:* ~lock:* ~queue:* ~rate:* ~user:* ~job:* ~index:* ~k?y-of:*
~key:*""".split()


def cpu_us(cluster, command, login):
    """Processor time of the server for one command."""
    errors, before = error_count(cluster), cluster.cpu_s()
    done = subprocess.run(["redis-benchmark", "-p", str(cluster.nodes[0].port), "-c", str(CLIENTS),
                           "-n", str(REQUESTS), "-P", str(PIPELINE), "-r", str(KEYS),
                           "-d", "256", "-t", command.lower(), "--csv", *login],
                          capture_output=True, text=True, timeout=120)
    if done.returncode != 0 or "rror" in done.stderr:
        raise Void(f"{command} ended with {done.returncode}: {done.stderr.strip()[-200:]}")
    cpu_s = cluster.cpu_s() - before
    expect("the number of errors", error_count(cluster), errors)
    return cpu_s * 1e6 / REQUESTS


def measure_command(options, cluster, command):
    """Medians of alternating pairs: (of the default user, of the one with rules, their ratio)."""
    logins = [], ["--user", "limited", "-a", "secret"]
    seen = [], []
    for turn in range(RUNS * options.pairs + 1):
        for i in (0, 1) if turn % 2 == 0 else (1, 0):
            seen[i].append(cpu_us(cluster, command, logins[i]))
    free, limited = (times[1:] for times in seen)
    return Summary(free), Summary(limited), Summary([b / a for a, b in zip(free, limited)])


def measure_users(options, report):
    cluster = servers.start_hamok(options.server, 1, options.directive)
    rows = []
    try:
        cluster.nodes[0].ask("ACL", "SETUSER", "limited", *RULES)
        for command in ("SET", "GET"):
            free, limited, ratio = measure_command(options, cluster, command)
            rows.append([command, free.text(), limited.text(), ratio.text()])
            print("users: " + "  ".join(rows[-1]), flush=True)
    except FAILURES as error:
        report.void(f"users: {error!r}")
    finally:
        cluster.stop()
    report.table(f"µs of processor time for a command, one node, P = {PIPELINE}",
                 ["command", "default user", f"{len(RULES)} rules", "ratio"], rows)
