"""Connections, the meaning of their errors, and clients that reach an installation through one kind of port."""
import asyncio
import contextlib
import itertools
import socket
import time

# No fault lasts that long, so a request without a reply is stuck by then.
PATIENCE_SECONDS = 90
KEEPALIVE_SECONDS = 15
MAIN, STANDALONE, SENTINEL, HTTP = 6379, 6381, 26379, 9121
PORT_FEATURES = {MAIN: "main port", STANDALONE: "standalone port", SENTINEL: "sentinel"}
TLS_OFFSET = 1  # Each TLS port follows its plain one.
PASSWORD = "the-password"
# By docs/reference/errors.md, a command with one of these errors has not run.
REFUSALS = ("CLUSTERDOWN", "LOADING", "MISCONF", "OOM", "TRYAGAIN", "MOVED", "EXECABORT", "UNBLOCKED", "Timeout limit",
            "BUSY ")
LEVEL_UNKNOWN = "may not be known to all nodes"  # from a new member that has not applied the feature level yet
OPEN_OUTCOMES = ("UNKNOWN", "UNBLOCKED the shard")
CLOSED = (OSError, asyncio.IncompleteReadError)


class Violation(Exception):
    pass


class Error(str):
    """An error reply. A status is a str, and a bulk string is bytes."""


class Push(list):
    pass


class Map(list):
    """Its keys and values in turn."""


LOST = Error("UNKNOWN the connection has closed")


def require(fact, text):
    if not fact:
        raise Violation(text[:1500])


def is_open(reply):
    """The command may have run, or may still run."""
    return isinstance(reply, Error) and reply.startswith(OPEN_OUTCOMES)


def is_refused(reply):
    return isinstance(reply, Error) and not is_open(reply) and (
        reply.startswith(REFUSALS) or "is still being built" in reply or LEVEL_UNKNOWN in reply)


def has_failed(reply):
    return is_open(reply) or is_refused(reply)


async def back_off(failure_count):
    """The pauses grow, because most attempts open a connection, and many need a TLS handshake."""
    await asyncio.sleep(min(0.05 + 0.02 * failure_count, 0.25))


async def until(attempt, what, accept=bool):
    """Returns the first result of the coroutine function that is accepted."""
    deadline, failure_counts = time.monotonic() + PATIENCE_SECONDS, itertools.count()
    while not accept(result := await attempt()):
        require(time.monotonic() < deadline, f"not within {PATIENCE_SECONDS} s: {what}; last result: {result}")
        await back_off(next(failure_counts))
    return result


async def await_none(find, what):
    """`find` returns a description of what is still wrong."""
    await until(find, what, lambda found: not found)


async def run_all(*coroutines):
    async with asyncio.TaskGroup() as group:
        for coroutine in coroutines:
            group.create_task(coroutine)


class Workload:
    """Its run() ends with the load, and its finish() is called when all faults are over."""

    async def finish(self):
        pass


def encode(commands):
    data = bytearray()
    for words in commands:
        data += b"*%d\r\n" % len(words)
        for word in words:
            word = word if isinstance(word, bytes) else str(word).encode()
            data += b"$%d\r\n%s\r\n" % (len(word), word)
    return data


def as_map(reply):
    return {name.decode(): value for name, value in zip(reply[::2], reply[1::2])}


class Connection:
    def __init__(self, reader, writer, name):
        self.reader, self.writer, self.name = reader, writer, name

    @classmethod
    async def open(cls, host, port, tls=None):
        """Only a keepalive probe reveals that the server has died during a partition."""
        reader, writer = await asyncio.open_connection(host, port, ssl=tls, limit=1 << 22)
        if (raw := writer.get_extra_info("socket")) is not None:
            raw.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for option in (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL):
                raw.setsockopt(socket.IPPROTO_TCP, option, KEEPALIVE_SECONDS)
        return cls(reader, writer, f"{host}:{port}")

    @classmethod
    async def open_unix(cls, path):
        return cls(*await asyncio.open_unix_connection(path, limit=1 << 22), path)

    async def read(self):
        """A reply in RESP2 or RESP3."""
        line = await self.reader.readuntil(b"\r\n")
        kind, text = chr(line[0]), line[1:-2].decode(errors="replace")
        if kind in "$=":
            return None if text == "-1" else (await self.reader.readexactly(int(text) + 2))[:-2]
        if kind in "*~>%":
            elements = [await self.read() for _ in range(int(text) * (2 if kind == "%" else 1))]
            return None if text == "-1" else {">": Push, "%": Map}.get(kind, list)(elements)
        require(kind in "+-:_,#(", f"{self.name} has sent a malformed reply: {line}")
        return {"-": Error, ":": int, "_": lambda _: None}.get(kind, str)(text)

    async def pipeline(self, commands):
        """The replies. Those that did not come before the connection closed are LOST."""
        replies = []
        self.writer.write(encode(commands))
        try:
            async with asyncio.timeout(PATIENCE_SECONDS) as timeout:
                for _ in commands:
                    replies.append(await self.read())
        except CLOSED:
            require(not timeout.expired(), f"{self.name} does not answer {commands[len(replies)]}")
            self.close()
        return replies + [LOST] * (len(commands) - len(replies))

    async def do(self, *words):
        return (await self.pipeline([words]))[0]

    async def next_message(self):
        """None if the connection closes."""
        try:
            return await self.read()
        except CLOSED:
            self.close()
            return None

    @property
    def is_closed(self):
        return self.writer.is_closing()

    def close(self):
        self.writer.transport.abort()


class Client:
    """Has one connection at a time. After a failure, and now and then, it connects to another node."""

    def __init__(self, installation, port, user="app", setup=(), protocol=2):
        self.installation, self.port, self.protocol = installation, port, protocol
        self.login = [("AUTH", user, PASSWORD), *[("HELLO", 3)] * (protocol == 3), *setup]
        self.connection = self.redirection = None
        self.failure_count = 0  # of consecutive pipelines
        self.uses_tls = "tls" in installation.features and installation.random.random() < 0.7

    @property
    def features(self):
        return [PORT_FEATURES[self.port], *["resp3"] * (self.protocol == 3 and "resp3" in self.installation.features)]

    async def open(self, host, port):
        return await Connection.open(host, port, self.installation.tls if self.uses_tls else None)

    async def find_address(self):
        if self.redirection is not None:
            address, self.redirection = self.redirection, None
            return address
        address = self.installation.random.choice(self.installation.data_nodes).host, self.port
        address = address[0], address[1] + TLS_OFFSET * self.uses_tls
        if self.port != SENTINEL:
            return address
        with contextlib.closing(await self.open(*address)) as sentinel:
            reply = await sentinel.do("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        if reply is None or has_failed(reply):
            raise ConnectionError("no master")
        require(isinstance(reply, list), f"the Sentinel port {address} answers {reply}")
        return reply[0].decode(), int(reply[1])

    async def try_to_connect(self):
        try:
            self.connection = await self.open(*await self.find_address())
        except CLOSED:
            return False
        self.installation.remember(self.connection)
        replies = await self.connection.pipeline(self.login)
        if failures := [reply for reply in replies if isinstance(reply, Error)]:
            # A node that is partitioned or behind may not know the user yet.
            require(has_failed(failures[0]) or failures[0].startswith("WRONGPASS"),
                    f"{self.connection.name} answers {self.login} with {replies}")
            self.close()
        return not failures

    async def connect(self):
        if self.connection is None or self.connection.is_closed:
            await until(self.try_to_connect, f"a login on port {self.port}")
        return self.connection

    async def pipeline(self, commands):
        replies = await (await self.connect()).pipeline(commands)
        failures = [reply for reply in replies if has_failed(reply)]
        for moved in (reply for reply in failures if reply.startswith("MOVED")):
            is_standalone = self.connection.name.endswith((f":{STANDALONE}", f":{STANDALONE + TLS_OFFSET}"))
            require(not is_standalone, f"the standalone port {self.connection.name} answers {moved}")
            host, _, port = moved.split()[2].rpartition(":")
            self.redirection = host, int(port)
        if failures and self.redirection is None:
            await back_off(self.failure_count)
        self.failure_count = self.failure_count + 1 if failures else 0
        if failures:
            self.close()
        return replies

    async def do(self, *words):
        return (await self.pipeline([words]))[0]

    async def insist(self, *words):
        """Repeats a command that is safe to repeat, until it has a result."""
        return await until(lambda: self.do(*words), f"{words[:3]} on port {self.port}",
                           lambda reply: not has_failed(reply))

    async def pause(self):
        """Between two operations of a workload."""
        draw = self.installation.random
        if draw.random() < 0.01:
            self.close()
        await asyncio.sleep(draw.choice((0, 0.01, 0.05)))

    def close(self):
        if self.connection is not None:
            self.connection.close()
