"""redis-py as a Redis Cluster client, until it is killed. See README.md."""
import itertools
import logging
import os
import sys
import threading
import time

import redis
from redis.cluster import ClusterNode, RedisCluster

LIBRARY = "redis-py"
PAUSE_MS = int(os.environ.get("PAUSE_MS", 50))
PUSH = "return redis.call('RPUSH', KEYS[1], ARGV[1])"
# redis-py 4.3 raises IndexError if -MOVED has shortened the list of nodes among which it spreads its reads.
ERRORS = (redis.RedisError, redis.exceptions.RedisClusterException, IndexError)


def report(*words):
    os.write(1, (" ".join(map(str, words)) + "\n").encode())  # one write, because threads share the pipe


def connect(**options):
    return RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", int(port)) for port in sys.argv[2:]], **options)


def key(activity, tag):
    return f"{LIBRARY}:{activity}:{{{tag}}}"


def single(client, number):
    client.rpush(key("single", "a"), number)


def script(client, number):
    client.eval(PUSH, 1, key("script", "b"), number)


def pipeline(client, number):
    batch = client.pipeline()
    for tag in "abc":
        batch.rpush(key("pipeline", tag), number)
    batch.execute()


def replica(client, _number):
    written, read = client.incr(LIBRARY), int(client.get(LIBRARY) or 0)
    if read < written:
        report("stale", "read", written, read)


def publish(client, number):
    client.publish(LIBRARY, number)


def repeat(activity):
    """A client of redis-py 4.3 cannot reload the slots while its master is down, so an error replaces the client."""
    client = None
    for number in itertools.count(1):
        try:
            client = client or connect(read_from_replicas=activity is replica)
            activity(client, number)
            report("ok", activity.__name__, number)
        except ERRORS as error:
            client = None
            report("error", activity.__name__, number, repr(error))
        time.sleep(PAUSE_MS / 1000)


def listen():
    """A subscription is bound to one node, so the application subscribes again after an error."""
    while True:
        try:
            subscription = connect().pubsub(ignore_subscribe_messages=True)
            subscription.subscribe(LIBRARY)
            for message in subscription.listen():
                report("ok", "message", int(message["data"]))
        except ERRORS as error:
            report("error", "message", 0, repr(error))
            time.sleep(0.05)


def main():
    logging.disable()  # redis-py logs a traceback for each retry
    sys.unraisablehook = lambda _: None  # and its destructors fail after a failed reload
    for activity in (single, script, pipeline, replica, publish):
        threading.Thread(target=repeat, args=(activity,), daemon=True).start()
    listen()


if __name__ == "__main__":
    main()
