"""redis-py and Celery with their defaults: they push numbers and pop them again. See README.md."""
import functools
import itertools
import json
import logging
import os
import select
import sys
import threading
import time

import redis

settings = json.loads(sys.argv[1])
KEY, PORT, SENTINELS = settings["library"], settings["port"], settings["sentinels"]
numbers = itertools.count()


def say(*words):
    os.write(1, " ".join(map(str, words)).replace("\n", " ").encode() + b"\n")


def attempt(action):
    try:
        action()
    except Exception as error:  # Celery has its own types
        say("error", repr(error))
        time.sleep(0.1)


def produce(push):
    def push_next():
        number = f"{os.getpid()}-{next(numbers)}"
        push(number)
        say("ok", number)

    while not select.select([sys.stdin], [], [], settings["interval"])[0]:
        attempt(push_next)


def consume(client):
    def pop():
        if popped := client.blpop(KEY, 1):
            say("done", popped[1].decode())

    while True:
        attempt(pop)


def connect():
    if SENTINELS:
        return redis.Sentinel([("127.0.0.1", port) for port in SENTINELS]).master_for("mymaster")
    if KEY == "redis-py-url":
        return redis.from_url(f"redis://127.0.0.1:{PORT}")
    return redis.Redis(host="127.0.0.1", port=PORT)


def run_redis_py():
    def lock_and_release(number):
        lock = client.lock(f"lock:{number}")
        if not lock.acquire(blocking=False):  # The default would wait forever.
            raise RuntimeError("a lock with a new name is taken")
        lock.release()
        say("done", number)

    say("version", redis.__version__)
    client = connect()
    push = lock_and_release if KEY == "redis-py-lock" else functools.partial(client.rpush, KEY)
    for _ in range(3):
        threading.Thread(target=produce, args=[push]).start()
    if push is not lock_and_release:
        consume(client)


class Errors(logging.Handler):
    def emit(self, record):
        say("error", record.getMessage())


def run_celery():
    import celery.signals
    say("version", celery.__version__)
    urls = [f"sentinel://127.0.0.1:{port}" for port in SENTINELS] or [f"redis://127.0.0.1:{PORT}"]
    app = celery.Celery(broker=";".join(urls))
    if SENTINELS:
        app.conf.broker_transport_options = {"master_name": "mymaster"}

    @app.task(name="work")
    def work(number):
        say("done", number)

    if sys.argv[2:] == ["worker"]:
        celery.signals.setup_logging.connect(lambda **_: logging.getLogger().addHandler(Errors(logging.WARNING)),
                                             weak=False)
        app.worker_main(["--quiet", "worker"])
    else:
        produce(work.delay)


if __name__ == "__main__":
    (run_celery if KEY == "celery" else run_redis_py)()
