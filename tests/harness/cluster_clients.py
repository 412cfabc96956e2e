"""Runs the Redis Cluster clients in clients/, and checks the data against the writes that they have acknowledged."""
import collections
import os
import subprocess
import threading

from harness import scope
from harness.checks import check, expect
from harness.packages import CLIENTS
from harness.process import die_with_parent
from harness.waits import await_fact, wait_until

# Activities that push their numbers, and the hash tags of their lists.
LISTS = {"single": "a", "script": "b", "multi": "c", "pipeline": "abc", "job": "a"}
BASIC = ("single", "script", "pipeline", "replica")
ALL = (*BASIC, "multi", "publish", "message", "smessage")
# A library's activities. "redis" is node-redis; the names of Node's libraries are those in clients/package.json.
LIBRARIES = {"redis-py": (*BASIC, "publish", "message"), "ioredis": ALL, "redis": ALL, "bullmq": ("job", "completed")}
MORE_LIBRARIES = {"ioredis-6": ALL, "redis-6": ALL, "ruby": BASIC}


class Client:
    """A program of clients/, and the lines that it has printed. It ends with its scope."""

    def __init__(self, library, activities, cluster, directory, **environment):
        self.library, self.activities = library, activities
        self.acknowledged = {activity: [] for activity in activities}
        self.errors, self.stale_reads = [], []
        program = {"redis-py": ["/usr/bin/python3", os.path.join(CLIENTS, "cluster.py")],
                   "ruby": ["ruby", os.path.join(CLIENTS, "cluster.rb")],
                   }.get(library, ["node", os.path.join(directory, "cluster.mjs")])
        self.process = subprocess.Popen([*program, library, *(str(node.address[1]) for node in cluster)],
                                        stdout=subprocess.PIPE, text=True, env={**os.environ, **environment},
                                        preexec_fn=die_with_parent)
        scope.on_exit(self.stop)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for line in self.process.stdout:
            if line.startswith("ok "):
                _, activity, number = line.split()
                self.acknowledged[activity].append(int(number))
            elif line.startswith("stale "):
                self.stale_reads.append(line.strip())
            elif line.startswith("error "):
                self.errors.append(line.strip())

    def stop(self):
        self.process.kill()
        self.process.wait()


def await_progress(clients, when, excused=None):
    """Every activity of every client succeeds a few more times."""
    goals = [(client, activity, len(client.acknowledged[activity]) + 3) for client in clients
             for activity in client.activities if activity not in (excused or {}).get(client.library, ())]

    def stuck():
        return [(client, activity) for client, activity, goal in goals if len(client.acknowledged[activity]) < goal]

    try:
        wait_until(lambda: not stuck() or any(client.process.poll() is not None for client in clients), when, clients)
    finally:
        for client, activity in stuck():
            print(f"{when}: {client.library} does not continue with {activity}: {client.errors[-2:]}")
    if stuck():
        raise ChildProcessError(f"{when}: a client has exited")


def stored_lists(reader, client):
    """Yields an activity, and how often each number is in one of its lists. `reader` is a shards.Client."""
    for activity in client.activities:
        for tag in LISTS.get(activity, ""):
            values = reader.do("LRANGE", f"{client.library}:{activity}:{{{tag}}}", 0, -1)
            yield activity, collections.Counter(map(int, values))


def repeats(reader, client):
    """The most repeated writes in one list. BullMQ runs a job at least once, so it may repeat any."""
    return max((sum(stored.values()) - len(stored) for activity, stored in stored_lists(reader, client)
                if activity != "job"), default=0)


def check_data(reader, client, kills):
    acknowledged = {activity: set(numbers) for activity, numbers in client.acknowledged.items()}

    def lost():
        return [(activity, number) for activity, stored in stored_lists(reader, client)
                for number in acknowledged[activity] if number not in stored]

    if "job" in acknowledged:
        await_fact(lambda: not lost(), "the worker processes every acknowledged job")
    expect(lost(), [], f"acknowledged writes that {client.library} loses")
    expect(client.stale_reads, [], f"stale reads of {client.library}")
    repeated = repeats(reader, client)
    check(repeated <= kills, f"{client.library} repeats {repeated} writes, more than one per killed node")
    print(f"{client.library}: {sum(map(len, acknowledged.values()))} acknowledged, {repeated} repeated, "
          f"{len(client.errors)} errors {client.errors[:1]}")
