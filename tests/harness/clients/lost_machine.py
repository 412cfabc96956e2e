"""redis-py with the settings and timeouts that hamok-init names, by URL and through Sentinel. See README.md."""
import contextlib
import os
import time

import redis
from redis.sentinel import Sentinel

TIMEOUTS = {"socket_connect_timeout": 2, "socket_timeout": 2}
url = redis.connection.parse_url(os.environ["REDIS_URL"])
options = {"ssl": True, "ssl_ca_certs": url["ssl_ca_certs"], **TIMEOUTS}
addresses = [(host, int(port)) for host, port in (each.split(":") for each in os.environ["SENTINELS"].split(","))]
sentinel = Sentinel(addresses, sentinel_kwargs={"password": os.environ["SENTINEL_PASSWORD"], **options})
clients = [redis.from_url(os.environ["REDIS_URL"], **TIMEOUTS),
           sentinel.master_for(os.environ["SENTINEL_MASTER"], username=url["username"], password=url["password"],
                               **options)]


def write(client):
    while True:
        with contextlib.suppress(redis.RedisError):
            return client.incr("python")
        time.sleep(0.1)


for each in clients:
    write(each)
print("connected", flush=True)
input()
for each in clients:
    write(each)
print("done")
