"""Runs a sequence of admin_sequences.py on a new Redis, or on new Hamok nodes, and returns the replies.

Client IDs and addresses differ between servers, so in replies they are replaced with the connection's letter."""
import contextlib
import os
import re

from compare import sides
from compare.admin_sequences import FIXED_USERS, KEEPER, REMOTE_VISITOR, VISITOR
from harness import corpus, nodes, scope
from harness.connection import Connection
from harness.waits import wait_until

OK, CRASHED = b"+OK\r\n", b"-the server is gone\r\n"
PLACEHOLDER = re.compile(rb"<(id|addr):(\w)>")
# Invalidations arrive unasked. The corpus compares them.
INVALIDATION = re.compile(rb">\d\r\n\$10\r\ninvalidate\r\n")
# An unknown command gets a reply in every state of a connection.
END_MARK = b"end-of-silence"
QUICK_ELECTION_MS, CALM_ELECTION_MS = 300, 4000


def write_lines(path, lines):
    with open(path, "w", encoding="ascii") as file:
        file.write("".join(line + "\n" for line in lines))


def write_acl_file(path, lines):
    """It always names `default`. Otherwise ACL LOAD would keep that user in Hamok, and reset it in Redis."""
    has_default = any(line.startswith("user default ") for line in lines)
    write_lines(path, [*FIXED_USERS, *lines, *([] if has_default else ["user default on nopass ~* &* +@all"])])


class Side:
    """A subclass starts its servers, and sets `address`, `remote_address` and `acl_path`."""

    def __init__(self, has_acl_file):
        self.has_acl_file = has_acl_file
        self.clients = {}  # by letter
        self.names = {}  # {b"id": …, b"addr": …} of the latest connection of each letter
        self.dump = b"none"

    def user_lines(self):
        """The lines for one server's configuration file, and the path of its ACL file."""
        path = os.path.join(scope.directory(), "users.acl")
        write_acl_file(path, [])
        return [f"aclfile {path}"] if self.has_acl_file else FIXED_USERS, path

    # --- connections ---

    def client(self, letter):
        """A connection is replaced only after a reply has shown its end, however early the socket shows it."""
        if letter in self.clients:
            return self.clients[letter]
        address = self.remote_address if letter == REMOTE_VISITOR else self.address
        client = self.clients[letter] = corpus.Client(address, 2, sides.PATIENCE_SECONDS)
        scope.on_exit(client.close)
        if letter == KEEPER and self.exchange(letter, [[b"AUTH", b"keeper", b"keeper"]]) == [corpus.CLOSED]:
            raise ConnectionResetError
        if letter not in (VISITOR, REMOTE_VISITOR):
            self.identify(letter, b"%s:%d" % (address[0].encode(), client.socket.getsockname()[1]))
        return client

    def identify(self, letter, address):
        """Sends nothing on the new connection. After the read, a follower has confirmed its anonymous login."""
        found = wait_until(lambda: re.search(rb"id=(\d+) addr=%s " % address, self.keeper("CLIENT LIST")), "a client")
        self.names[letter] = {b"id": found[1], b"addr": address}
        self.keeper("DBSIZE")

    def keeper(self, text):
        """For the comparison's own needs. The sequence may have killed this connection."""
        reply = self.exchange(KEEPER, [corpus.split_words(text)])[0]
        return reply if reply != corpus.CLOSED else self.exchange(KEEPER, [corpus.split_words(text)])[0]

    def exchange(self, letter, commands):
        self.send(letter, commands)
        return self.read(letter, len(commands))

    def send(self, letter, commands):
        self.client(letter).send(b"".join(map(sides.encode, commands)))

    def read(self, letter, count):
        replies = []
        while len(replies) < count:
            replies += [reply for reply in sides.read(self.clients[letter], count - len(replies))
                        if not INVALIDATION.match(reply)]
        if replies[-1] == corpus.CLOSED:
            self.clients.pop(letter).close()
        return replies

    def words_of(self, asked):
        def name(match):
            return self.names.get(match[2].decode(), {b"id": b"999999", b"addr": b"127.0.0.1:1"})[match[1]]
        return [self.dump if word == b"<dump>" else PLACEHOLDER.sub(name, word) for word in asked.words]

    def with_letters(self, reply):
        """Lengths would differ, so the reply is encoded again."""
        def convert(kind, contents):
            if isinstance(contents, list):
                count = len(contents) // (2 if kind == b"%" else 1)
                return b"%s%d\r\n" % (kind, count) + b"".join(convert(*element) for element in contents)
            if kind not in b"$=" or contents == b"-1":
                return kind + contents + b"\r\n"
            for letter, names in self.names.items():
                contents = contents.replace(b"id=%(id)s addr=%(addr)s " % names, b"id=%s " % letter.encode())
            return b"%s%d\r\n%s\r\n" % (kind, len(contents), contents)
        return convert(*corpus.parse(reply)[0]) if b" addr=" in reply else reply

    # --- running ---

    def run(self, all_asked):
        groups = []
        for asked in all_asked:
            if asked.is_pipelined and groups and groups[-1][0].client == asked.client and groups[-1][0].name[0] != "@":
                groups[-1].append(asked)
            else:
                groups.append([asked])
        replies = []
        with contextlib.suppress(ConnectionError):  # The server has crashed.
            for group in groups:
                replies += self.run_group(group)
        return replies + [CRASHED] * (len(all_asked) - len(replies))

    def run_group(self, group):
        first = group[0]
        if first.name[0] == "@":
            return [getattr(self, "on_" + first.name[1:].replace("-", "_"))(first.client, *first.words[1:]) or OK]
        if first.is_probe and first.client not in self.clients:
            return [corpus.CLOSED]
        self.client(first.client)  # It has an ID only then.
        replies = self.run_pipeline(first.client, [self.words_of(asked) for asked in group])
        for asked, reply in zip(group, replies):
            if asked.name == "function|dump" and reply[:1] == b"$":
                self.dump = corpus.parse(reply)[0][1]
        if group[-1].name == "quit" and first.client in self.clients:
            replies[-1] += self.read(first.client, 1)[0]
        return list(map(self.with_letters, replies))

    def run_pipeline(self, letter, commands):
        return self.exchange(letter, commands)

    # --- events ---

    def on_silent(self, letter, mode, *words):
        """Sends the command under CLIENT REPLY OFF or SKIP. Returns the replies that arrive, as an array."""
        self.send(letter, [[b"CLIENT", b"REPLY", mode], words, [b"CLIENT", b"REPLY", b"ON"], [END_MARK]])
        replies = []
        while END_MARK not in (reply := self.read(letter, 1)[0]) and reply != corpus.CLOSED:
            replies.append(reply)
        return b"*%d\r\n" % len(replies) + b"".join(replies)

    def on_block(self, letter, *words):
        """Returns when the command has blocked or replied. @read returns its reply."""
        client = self.client(letter)
        client.send(sides.encode(words))

        def has_arrived():
            client.fetch(0)
            replies = [value for value in corpus.parse_all(client.pending)[0] if value[0] != b">"]
            listed = self.keeper("CLIENT LIST ID " + self.names[letter][b"id"].decode())
            return replies or client.closed or re.search(rb" flags=\w*b", listed)
        wait_until(has_arrived, "the client blocks")
        self.keeper("DEL nothing")  # Hamok shows the flag once the command is on its way to the log.

    def on_read(self, letter):
        return self.read(letter, 1)[0]

    def on_disconnect(self, _):
        for letter in list(self.clients):
            self.send(letter, [[b"QUIT"]])
            while letter in self.clients:
                self.read(letter, 1)

    def on_write_acl_file(self, _, *lines):
        write_acl_file(self.acl_path, [line.decode() for line in lines])

    def on_failover(self, _, distance):
        pass

    def on_restart(self, _, which):
        wait_until(lambda: b"in progress" not in self.keeper("SAVE"), "SAVE")
        replies = self.keeper("CONFIG REWRITE") + (self.keeper("ACL SAVE") if self.has_acl_file else b"")
        self.on_disconnect(_)
        self.kill_and_start(which == b"all")
        return replies


class RedisSide(Side):
    def __init__(self, program, has_acl_file):
        super().__init__(has_acl_file)
        lines, self.acl_path = self.user_lines()
        self.server = nodes.RedisServer(*lines, program=program)
        self.address = self.remote_address = self.server.address
        self.await_start()

    def await_start(self):
        wait_until(self.server.accepts, "Redis listens", [self.server])
        wait_until(lambda: b"loading:0" in self.keeper("INFO persistence"), "Redis has loaded", [self.server])
        self.on_disconnect(KEEPER)

    def run_pipeline(self, letter, commands):
        """Redis 8 omits the reply to a failed login if earlier replies are still unsent."""
        starts = [at for at, words in enumerate(commands) if at == 0 or b"AUTH" in words]
        replies = []
        for start, end in zip(starts, [*starts[1:], len(commands)]):
            is_open = letter in self.clients
            replies += self.exchange(letter, commands[start:end]) if is_open else [corpus.CLOSED] * (end - start)
        return replies

    def kill_and_start(self, _):
        self.server.kill()
        self.server.start()
        self.await_start()

    def on_crash(self, letter, _):
        self.on_disconnect(letter)


class HamokSide(Side):
    """Clients use the first node. The comparison controls the nodes through their admin sockets."""

    def __init__(self, program, has_acl_file, count, arguments):
        super().__init__(has_acl_file)
        self.nodes = nodes.Cluster(program, count, [*arguments, "--admin-socket", "yes"]).nodes
        for node in reversed(self.nodes):
            lines, self.acl_path = self.user_lines()
            write_lines(node.directory + ".conf", lines)
            node.command.insert(1, node.directory + ".conf")
        self.address, self.remote_address = self.nodes[0].address, self.nodes[-1].address
        self.start(self.nodes)
        self.lead(self.nodes[-1])

    @staticmethod
    def control(node, text):
        """None if the node does not listen. The node has closed the connection when this returns."""
        try:
            with Connection(os.path.join(node.directory, "admin.sock")) as connection:
                reply = connection.ask(text)
                connection.send("QUIT")
                connection.ends()
                return reply
        except OSError:
            return None

    def await_reply(self, node, text, reply):
        wait_until(lambda: self.control(node, text) == reply, f"{text} replies {reply}", self.nodes)

    def set_election_timeout(self, milliseconds):
        if len(self.nodes) > 1:
            self.await_reply(self.nodes[0], f"CONFIG SET raft-election-timeout {milliseconds}", "+OK")
        self.await_service()

    def await_service(self):
        for node in self.nodes:
            self.await_reply(node, "DEL nothing", 0)

    def start(self, stopped):
        """Load must cause no election, because a node without a leader postpones its permission checks."""
        for node in stopped:
            node.start()
        for node in stopped:
            wait_until(node.has_logged_ready, "the node is ready", self.nodes)
        self.set_election_timeout(CALM_ELECTION_MS)

    def lead(self, node):
        self.leader = node
        if len(self.nodes) > 1:
            number = re.search(r"raft_node_id:(\d+)", self.control(node, "INFO raft"))[1]
            self.await_reply(node, f"RAFT TRANSFER {number}", "+OK")
            self.await_service()

    def kill_and_start(self, kills_all):
        stopped = self.nodes if kills_all else self.nodes[:1]
        if self.leader in stopped:
            self.set_election_timeout(QUICK_ELECTION_MS)
        for node in stopped:
            node.kill()
        self.start(stopped)
        self.lead(self.leader)

    def on_failover(self, _, distance):
        self.lead(self.nodes[(self.nodes.index(self.leader) + int(distance)) % len(self.nodes)])

    def on_crash(self, _, which):
        self.kill_and_start(which == b"all")
        self.on_disconnect(_)
