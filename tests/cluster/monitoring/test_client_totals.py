"""INFO's sums over clients stay true while clients turn idle, wake up and leave."""
import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

STATES = (("BLPOP list 0", "blocked_clients"), ("SUBSCRIBE news", "pubsub_clients"), ("WATCH key", "watching_clients"))


def listed(admin, field):
    """The field's values in CLIENT LIST."""
    return [word.split("=")[1] for word in admin.ask("CLIENT LIST").split() if word.startswith(field + "=")]


def await_cron(admin):
    """The cron visits every client about once a second."""
    await_fact(lambda: sum(int(idle) < 2 for idle in listed(admin, "idle")) == 1, "the other clients are idle")


@pytest.mark.parametrize("threads", [pytest.param(1, marks=pytest.mark.smoke), 3])
def test_totals_follow_idle_clients(threads):
    with nodes.Cluster(build.SERVER, 1, ["--io-threads", str(threads), "--hz", "100"]) as members:
        admin = Connection(members[0])
        clients = [Connection(members[0]) for _ in STATES]
        for client in clients:
            expect(client.ask("PING"), "+PONG", "PING")
        await_cron(admin)
        for client, (command, field) in zip(clients, STATES):
            expect(admin.info(field), "0", field)
            client.send(*command.split())
            await_fact(lambda field=field: admin.info(field) == "1", f"{field} counts a client that was idle")
        await_cron(admin)
        expect([admin.info(field) for _, field in STATES], ["1", "1", "1"], "clients that have sent nothing since")
        expect(clients[-1].read(), "+OK", "WATCH")
        before = int(admin.info("total_commands_processed"))
        expect(clients[-1].ask("PING"), "+PONG", "PING")
        expect(int(admin.info("total_commands_processed")), before + 2, "PING and INFO are counted")
        memory = int(admin.info("mem_clients_normal"))
        expect(clients[-1].ask("CLIENT SETNAME " + "x" * 500000), "+OK", "a long name")
        await_fact(lambda: int(admin.info("mem_clients_normal")) > memory + 400000, "the name is counted")
        for client in clients:
            client.close()
        await_fact(lambda: admin.info("connected_clients") == "1", "the clients have left")
        expect([admin.info(field) for _, field in STATES], ["0", "0", "0"], "the counts without clients")
        await_fact(lambda: int(admin.info("mem_clients_normal")) < memory + 100000, "their memory is gone")
        check(int(admin.info("total_commands_processed")) > before, "their commands still count")
        if threads > 1:
            lines = [admin.info(f"io_thread_{thread}") for thread in range(threads)]
            expect(sum(int(line.split(",")[0].split("=")[1]) for line in lines), 1, "the clients of all threads")
