"""Workloads of restricted users: what they may see, when a change of their rights holds, and generated commands."""
import asyncio
import contextlib
import itertools
import socket
import struct

from client import CLOSED, PASSWORD, Workload, encode, has_failed, is_open, require

MARK = b"classified"  # It is in the values that only the user `app` may read, and in no key.
SECRET_KEY, PUBLIC_KEY, SECRET_FEED = "secret:{s}", "public:{s}", "feed:secret"
SECRET_INDEX = "FT.CREATE secrets PREFIX 1 secret: SCHEMA text TEXT".split()
AUTH_SPY, AUTH_APP = f"AUTH spy {PASSWORD}", f"AUTH app {PASSWORD}"
ATTEMPTS = [[line.split() for line in attempt.format(S=SECRET_KEY, P=PUBLIC_KEY).split(";")] for attempt in (
    "HGETALL {S}", "DUMP {S}", "MGET {P} secret:string", "GETDEL secret:string", "SET secret:string 1 GET",
    "COPY {S} {P} REPLACE;HGETALL {P}", "RENAME {S} {P};HGETALL {P}",
    "DEL {P};RPUSH {P} s;SORT {P} ALPHA GET secret:*tring",
    "EVAL return(redis.call('HGETALL',ARGV[1])) 1 {P} {S}", "EVAL_RO return(redis.call('HGETALL',KEYS[1])) 1 {S}",
    "MULTI;SET {P} 1;HGETALL {S};EXEC", "WATCH {P};MULTI;HGETALL {S};EXEC", "SET {P} 1;HGETALL {S};RESET",
    "HGETALL {S};" + AUTH_APP, "SET {P} 1;EVAL return(redis.call('HGETALL',ARGV[1])) 1 {P} {S};" + AUTH_APP,
    AUTH_APP + ";" + AUTH_SPY + ";HGETALL {S}", "MULTI;HGETALL {S};" + AUTH_APP + ";EXEC",
    "SELECT 1;SELECT 0;HGETALL {S}",
    "XRANGE " + SECRET_FEED + " - +", "XREAD BLOCK 10 STREAMS " + SECRET_FEED + " 0", "FT.SEARCH secrets *",
    "FT.AGGREGATE secrets * LOAD *", "FT.CREATE mine PREFIX 1 secret: SCHEMA text TEXT;FT.SEARCH mine *",
    "SLOWLOG GET")]
# Their secrets would come later than their reply.
FORBIDDEN = ("MONITOR", "SYNC", "PSUBSCRIBE *", "SUBSCRIBE secret:channel", "SSUBSCRIBE secret:channel")


class Secrets(Workload):
    """One user keeps writing secrets, and another tries to read them."""

    def __init__(self, installation, new_client):
        self.installation, self.new_client = installation, new_client
        installation.hot_keys.add(SECRET_KEY)

    async def run(self):
        writer, draw = self.new_client(), self.installation.random
        while self.installation.is_loaded:
            await writer.do(*draw.choice((("HSET", SECRET_KEY, "text", MARK + b" %d" % draw.randrange(9)),
                                          ("SET", "secret:string", MARK), ("PUBLISH", "secret:channel", MARK))))
            spy, attempt = self.new_client(user="spy"), draw.choice(ATTEMPTS)
            for _ in range(2):  # The second attempt follows a redirection.
                replies = await spy.pipeline(attempt)
                is_app = attempt[0] == AUTH_APP.split() and has_failed(replies[1])
                require(is_app or MARK.decode() not in repr(replies),
                        f"{spy.connection.name} answers {attempt} with {replies}")
                spy.close()
            reply = await spy.do(*draw.choice(FORBIDDEN).split())
            require(has_failed(reply) or str(reply).startswith("NOPERM"),
                    f"{spy.connection.name} permits too much: {reply}")
            spy.close()
            self.installation.note("attempts to read secrets", "users")
            await writer.pause()

    async def finish(self):
        """The check would recognize the secret in a reply."""
        client = self.new_client()
        await client.insist("HSET", SECRET_KEY, "text", MARK)
        require(MARK.decode() in repr(await client.insist(*ATTEMPTS[0][0])), "the secret cannot be recognized")


class Guest(Workload):
    """A permission that has been granted or revoked holds for the next command, on an open connection to any node."""

    def __init__(self, installation, new_client):
        self.installation, self.new_client = installation, new_client

    async def change_until_open(self, user):
        """A change with an open outcome may take effect later, so its user proves nothing any more."""
        installation, draw = self.installation, self.installation.random
        await installation.order(installation.nodes, "ACL", "SETUSER", user, "on", f">{PASSWORD}", "~guest:*")
        clients = [self.new_client(user=user) for _ in range(3)]
        while installation.is_loaded:
            rule = draw.choice(("+get", "-get"))
            reply = await draw.choice(installation.data_nodes).do("ACL", "SETUSER", user, rule)
            require(reply == "OK" or has_failed(reply) or reply.startswith("INCOMPLETE"), f"ACL SETUSER gets {reply}")
            if is_open(reply):
                break
            for client in clients if reply == "OK" else ():
                got = await client.do("GET", f"guest:{draw.randrange(9)}")
                require(has_failed(got) or str(got).startswith("NOPERM") == (rule == "-get"),
                        f"after ACL SETUSER {user} {rule}, {client.connection.name} answers GET with {got}")
                installation.note("changed permissions")
            await asyncio.sleep(0.3)
        for client in clients:
            client.close()

    async def run(self):
        for number in itertools.takewhile(lambda _: self.installation.is_loaded, itertools.count()):
            await self.change_until_open(f"guest{number}")


class Library(Workload):
    """A function that has been replaced has its new code in the next call, on any node."""

    def __init__(self, installation, new_client):
        self.installation, self.client = installation, new_client()

    async def replace_until_open(self, name):
        installation, draw = self.installation, self.installation.random
        for version in itertools.takewhile(lambda _: installation.is_loaded, itertools.count()):
            code = f"#!lua name={name}\nredis.register_function('{name}', function() return {version} end)"
            reply = await draw.choice(installation.data_nodes).do("FUNCTION", "LOAD", "REPLACE", code)
            if is_open(reply):
                break
            if reply == name.encode():
                got = await self.client.do("FCALL", name, 1, f"function:{draw.randrange(9)}")
                require(has_failed(got) or got == version,
                        f"after version {version}, {self.client.connection.name} answers FCALL with {got}")
                installation.note("replaced functions", "functions")
            else:
                require(has_failed(reply) or reply.startswith("INCOMPLETE"), f"FUNCTION LOAD gets {reply}")
            await asyncio.sleep(0.3)
            await self.client.pause()

    async def run(self):
        for number in itertools.takewhile(lambda _: self.installation.is_loaded, itertools.count()):
            await self.replace_until_open(f"versioned{number}")


class Generated(Workload):
    """Generated commands of all types. They must not crash a node, and their user must not reach other keys."""

    def __init__(self, installation, new_client):
        self.installation, self.new_client = installation, new_client

    async def send(self, requests):
        client = self.new_client(user="generated", protocol=self.installation.random.choice((2, 3)))
        with contextlib.suppress(*CLOSED), contextlib.closing(client):
            connection = await client.connect()
            # Close with a reset. After a FIN, a node would still answer a WAIT, whose timeout may be days.
            if not connection.is_closed and (raw := connection.writer.get_extra_info("socket")) is not None:
                raw.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            connection.writer.write(requests + encode([("QUIT",)]))
            while True:
                async with asyncio.timeout(0.3):  # It may be blocked. wait_for() can swallow a cancellation.
                    reply = await connection.read()
                require(MARK.decode() not in repr(reply), f"a generated command gets {reply}: {requests}")
                if not isinstance(reply, str):  # Neither an error, nor the OK of QUIT.
                    self.installation.note("generated commands", "generated commands")

    async def delete_keys(self):
        """They must not take all the memory."""
        client = self.new_client()
        for node in self.installation.data_nodes:
            keys = await node.do("KEYS", "k*")
            for key in [] if has_failed(keys) else keys:
                await (client if self.installation.has_shards else node).do("UNLINK", key)
        client.close()

    async def run(self):
        lab = self.installation.lab
        may_loop = int("limited defaults" not in self.installation.features)  # The default budget lasts for seconds.
        while self.installation.is_loaded:
            await self.send(await lab.ask("generate-setup"))
            for _ in range(40):
                if self.installation.is_loaded:
                    await self.send(await lab.ask("generate", 0, may_loop) + await lab.ask("generate", 0, may_loop))
            await self.delete_keys()
