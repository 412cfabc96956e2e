"""redis-py, RQ or Celery with nothing but REDIS_URL. Prints "done" after one job. See README.md."""
import os
import sys

import redis

URL = os.environ["REDIS_URL"]


def double(number):
    return 2 * number


def run_redis_py():
    client = redis.from_url(URL, client_name="test")
    assert client.info()["redis_version"].startswith("8.")
    subscriber = client.pubsub()
    subscriber.subscribe("news")
    assert next(subscriber.listen())["type"] == "subscribe"
    client.publish("news", "hello")
    assert next(subscriber.listen())["data"] == b"hello"
    client.pipeline().delete("number").incrby("number", 21).execute()
    return client.register_script("return 2 * redis.call('GET', KEYS[1])")(["number"])


def run_sentinel():
    """With SENTINELS, SENTINEL_MASTER and SENTINEL_PASSWORD too."""
    from redis.sentinel import Sentinel
    options = redis.connection.parse_url(URL)
    tls = {"ssl": True, "ssl_ca_certs": options["ssl_ca_certs"]} if "ssl_ca_certs" in options else {}
    addresses = [(host.strip("[]"), int(port))
                 for host, port in (each.rsplit(":", 1) for each in os.environ["SENTINELS"].split(","))]
    results = set()
    for address in addresses:
        sentinel = Sentinel([address], sentinel_kwargs={"password": os.environ["SENTINEL_PASSWORD"], **tls})
        client = sentinel.master_for(os.environ["SENTINEL_MASTER"], username=options["username"],
                                     password=options["password"], **tls)
        client.set("number", 21)
        results.add(client.incrby("number", 21))
    (result,) = results
    return result


def run_cluster():
    """With REDIS_CLUSTER_URL too. The keys are in different halves of the slots."""
    client = redis.RedisCluster.from_url(os.environ["REDIS_CLUSTER_URL"], ssl_check_hostname=True,
                                         ssl_ca_certs=redis.connection.parse_url(URL)["ssl_ca_certs"])
    return sum(client.incrby(key, 21) for key in "ab")


def run_rq():
    import rq
    queue = rq.Queue(connection=redis.from_url(URL))
    job = queue.enqueue("operator.mul", 2, 21)
    rq.SimpleWorker([queue], connection=queue.connection).work(burst=True, logging_level="WARNING")
    return job.result


def run_celery():
    import celery
    from celery.contrib.testing.worker import start_worker
    app = celery.Celery(broker=URL, backend=URL)
    task = app.task(name="double")(double)
    with start_worker(app, perform_ping_check=False):
        return task.delay(21).get()


assert {"redis-py": run_redis_py, "sentinel": run_sentinel, "cluster": run_cluster, "rq": run_rq,
        "celery": run_celery}[sys.argv[1]]() == 42
print("done")
