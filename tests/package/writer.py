"""An application on machine a that adds numbers to sets in many slots, and records which were acknowledged."""
import json
import subprocess

from harness import scope
from harness.checks import expect
from harness.waits import await_fact
from package.sites import ENVIRONMENT

# A server is the name of a class of redis-py with its arguments.
CLIENT = """import itertools, json, sys, time, redis
servers = [getattr(redis, kind)(socket_timeout=5, **arguments) for kind, arguments in json.load(sys.stdin)]
"""
# It turns to the next server after any error.
WRITE = CLIENT + """server = 0
for number in itertools.count():
    try:
        servers[server].sadd(f"set{number % 100}", number)
        print(number, server, flush=True)
    except redis.RedisError as error:
        print("error", repr(error), flush=True)
        server = (server + 1) % len(servers)
    time.sleep(0.005)
"""
READ = CLIENT + """print(*(int(number) for index in range(100) for number in servers[0].smembers(f"set{index}")))"""
TLS = {"ssl": True, "ssl_ca_certs": "hamok-setup/ca.crt"}


def as_app(site, name, options=TLS):
    """That machine's port for standalone clients, with the set-up's user for applications."""
    password = site.machines["a"].system.read("session/hamok-setup/app-password").strip()
    return "Redis", {"host": f"{name}.example", "username": "app", "password": password, **options}


class Writer:
    def __init__(self, site, *servers):
        self.site, self.system = site, site.machines["a"].system
        self.system.write("session/written", "")
        self.process = subprocess.Popen(self.arguments(WRITE, ">written"), stdin=subprocess.PIPE, text=True,
                                        env=ENVIRONMENT)
        scope.on_exit(self.stop)
        with self.process.stdin as stdin:
            json.dump(servers, stdin)

    def arguments(self, program, redirection=""):
        return self.site.arguments(self.site.machines["a"], f"exec python3 -c '{program}' {redirection}")

    def stop(self):
        self.process.kill()
        self.process.wait()

    def lines(self):
        return [line.split(" ", 1) for line in self.system.read("session/written").split("\n")[:-1]]

    def errors(self):
        return [text for first, text in self.lines() if first == "error"]

    def acknowledged(self, server=None):
        """In order. `server` is an index."""
        return [int(first) for first, text in self.lines() if first != "error" and server in (None, int(text))]

    def await_writes(self, server=None):
        """Until it has written as many more numbers as there are sets."""
        count = len(self.acknowledged(server)) + 100
        await_fact(lambda: len(self.acknowledged(server)) >= count, "the writer works")

    def lost(self, server):
        """The acknowledged numbers that this server lacks."""
        acknowledged = self.acknowledged()
        stored = set(map(int, subprocess.check_output(self.arguments(READ), input=json.dumps([server]), text=True,
                                                      env=ENVIRONMENT).split()))
        return [number for number in acknowledged if number not in stored]

    def expect_no_loss(self, server):
        expect(self.lost(server), [], "the lost writes")
