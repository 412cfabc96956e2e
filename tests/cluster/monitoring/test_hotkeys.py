"""HOTKEYS. The errors, the fields and their order are those of Redis 8.8."""
import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.waits import await_fact

ERRORS = {
    "": "METRICS parameter is required",
    "COUNT 1 METRICS 1 CPU": "METRICS parameter is required",
    "METRICS 3 CPU NET CPU": "METRICS count must be > 0 and <= 2",
    "METRICS 2 CPU": "METRICS count does not match number of metric types provided",
    "METRICS 2 net net": "METRICS NET defined more than once!",
    "METRICS 1 other": "METRICS no valid metrics passed. Supported: CPU|NET",
    "METRICS 1 CPU NET": "syntax error",
    "METRICS 1 CPU other 1": "syntax error",
    "METRICS 1 CPU COUNT 65": "COUNT must be between 1 and 64",
    "METRICS 1 CPU DURATION 0": "DURATION must be between 1 and 1000000",
    "METRICS 1 CPU SAMPLE 2147483648": "SAMPLE ratio must be positive",
    "METRICS 1 CPU SLOTS 1 1": "SLOTS parameter cannot be used in non-cluster mode",
}
SLOT_ERRORS = {
    "0 1": "SLOTS count must be between 1 and 16384",
    "2 1": "not enough slot numbers provided",
    "2 1 1": "duplicate slot number",
    "1 16384": "Invalid or out of range slot",
    "1 1 SLOTS 1 2": "SLOTS parameter already specified",
}
PERIOD = ["collection-start-time-unix-ms", "collection-duration-ms"]


def pairs(flat):
    return dict(zip(flat[::2], flat[1::2]))


def results(client):
    return pairs(client.ask("HOTKEYS GET")[0])


def traffic(line, reply):
    return len(request(*line.split())) + len(reply) + 2


@pytest.fixture
def node():
    with nodes.Cluster(build.SERVER, 1, ["--raft-fsync", "no"]) as (single,):
        yield single


@pytest.mark.smoke
def test_session(node):
    client = Connection(node)
    for arguments, error in ERRORS.items():
        expect(client.ask(f"HOTKEYS START {arguments}"), f"-ERR {error}", arguments)
    expect([client.ask(f"HOTKEYS {word}") for word in ("GET", "STOP", "RESET")], [None, None, "+OK"], "no session")
    check("Hotkeys" not in client.ask("INFO"), "INFO has no section")
    expect(client.ask("HOTKEYS START METRICS 2 CPU NET COUNT 4"), "+OK", "START")
    expect(client.ask("HOTKEYS START METRICS 1 CPU"), "-ERR hotkey tracking session already in progress", "again")
    expect(client.ask("HOTKEYS RESET"), "-ERR hotkey tracking session in progress, stop tracking first", "RESET")
    script = "EVAL return(redis.call('exists','undeclared')) 1 declared"
    for line in ("SET a 1", "GET a", "MSET b 1 c 2 c 3", "PING", "SPUBLISH channel x", script, "GET"):
        client.ask(line)
    expect([client.info("hotkeys-tracking-active"), client.ask("HOTKEYS STOP")], ["1", "+OK"], "STOP")
    client.ask("GET a")
    found = results(client)
    expect(list(found), ["tracking-active", "sample-ratio", "selected-slots", "all-commands-all-slots-us",
                         "net-bytes-all-commands-all-slots", *PERIOD, "total-cpu-time-user-ms", "total-cpu-time-sys-ms",
                         "total-net-bytes", "by-cpu-time-us", "by-net-bytes"], "the fields")
    expect(list(found.values())[:3], [0, 1, [[0, 16383]]], "the state and the options")
    mset = traffic("MSET b 1 c 2 c 3", "+OK")
    expect(found["by-net-bytes"], ["declared", traffic(script, ":0"), "a", traffic("SET a 1", "+OK") +
                                   traffic("GET a", "$1\r\n1"), "c", mset // 3 * 2, "b", mset // 3], "the bytes")
    expect(found["net-bytes-all-commands-all-slots"], found["total-net-bytes"] + mset % 3, "their sum")
    times = pairs(found["by-cpu-time-us"])
    check(set(times) == {"a", "b", "c", "declared"} and 0 < max(times.values()) <= found["all-commands-all-slots-us"],
          f"the times: {found}")
    expect([client.ask("HOTKEYS RESET"), client.ask("HOTKEYS GET")], ["+OK", None], "RESET")
    check("not allowed from script" in client.do("EVAL", "return redis.call('hotkeys', 'get')", 0), "a script")
    for rules, is_denied in (("+@all -@dangerous", True), ("+@all -@admin", True), ("-@all +hotkeys|get", False)):
        client.ask(f"ACL SETUSER app reset on nopass ~* {rules}")
        user = Connection(node)
        user.ask("AUTH app any")
        expect(str(user.ask("HOTKEYS GET")).startswith("-NOPERM"), is_denied, rules)


def test_duration_and_sampling(node):
    client = Connection(node)
    expect(client.ask("HOTKEYS START METRICS 1 NET SAMPLE 10"), "+OK", "START")
    for _ in range(2000):
        client.send("GET", "a")
    for _ in range(2000):
        client.read()
    found = results(client)
    expect(found["net-bytes-all-commands-all-slots"], 2000 * traffic("GET a", "$-1"), "all commands")
    check(50 < found["by-net-bytes"][1] / traffic("GET a", "$-1") < 500, f"about a tenth is sampled: {found}")
    check("by-cpu-time-us" not in found, "only the chosen metric")
    expect([client.ask("HOTKEYS STOP"), client.ask("HOTKEYS START METRICS 1 NET DURATION 1")], ["+OK"] * 2, "a new one")
    await_fact(lambda: results(client)["tracking-active"] == 0, "it stops by itself")
    client.ask("GET a")
    found = results(client)
    check(found["collection-duration-ms"] >= 1000 and found["by-net-bytes"] == [], f"nothing was counted: {found}")


def test_transaction_on_a_follower(cluster):
    leader = cluster.leader()
    client = Connection(next(node for node in cluster if node is not leader))
    other = Connection(leader)
    expect(other.ask("HOTKEYS START METRICS 1 NET"), "+OK", "another node")
    lines = ("MULTI", "SET before 1", "HOTKEYS START METRICS 1 NET", "SET a 1", "HOTKEYS STOP", "SET after 1", "EXEC")
    expect([client.ask(line) for line in lines][-1], ["+OK"] * 5, "EXEC")
    expect(results(client)["by-net-bytes"], ["a", traffic("SET a 1", "+OK")], "the write between START and STOP")
    expect(results(other)["by-net-bytes"], [], "a node counts only its own clients")


def test_slots():
    with nodes.Cluster(build.SERVER, 1, ["--raft-fsync", "no", "--cluster-enabled", "yes"]) as (node,):
        client = Connection(node)
        await_fact(lambda: client.ask("SET a 1") == "+OK", "it serves its slots")
        for arguments, error in SLOT_ERRORS.items():
            expect(client.ask(f"HOTKEYS START METRICS 1 CPU SLOTS {arguments}"), f"-ERR {error}", arguments)
        expect(client.ask("HOTKEYS START METRICS 1 NET SLOTS 5 15495 3 1 2 16383"), "+OK", "with the slot of a")
        expect([client.ask("SET a 1"), client.ask("SET b 1")], ["+OK"] * 2, "the writes")
        found, size = results(client), traffic("SET a 1", "+OK")
        expect([found[name] for name in ("selected-slots", "net-bytes-all-commands-selected-slots",
                                         "net-bytes-all-commands-all-slots", "by-net-bytes")],
               [[[1, 3], [15495], [16383]], size, 2 * size, ["a", size]], "the selected slots")
        expect([client.ask("HOTKEYS STOP"), client.ask("HOTKEYS START METRICS 1 NET SLOTS 1 1 SAMPLE 2")], ["+OK"] * 2,
               "with sampling")
        expect(list(results(client))[3:], [
            "sampled-commands-selected-slots-us", "all-commands-selected-slots-us", "all-commands-all-slots-us",
            "net-bytes-sampled-commands-selected-slots", "net-bytes-all-commands-selected-slots",
            "net-bytes-all-commands-all-slots", *PERIOD, "total-net-bytes", "by-net-bytes"], "the fields")
