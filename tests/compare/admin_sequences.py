"""Random sequences of administration commands on several connections, with restarts and audits.

A sequence is a list of steps, and a step stays whole while the sequence is shrunk. No step leaves a transaction open, a
client blocked or its replies off. Words that begin with "@" are events, and "<id:b>", "<addr:b>" and "<dump>" are
replaced for each server: admin_sides.py has both."""
import hashlib
import random

from compare.sequences import Asked
from harness import corpus

CLIENTS = "abc"
# The connection of the user "keeper", whom no sequence changes. It stays able to look, to save and to administer.
KEEPER = "z"
FIXED_USERS = ["user keeper on >keeper ~* &* +@all", "user guest on >guest %R~app:* +@all -@dangerous"]
# New connections of an audit: to the same address, and to another node if there is one.
VISITOR, REMOTE_VISITOR = "v", "w"
STEPS = 40

CONTAINERS = {b"ACL", b"CLIENT", b"CONFIG", b"FUNCTION", b"SCRIPT"}
DISCONNECTING = {"acl|setuser", "acl|deluser", "acl|load", "client|kill", "config|set"}
NODE_DEFAULTS = "timeout 0 acllog-max-len 128 slowlog-max-len 128 acl-pubsub-default resetchannels"

SCRIPTS = ["return 1", "return redis.call('get', KEYS[1])", "return redis.call('incr', KEYS[1])",
           "return redis.call('set', 'log:1', 'script')", "return redis.pcall('publish', 'news.2', 'x')",
           "#!lua flags=no-writes\nreturn redis.call('get', KEYS[1])",
           "#!lua flags=allow-oom\nreturn redis.call('incr', KEYS[1])",
           "return redis.acl_check_cmd('set', 'app:1', 'x')", "return ("]
HASHES = [hashlib.sha1(script.encode()).hexdigest() for script in SCRIPTS]
LIBRARIES = [
    "#!lua name=one\nredis.register_function('bump', function(k) return redis.call('incr', k[1]) end)",
    "#!lua name=one\nredis.register_function('bump', function(k) return redis.call('incrby', k[1], 10) end)\n"
    "redis.register_function('tell', function() return 'one' end)",
    "#!lua name=two\nredis.register_function{function_name='peek', flags={'no-writes'}, "
    "callback=function(k) return redis.call('get', k[1]) end}",
    "#!lua name=two\nredis.register_function('tell', function() return 'two' end)",
    "#!lua name=two\nlocal nothing = 1",
]


def quoted(texts):
    return [corpus.join_words([text.encode()]) for text in texts]


def digest(password):
    return hashlib.sha256(password.encode()).hexdigest()


# What "{name}" in a template may become. "{name*}" becomes one to four of them. Repeated entries are likelier.
CHOICES = {
    "user": ["alice", "alice", "bob", "bob", "default"],
    "password": ["one", "one", "two"],
    "client": list(CLIENTS),
    "key": ["app:1", "app:2", "log:1"],
    "script": quoted(SCRIPTS), "hash": HASHES, "library": quoted(LIBRARIES),
    "function": ["bump", "peek", "tell"],
    "rule": ["{login}", "{login}", "{permission}", "{permission}", "{permission}", "{scope}", "{scope}", "{rare}"],
    "login": ["on", "on", "off", ">{password}", ">{password}", "<{password}", "nopass", "resetpass",
              "#" + digest("two"), "!" + digest("one")],
    "permission": ["+{commands}", "+{commands}", "-{commands}", "-{commands}", "allcommands", "nocommands"],
    "commands": ["@all", "@read", "@write", "@admin", "@dangerous", "@connection", "@scripting", "@pubsub", "@string",
                 "@transaction", "@keyspace", "@fast", "@slow", "get", "set", "incr", "info", "config", "config|get",
                 "config|set", "acl", "acl|setuser", "acl|whoami", "client", "client|kill", "client|setname", "eval",
                 "evalsha", "fcall", "script|load", "function|load", "exec", "multi", "select", "auth", "blpop"],
    "scope": ["~app:*", "~log:*", "%R~app:*", "%W~app:1", "%RW~log:1", "allkeys", "resetkeys", "resetkeys",
              "&news.*", "&news.1", "&chat.*", "allchannels", "resetchannels", "resetchannels"],
    "rare": ['"(+get ~log:*)"', '"(+@write %W~app:*)"', '"(+@pubsub &news.*)"', "clearselectors", "reset", "+select|1",
             "skip-sanitize-payload", "+nosuch", "nonsense", "(+get"],
    "setting": ["requirepass {password}", "requirepass {password}", 'requirepass ""', "timeout 3600",
                "timeout never", "acllog-max-len 2", "slowlog-max-len 7", "acl-pubsub-default allchannels",
                "acl-pubsub-default resetchannels", "maxmemory 0", "maxmemory 1gb",
                "maxmemory-policy volatile-lru", "maxmemory-policy noeviction", "maxmemory-policy none",
                "notify-keyspace-events Kx", 'notify-keyspace-events ""', "hash-max-listpack-entries 4",
                "databases 4", "nosuch 1"],
    "directive": ["requirepass", "timeout", "acllog-max-len", "slowlog-max-len", "acl-pubsub-default", "maxmemory",
                  "maxmemory-policy", "notify-keyspace-events", "hash-max-listpack-entries"],
    "filter": ["ID <id:{client}>", "ADDR <addr:{client}>", "USER {user}", "USER {user}", "TYPE pubsub", "TYPE normal",
               "SKIPME no", "SKIPME yes"],
    "name": ["web", "worker", '""', '"two words"'],
    "switch": ["on", "off"], "protocol": ["2", "3"], "db": ["0", "0", "1"],
    "mode": ["", "", "SYNC", "ASYNC"],
    "policy": ["", "FLUSH", "APPEND", "REPLACE"],
    "section": ["", "keyspace", "keyspace", "clients", "memory", "everything"],
    "data": ["GET {key}", "SET {key} 5", "SET {key} 7", "INCR {key}", "DEL {key}", "MGET app:1 log:1", "DBSIZE",
             "COPY app:1 log:1 REPLACE", "PUBLISH news.2 x", "PUBLISH other x"],
}

# These leave the state of their connection alone, so the keeper may send them too.
SERVER_COMMANDS = [
    ["ACL SETUSER {user} {rule*}"] * 6 + ["ACL SETUSER {user} on >{password} allkeys +@all", "ACL DELUSER {user}",
                                          "ACL DELUSER alice bob", "ACL LOAD"],
    ["ACL GETUSER {user}", "ACL LIST", "ACL USERS", "ACL WHOAMI", "ACL DRYRUN {user} {data}", "ACL LOG", "ACL LOG 1",
     "ACL LOG RESET", "ACL SAVE"],
    ["CONFIG SET {setting}"] * 4 + ["CONFIG SET {setting} {setting}", "CONFIG GET {directive}",
                                    "CONFIG GET {directive*}", "CONFIG REWRITE", "CONFIG RESETSTAT"],
    ["CLIENT KILL {filter}", "CLIENT KILL {filter} {filter}", "CLIENT KILL <addr:{client}>", "CLIENT LIST",
     "CLIENT LIST TYPE pubsub", "CLIENT LIST ID <id:{client}>", "CLIENT UNBLOCK <id:{client}>", "CLIENT UNPAUSE"],
    ["SCRIPT LOAD {script}", "SCRIPT EXISTS {hash*}", "SCRIPT FLUSH {mode}", "SCRIPT KILL", "EVAL {script} 1 {key}",
     "EVAL {script} 1 {key}", "EVAL_RO {script} 1 {key}", "EVALSHA {hash} 1 {key}", "EVALSHA_RO {hash} 1 {key}"],
    ["FUNCTION LOAD {library}", "FUNCTION LOAD REPLACE {library}", "FUNCTION LOAD REPLACE {library}",
     "FUNCTION DELETE one", "FUNCTION FLUSH {mode}", "FUNCTION LIST", "FUNCTION LIST LIBRARYNAME t* WITHCODE",
     "FUNCTION STATS", "FUNCTION DUMP", "FUNCTION RESTORE <dump> {policy}", "FCALL {function} 1 {key}",
     "FCALL {function} 1 {key}", "FCALL_RO {function} 1 {key}"],
    ["INFO {section}"] * 4 + ["SAVE", "BGSAVE", "LASTSAVE", "FLUSHALL"],
    ["{data}"], ["{data}"],
]
CONNECTION_COMMANDS = [
    ["AUTH {user} {password}"] * 4 + ["AUTH {password}", "HELLO {protocol}", "HELLO", "RESET",
                                      "HELLO {protocol} AUTH {user} {password}",
                                      "HELLO {protocol} AUTH {user} {password} SETNAME {name}"],
    ["CLIENT SETNAME {name}", "CLIENT GETNAME", "CLIENT INFO", "CLIENT INFO", "CLIENT ID", "CLIENT NO-EVICT {switch}",
     "CLIENT TRACKING {switch}", "CLIENT TRACKINGINFO", "SELECT {db}", "ACL WHOAMI"],
]
# Not in transactions, where Redis breaks the protocol or closes early.
LONE_COMMANDS = ["SUBSCRIBE news.1", "PSUBSCRIBE chat.*", "SSUBSCRIBE news.1", "RESET", "RESET", "QUIT"]

PROBES = ["ACL WHOAMI", "GET app:1", "GET log:1", "SET app:3 1", "SET log:3 1", "PUBLISH news.2 x", "PUBLISH other x",
          "CONFIG GET databases", "ACL USERS", "CLIENT GETNAME", "DBSIZE", "FCALL tell 0"]
STATE = ["ACL LIST", *("CONFIG GET " + directive for directive in CHOICES["directive"]), "FUNCTION LIST WITHCODE",
         "SCRIPT EXISTS " + " ".join(HASHES), "SELECT 1", "MGET app:1 app:2 log:1", "SELECT 0",
         "MGET app:1 app:2 log:1", "INFO keyspace"]


def ask(client, text, is_random=False, is_probe=False):
    words = corpus.split_words(text)
    name = b"|".join(words[:1 + (words[0] in CONTAINERS)]).decode().lower()
    return Asked(words, name, is_random, is_probe, client)


def pipeline(commands):
    for asked in commands[1:]:
        asked.is_pipelined = True
    return commands


def fixed(client, *texts):
    return pipeline([ask(client, text) for text in texts])


def roll_call():
    """Shows who has been disconnected."""
    return [ask(client, "PING", is_probe=True) for client in CLIENTS + KEEPER]


def audit_logins(visitor):
    """What a new connection may do: without a login, and after each attempt to log in."""
    texts = list(PROBES)
    for user in ("default", "alice", "bob"):
        texts += [f"AUTH {user} {password}" for password in ("wrong", "one", "two")] + PROBES
    return fixed(visitor, *texts, "QUIT") + fixed(KEEPER, "ACL LOG RESET")


def audit():
    return [fixed(KEEPER, *STATE), audit_logins(VISITOR), audit_logins(REMOTE_VISITOR)]


class Sequence:
    def __init__(self, seed, number, is_for_redis_7):
        self.is_for_redis_7 = is_for_redis_7
        self.chance = random.Random(f"admin:{seed}:{number}")
        self.has_acl_file = number % 2 == 1
        # A few subjects recur, so that a command meets the effects of an earlier one.
        self.subjects = SERVER_COMMANDS + self.chance.sample(SERVER_COMMANDS, 2) * 3
        kinds = {self.single: 12, self.pipelined: 6, self.transaction: 6, self.interrupted_transaction: 2,
                 self.lone: 1.5, self.silent: 0.5, self.blocked: 1, self.edited_file: self.has_acl_file,
                 self.full_memory: 0.7, self.subscriber: 0.7, self.changing_password: 0.7,
                 self.logins: 1.5, self.failover: 1.5, self.restart: 0.5, self.crash: 0.5,
                 lambda: audit_logins(VISITOR): 0.5}
        self.steps = [[self.random(KEEPER, f"ACL SETUSER {user} on >one ~app:* +@all {{rule}}")]
                      for user in ("alice", "bob")]
        self.steps += [self.logins()]
        for kind in self.chance.choices(list(kinds), list(kinds.values()), k=STEPS):
            step = kind()
            names = {asked.name for asked in step}
            step += roll_call() if names & DISCONNECTING else []
            if "acl|load" in names:  # Redis 7.0 closes more connections, so it denies and logs fewer PINGs.
                step += fixed(KEEPER, "@disconnect") + fixed(KEEPER, "ACL LOG RESET")
            self.steps.append(step)
            if names & {"acl|load", "@restart", "@crash"}:
                self.steps.append(self.logins())
        self.steps += audit()

    def fill(self, template):
        before, brace, rest = template.partition("{")
        if not brace:
            return template
        name, _, rest = rest.partition("}")
        count = self.chance.randint(1, 4) if name.endswith("*") else 1
        chosen = self.chance.choices(CHOICES[name.rstrip("*")], k=count)
        is_literal = name in ("script", "library")
        return before + " ".join(chosen if is_literal else map(self.fill, chosen)) + self.fill(rest)

    def random(self, client, template):
        return ask(client, self.fill(template), is_random=True)

    def client(self):
        return self.chance.choice(CLIENTS + "a" + KEEPER)

    def commands(self, client, count):
        subjects = self.subjects + CONNECTION_COMMANDS * 2 * (client != KEEPER)
        return [self.random(client, self.chance.choice(self.chance.choice(subjects))) for _ in range(count)]

    def queued(self, client, count):
        """Redis 8 omits the reply to a failed login from that of EXEC, so it gets only logins that succeed."""
        def queueable(asked):
            if b"AUTH" not in asked.words or (self.is_for_redis_7 and self.chance.random() < 0.7):
                return asked
            login = self.chance.choice(["AUTH guest guest", "AUTH keeper keeper", "HELLO 3 AUTH guest guest"])
            return ask(client, login)
        return [queueable(asked) for asked in self.commands(client, count) if asked.name != "reset"]

    # --- the kinds of step ---

    def single(self):
        return self.commands(self.client(), 1)

    def pipelined(self):
        client = self.client()
        return pipeline(self.commands(client, self.chance.randint(2, 6)))

    def transaction(self):
        client = self.client()
        watch = [self.random(client, "WATCH {key}")] * (self.chance.random() < 0.1)
        commands = [*watch, ask(client, "MULTI"), *self.queued(client, self.chance.randint(1, 5)), ask(client, "EXEC"),
                    *self.commands(client, self.chance.randint(0, 1))]
        return pipeline(commands) if self.chance.random() < 0.5 else commands

    def interrupted_transaction(self):
        client = self.chance.choice(CLIENTS)
        change = self.chance.choice(["ACL SETUSER {user} {rule*}", "CONFIG SET {setting}", "SCRIPT FLUSH", "{data}"])
        return [ask(client, "MULTI"), *self.queued(client, 2), self.random(KEEPER, change), ask(client, "EXEC")]

    def lone(self):
        return [self.random(self.chance.choice(CLIENTS), self.chance.choice(LONE_COMMANDS))]

    def silent(self):
        client = self.chance.choice(CLIENTS)
        unanswered = self.fill(self.chance.choice(["{data}", "CONFIG GET {directive}", "SCRIPT LOAD {script}"]))
        return [ask(client, f"@silent {self.chance.choice(['OFF', 'SKIP'])} {unanswered}")]

    def blocked(self):
        client = self.chance.choice(CLIENTS)
        change = self.chance.choice(["ACL SETUSER {user} {rule*}", "ACL DELUSER {user}", "CLIENT KILL {filter}",
                                     f"CLIENT UNBLOCK <id:{client}> ERROR", "CLIENT LIST", "INFO clients"])
        return [ask(client, "@block BLPOP app:queue 0"), self.random(KEEPER, change), ask(KEEPER, "PING"),
                *fixed(KEEPER, "RPUSH app:queue x", f"CLIENT UNBLOCK <id:{client}>"), ask(client, "@read"),
                ask(KEEPER, "DEL app:queue")]

    def subscriber(self):
        client, user = self.chance.choice(CLIENTS), self.fill("{user}")
        return [self.random(KEEPER, f"ACL SETUSER {user} on >one resetchannels &news.* &chat.* +@pubsub"),
                ask(client, f"AUTH {user} one"), ask(client, self.chance.choice(LONE_COMMANDS[:3])),
                self.random(KEEPER, f"ACL SETUSER {user} {{scope*}}"), *roll_call(), ask(client, "RESET")]

    def changing_password(self):
        """A client that does not log in sends a command after each change."""
        client, step = self.chance.choice(CLIENTS), []
        for password in ("three", '""', "{password}"):
            step += [self.random(KEEPER, "CONFIG SET requirepass " + password),
                     ask(client, "RESET") if password == "three" else self.random(client, "{data}")]
        return step

    def full_memory(self):
        return [ask(KEEPER, "CONFIG SET maxmemory 1"), *self.pipelined(), ask(KEEPER, "PING"),
                ask(KEEPER, "CONFIG SET maxmemory 0")]

    def edited_file(self):
        users = self.chance.sample(["alice", "bob", "default"], self.chance.randint(0, 3))
        lines = [self.fill(f"user {user} on >{{password}} {{scope}} +@all {{rule}}").replace('"', "") for user in users]
        return [ask(KEEPER, " ".join(["@write-acl-file", *quoted(lines)])), ask(KEEPER, "ACL LOAD"),
                *roll_call(), ask(KEEPER, "@disconnect"), ask(KEEPER, "ACL SAVE")]

    def logins(self):
        return [self.random(client, f"AUTH {user} one") for client, user in zip(CLIENTS, ("default", "alice", "bob"))]

    def failover(self):
        return [ask(KEEPER, f"@failover {self.chance.randint(1, 2)}")]

    def restart(self):
        """Both servers save all that they can, and restart."""
        return [ask(KEEPER, "@restart " + self.chance.choice(["one", "all"])),
                *fixed(KEEPER, "SCRIPT EXISTS " + " ".join(HASHES), "SCRIPT FLUSH", "CONFIG RESETSTAT")]

    def crash(self):
        """Hamok is killed without saving, and must then resemble a Redis that only lost its connections."""
        return [ask(KEEPER, "@crash " + self.chance.choice(["one", "all"])),
                *fixed(KEEPER, "CONFIG SET " + NODE_DEFAULTS, "ACL LOG RESET", "CONFIG RESETSTAT")]
