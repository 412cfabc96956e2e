#!/usr/bin/python3
"""redis-py between two nodes: it caches, watches and waits. See README.md.

usage: sessions.py PORT OTHER_PORT"""
import sys
import threading
import time

import redis

PATIENCE_SECONDS = 20
INCREMENTS = 50
JOBS = 50


def connect(port, **options):
    return redis.Redis(host="127.0.0.1", port=port, socket_timeout=PATIENCE_SECONDS,
                       decode_responses=True, **options)


class CachingClient:
    """As the documentation of Redis has it for RESP2: what is invalid comes to a second connection."""

    def __init__(self, port):
        self.values = {}
        self.listener = connect(port).pubsub(ignore_subscribe_messages=True)
        self.listener.execute_command("CLIENT ID")
        listener_id = self.listener.connection.read_response()
        self.listener.subscribe("__redis__:invalidate")
        self.listener.get_message(timeout=PATIENCE_SECONDS)
        self.client = connect(port, single_connection_client=True)
        self.client.client_tracking_on(clientid=listener_id)

    def get(self, key):
        if key not in self.values:
            self.values[key] = self.client.get(key)
        return self.values[key]

    def await_invalid(self, key):
        deadline = time.monotonic() + PATIENCE_SECONDS
        while key in self.values:
            assert time.monotonic() < deadline, f"{key} was not told to be invalid"
            message = self.listener.get_message(timeout=0.1)
            if message is not None:
                for name in message["data"] or list(self.values):
                    self.values.pop(name, None)


def caches(port, other_port):
    reader, writer = CachingClient(port), connect(other_port)
    for value in ("1", "2", "3"):
        writer.set("cached", value)
        assert reader.get("cached") == value
        writer.delete("cached")
        reader.await_invalid("cached")
        assert reader.get("cached") is None
        reader.values.clear()


def watches(port, other_port):
    """Optimistic increments through both nodes at once: none is lost."""
    def increment(pipeline):
        value = int(pipeline.get("watched") or 0)
        pipeline.multi()
        pipeline.set("watched", value + 1)

    def work(client):
        for _ in range(INCREMENTS):
            client.transaction(increment, "watched")

    threads = [threading.Thread(target=work, args=(connect(at),)) for at in (port, other_port)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    count = connect(port).get("watched")
    assert count == str(2 * INCREMENTS), f"{count} of {2 * INCREMENTS}"


def waits(port, other_port):
    worker, producer, taken = connect(port), connect(other_port), []

    def work():
        while len(taken) < JOBS:
            taken.append(worker.blmove("jobs", "taken", PATIENCE_SECONDS, "LEFT", "RIGHT"))

    thread = threading.Thread(target=work)
    thread.start()
    for job in range(JOBS):
        producer.rpush("jobs", job)
    thread.join()
    assert taken == [str(job) for job in range(JOBS)], taken
    assert worker.blpop(["empty", "taken"], timeout=1) == ("taken", "0")
    assert worker.blpop("empty", timeout=0.01) is None
    assert worker.bzpopmin("empty", timeout=0.01) is None


def main(port, other_port):
    for check in (caches, watches, waits):
        try:
            check(port, other_port)
            print(f"ok {check.__name__}", flush=True)
        except (AssertionError, redis.exceptions.RedisError) as error:
            print(f"FAILED {check.__name__}: {type(error).__name__}: {error}", flush=True)


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
