"""redis-py, RQ or Celery as a client of a single Redis. See README.md."""
import itertools
import logging
import os
import select
import sys
import time

import redis

PROGRAM, PORT, NAME = sys.argv[1:]
URL = f"redis://127.0.0.1:{PORT}/1"
COUNTERS = [f"{NAME}:counter:{number}" for number in range(12)]
VALUES = [f"{NAME}:value:{number}" for number in range(12)]


def report(*words):
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def repeat(work):
    """Until standard input closes. An exception ends the program."""
    for number in itertools.count(1):
        work(number)
        report("ok", number)
        if select.select([sys.stdin], [], [], 0.05)[0]:
            return


def expect(got, wanted):
    assert got == wanted, f"{got}, not {wanted}"


class Plain:
    """Every reply shows that the commands have run once, and in their order."""

    def __init__(self):
        self.client = redis.Redis(port=int(PORT), decode_responses=True)
        self.script = self.client.register_script("return redis.call('INCR', KEYS[1])")
        self.waiter = self.client.connection_pool.get_connection("BLPOP")
        self.subscriber = self.client.pubsub()
        self.subscriber.subscribe(NAME)
        expect(next(self.subscriber.listen())["type"], "subscribe")

    def pipeline(self, number):
        batch = self.client.pipeline(transaction=False)
        for key in COUNTERS:
            batch.incr(key).get(key)
        expect(batch.execute(), [number, str(number)] * len(COUNTERS))

    def several_keys(self, number):
        self.client.mset({key: f"{key}={number}" for key in VALUES})
        expect(self.client.mget(VALUES), [f"{key}={number}" for key in VALUES])
        expect(self.client.delete(*VALUES), len(VALUES))

    def transaction(self, number):
        count, log = f"{{{NAME}}}:count", f"{{{NAME}}}:log"

        def attempt(batch):
            expect(int(batch.get(count) or 0), number - 1)
            batch.multi()
            batch.incr(count).rpush(log, number)

        expect(self.client.transaction(attempt, count), [number, number])

    def round(self, number):
        queue = f"{NAME}:queue:{number}"
        self.waiter.send_command("BLPOP", queue, 0)
        self.pipeline(number)
        self.several_keys(number)
        self.transaction(number)
        expect(self.script([f"{NAME}:scripted"]), number)
        self.client.rpush(queue, number)
        expect(self.waiter.read_response(), [queue, str(number)])
        self.client.publish(NAME, number)
        expect(next(self.subscriber.listen())["data"], str(number))
        if number % 10 == 1:
            expect(set(self.client.scan_iter(f"{NAME}:counter:*", 1000)), set(COUNTERS))


def do_job(number):
    report("done", number)
    return number


def run_rq():
    import rq
    queue = rq.Queue(NAME, connection=redis.Redis.from_url(URL))
    if PROGRAM == "rq-worker":
        rq.SimpleWorker([queue], connection=queue.connection).work(logging_level="WARNING")
        return

    def enqueue(number):
        while len(queue) > 3:  # The worker needs many more round trips for a job.
            time.sleep(0.05)
        queue.enqueue("__main__.do_job", number)

    repeat(enqueue)


def run_celery():
    import celery
    app = celery.Celery(NAME, broker=URL, backend=URL)
    app.conf.update(task_default_queue=NAME, worker_redirect_stdouts=False, worker_hijack_root_logger=False)
    task = app.task(name="do_job")(do_job)
    if PROGRAM == "celery-worker":
        app.worker_main(["--quiet", "worker", "--pool", "solo", "--hostname", NAME, "--loglevel", "WARNING"])
    else:
        repeat(lambda number: expect(task.delay(number).get(), number))


if __name__ == "__main__":
    logging.basicConfig(stream=sys.stdout, level=logging.WARNING, format="error %(message)s")
    if PROGRAM.startswith("rq"):
        run_rq()
    elif PROGRAM.startswith("celery"):
        run_celery()
    else:
        repeat(Plain().round)
