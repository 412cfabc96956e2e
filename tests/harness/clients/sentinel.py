"""redis-py as a Sentinel client: pushes numbers until its standard input ends. See README.md."""
import json
import select
import sys

import redis.sentinel


def connect(settings):
    shared = {"socket_timeout": settings["timeout"]}
    if settings["tls"]:
        shared.update(ssl=True, ssl_ca_certs=f"{settings['tls']}/ca.crt", ssl_certfile=f"{settings['tls']}/client.crt",
                      ssl_keyfile=f"{settings['tls']}/client.key")
    sentinel = redis.sentinel.Sentinel([("localhost", port) for port in settings["sentinels"]],
                                       sentinel_kwargs={**shared, "password": settings["sentinel_password"]})
    return sentinel.master_for("mymaster", **shared)


def main(settings):
    client = connect(settings)
    number = 0
    while not select.select([sys.stdin], [], [], settings["interval"])[0]:
        number += 1
        try:
            client.rpush(settings["key"], number)
            print("ok", number, flush=True)
        except redis.RedisError as error:
            print("error", number, repr(error), flush=True)


if __name__ == "__main__":
    main(json.loads(sys.argv[1]))
