"""ONCE must cost the server no more CPU time than its command and a SET of the reply."""
import scripting
import servers
from figures import FAILURES, Summary, expect

TOKEN = "token:__rand_int__"
VALUE = "x" * 256
# The command, and its reply.
COMMANDS = {
    "INCR": (["INCR", "counter"], "100000"),
    "RPUSH": (["RPUSH", "list", VALUE], "100000"),
    "SET with GET": (["SET", "key", VALUE, "GET"], VALUE),
    "EVALSHA of one INCR": (["EVALSHA", "SHA", "1", "counter"], "100000"),
}
SCRIPT = "return redis.call('incr', KEYS[1])"
REQUESTS = 100_000


def cpu_us(cluster, command):
    case = scripting.Case(command[0], command, SCRIPT, REQUESTS, numbers=2_000_000_000)
    return scripting.cpu_us(cluster, case, scripting.prepare(cluster, case))


def measure_command(options, cluster, command, reply):
    apart, once = [], []
    for _ in range(options.pairs + 1):
        apart.append(cpu_us(cluster, command) + cpu_us(cluster, ["SET", TOKEN, reply, "EX", "300"]))
        once.append(cpu_us(cluster, ["ONCE", TOKEN, *command]))
        expect("nearly all tokens are new", cluster.nodes[0].ask("DBSIZE") > REQUESTS * 0.99, True)
    ratios = [b / a for a, b in zip(apart, once)]
    return [Summary(values[1:]).text() for values in (apart, once, ratios)]


def measure_once(options, report):
    rows = []
    for count in 1, 3:
        cluster = servers.start_hamok(options.server, count)
        try:
            for name, (command, reply) in COMMANDS.items():
                rows.append([name, str(count), *measure_command(options, cluster, command, reply)])
                print("once: " + "  ".join(rows[-1]), flush=True)
        except FAILURES as error:
            report.void(f"once: {error!r}")
        finally:
            cluster.stop()
    report.table(f"ONCE: µs of CPU time of all nodes for a request, P = {scripting.PIPELINE} (goal: a ratio of 1 or less)",
                 ["command", "nodes", "the command and a SET", "ONCE", "ratio"], rows)
