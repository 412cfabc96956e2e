"""Speaks to a node as `hamok agent` does, one request at a time (docs/internals/agent.md)."""
import collections
import struct

from harness.connection import Connection, request

DONE, BLOCKED, CLOSE, NO_LEDGER, NOT_KEPT, APPENDS, NEEDS_LOGIN, PINNED, CACHES = (1 << bit for bit in range(9))
SUBSCRIBED = 1 << 10
LOGIN, SETTINGS, TRANSACTION, MEMBERS = range(4)
HEADER = struct.Struct("<cBHIQQII4IQ")
Frame = collections.namedtuple("Frame", "flags consumed replies")


class Refused(Exception):
    """The node has answered RESUME with an ordinary error."""


def pipeline(*commands):
    """Each command is a line of words, a tuple of words, or bytes that are sent as they are."""
    return b"".join(command if isinstance(command, bytes) else
                    request(*(command.split() if isinstance(command, str) else command)) for command in commands)


class Link:
    """One client of an agent. `resumed` is the answer to its last RESUME."""

    def __init__(self, node, context=None):
        self.parts = [b""] * 4
        self.ledger = self.epoch = self.number = self.moves = self.messages = 0
        self.sent = self.pushed = b""
        self.context = context
        self.connect(node)

    def connect(self, node):
        self.connection = Connection(node, self.context)
        state = b"".join(self.parts[:MEMBERS])
        self.epoch += 1
        self.write(request("AGENT", "RESUME", len(state), self.ledger, self.epoch, self.moves, self.messages) + state)
        self.resumed = self.trailer()

    def move(self, node):
        """Leaves the old connection open, as a frozen node does."""
        self.old = self.connection
        self.moves += 1
        self.connect(node)

    def write(self, data):
        self.connection.socket.sendall(data)

    def frame(self, notes_state=True):
        """None if the node has closed the connection."""
        try:
            first = self.connection.file.read(1)
        except ConnectionResetError:
            return None
        if first == b"-":
            raise Refused(self.connection.file.readline().decode().rstrip())
        if first == b"":
            return None
        mark, replaced, flags, consumed, ledger, size, *limits_and_sizes, messages = HEADER.unpack(
            first + self.connection.file.read(HEADER.size - 1))
        assert mark == b"@"
        replies, *parts = [self.connection.file.read(size) for size in (size, *limits_and_sizes[2:])]
        if notes_state and not flags & NOT_KEPT and (replies or flags & DONE):
            self.messages = messages
        if flags & DONE and notes_state:
            self.ledger = ledger
            for part, text in enumerate(parts):
                if replaced & 1 << part:
                    self.parts[part] = (self.parts[part] if part == TRANSACTION and flags & APPENDS else b"") + text
        return Frame(flags, consumed, replies)

    def trailer(self, notes_state=True):
        """Messages that come first are added to `pushed`."""
        while (frame := self.frame(notes_state)) is not None and not frame.flags & (DONE | CLOSE):
            self.pushed += frame.replies
        return frame

    def send(self, *commands):
        self.number += 1
        self.sent = pipeline(*commands)
        self.resend()

    def resend(self):
        self.write(request("AGENT", "ROUND", self.number, len(self.sent)) + self.sent)

    def round(self, *commands):
        self.send(*commands)
        return self.trailer()

    def rounds(self, *commands):
        """Sends rounds until all commands are consumed. Returns the replies of each."""
        rest, replies = pipeline(*commands), []
        while rest:
            frame = self.round(rest)
            assert frame is not None and not frame.flags & (CLOSE | NO_LEDGER | NOT_KEPT), frame
            rest = rest[frame.consumed:]
            replies.append(frame.replies)
        return replies

    def do(self, *commands):
        return b"".join(self.rounds(*commands))

    def lose_and_repeat(self, node, *commands):
        """Runs a round, drops its trailer, and sends the round again to `node`. Returns both trailers."""
        self.send(*commands)
        lost = self.trailer(notes_state=False)
        self.move(node)
        self.resend()
        return lost, self.trailer()
