"""The two servers that are compared, and what a sequence of commands brings from each."""
from harness import corpus

PATIENCE_SECONDS = 60
# What both are told: the longest string is short, so that no call makes a large one.
SETTINGS = ["CONFIG SET proto-max-bulk-len 1mb"]


def encode(words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


class Side:
    """One server, asked by one connection in each protocol."""

    def __init__(self, name, address):
        self.name, self.address = name, address
        self.clients = {}
        for setting in SETTINGS:
            if self.ask(setting)[:1] != b"+":
                raise RuntimeError(f"{name}: {setting}")

    def client(self, protocol):
        client = self.clients.get(protocol)
        if client is None or client.closed:
            client = self.clients[protocol] = corpus.Client(self.address, protocol, PATIENCE_SECONDS)
        return client

    def ask(self, command):
        client = self.client(3)
        client.send(corpus.Line(command).request())
        return read(client, 1)[0]

    def value(self, command):
        return corpus.parse(self.ask(command))[0]

    def run(self, protocol, commands):
        """The reply to each, as bytes: all are sent at once, to an empty server."""
        client = self.client(protocol)
        before = [[b"DISCARD"], [b"UNWATCH"], [b"SELECT", b"0"], [b"FLUSHALL"]]
        client.send(b"".join(map(encode, before + commands)))
        return read(client, len(before) + len(commands))[len(before):]


def read(client, count):
    """So many replies, or fewer if the server closes or keeps silent."""
    replies, at = [], 0
    while len(replies) < count:
        try:
            end = corpus.parse(client.pending, at)[1]
            replies.append(client.pending[at:end])
            at = end
        except corpus.Incomplete:
            if client.closed or not client.fetch(PATIENCE_SECONDS):
                client.closed = True
                break
            while client.fetch(0):  # all that is there, before a long reply is looked at again
                pass
    client.pending = client.pending[at:]
    return replies + [corpus.CLOSED] * (count - len(replies))
