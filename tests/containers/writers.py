"""Clients that append numbers to lists while a test disturbs the cluster, and then check the lists."""
import itertools
import random
import threading

from harness import scope
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

COUNT = 3
PAUSE_SECONDS = 0.03
REPLY_SECONDS = 10


class Writer(threading.Thread):
    def __init__(self, key, connect):
        super().__init__(daemon=True)
        self.key = key
        self.connect = connect
        self.acknowledged = []
        self.refused = set()  # -CLUSTERDOWN promises that the command did not run
        self.stopping = threading.Event()

    def run(self):
        connection = None
        for number in itertools.count():
            if self.stopping.wait(PAUSE_SECONDS):
                return
            try:
                connection = connection or self.connect()
                reply = connection.do("RPUSH", self.key, number)
            except (OSError, ValueError, IndexError):
                reply = None
            if isinstance(reply, int):
                self.acknowledged.append(number)
                continue
            if str(reply).startswith("-CLUSTERDOWN"):
                self.refused.add(number)
            connection = None


class Writers:
    """`addresses` is a function that returns the nodes' current addresses: (host, port), or only the host if the port
    is 6379. `context` is for TLS."""

    serial = itertools.count()

    def __init__(self, addresses, password, context=None):
        self.addresses, self.password, self.context = addresses, password, context
        self.writers = [Writer(f"numbers:{next(self.serial)}", self.connect) for _ in range(COUNT)]

    def connect(self, address=None):
        address = address or random.choice(self.addresses())
        connection = Connection((address, 6379) if isinstance(address, str) else address, self.context)
        connection.socket.settimeout(REPLY_SECONDS)
        if connection.do("AUTH", self.password) != "+OK":
            raise ConnectionError("not authenticated")
        return connection

    def __enter__(self):
        for writer in self.writers:
            writer.start()
        scope.on_exit(self.stop)
        self.await_progress("at the start")
        return self

    def __exit__(self, failure, *_):
        if failure is None:
            self.await_progress("at the end")
        self.stop()
        if failure is None:
            self.verify()

    def stop(self):
        for writer in self.writers:
            writer.stopping.set()
        for writer in self.writers:
            writer.join()

    def await_progress(self, moment):
        goals = [len(writer.acknowledged) + 10 for writer in self.writers]
        await_fact(lambda: all(len(writer.acknowledged) >= goal for writer, goal in zip(self.writers, goals)),
                   f"every client makes progress {moment}")

    def verify(self):
        addresses = self.addresses()
        check(addresses, "there is a node to verify")
        for address in addresses:
            connection = self.connect(address)
            for writer in self.writers:
                stored = [int(number) for number in connection.do("LRANGE", writer.key, 0, -1)]
                acknowledged = set(writer.acknowledged)
                expect(sorted(acknowledged - set(stored)), [], f"acknowledged writes that {address} lacks")
                expect(sorted(writer.refused & set(stored)), [], f"refused writes that {address} has")
                check([number for number in stored if number in acknowledged] == writer.acknowledged,
                      f"{address} has each acknowledged write once and in order")
