"""A node that has stood still does not run the writes of clients that have given up meanwhile."""
import signal
import socket
import time

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import suspend
from harness.waits import await_fact

# The node counts this long a pause as a gap. It is the input of the test, not a wait for a condition.
GAP_SECONDS = 1.1


@pytest.mark.parametrize("threads", [1, 2])
def test_unread_writes_of_closed_connections(threads):
    with nodes.Cluster(build.SERVER, 1, ["--io-threads", str(threads)]) as (node,):
        closed, transaction, half_closed, silent, patient, reader = (Connection(node) for _ in range(6))
        expect([transaction.ask("MULTI"), transaction.ask("SET transaction 1")], ["+OK", "+QUEUED"], "MULTI")
        expect([client.ask("PING") for client in (closed, half_closed, silent, patient, reader)], ["+PONG"] * 5, "PING")
        suspend(node)
        unaccepted = Connection(node)
        silent.send("CLIENT", "REPLY", "OFF")
        for client, key in ((closed, "closed"), (unaccepted, "unaccepted"), (half_closed, "half_closed"),
                            (silent, "silent"), (patient, "patient")):
            client.send("SET", key, 1)
        transaction.send("EXEC")
        reader.send("GET", "missing")
        for client in (closed, unaccepted, transaction, silent):
            client.close()
        for client in (half_closed, reader):
            client.socket.shutdown(socket.SHUT_WR)
        time.sleep(GAP_SECONDS)
        node.process.send_signal(signal.SIGCONT)
        check(half_closed.read().startswith("-CLUSTERDOWN this node stood still"), "a waiting client is answered")
        expect([patient.read(), reader.read()], ["+OK", None], "an open connection's write, and a read")
        with Connection(node) as fresh:
            fresh.send("SET", "fresh", 1)
            fresh.socket.shutdown(socket.SHUT_WR)
            expect(fresh.read(), "+OK", "a write that is sent after the gap")
        await_fact(lambda: patient.info("connected_clients") == "1", "the other connections are closed")
        expect(sorted(patient.ask("KEYS *")), ["fresh", "patient", "silent"], "the writes that have run")
