"""A private network for containers: a bridge, a namespace for each host, and a name server on the bridge."""
import itertools
import random
import socket
import struct
import subprocess
import threading

GATEWAY = "198.18.0.1"
TYPE_A = 1
NO_SUCH_NAME = 3


def ip(*arguments):
    subprocess.run(["ip", *arguments], check=True)


class Network:
    """Call this only after isolation.enter(). `records` maps DNS names to lists of addresses."""

    def __init__(self, work, resolver_lines=""):
        self.work = work
        self.records = {}
        self.is_silent = False  # whether the name server drops all queries
        self.unanswered = 0  # queries that were dropped or had an unknown name
        self.numbers = itertools.count(2)
        self.resolv_conf = work / "resolv.conf"
        self.resolv_conf.write_text(f"nameserver {GATEWAY}\n{resolver_lines}")
        # Without an address of its own, the bridge would change it whenever a port is added or removed.
        ip("link", "add", "switch", "address", "02:00:00:00:00:01", "type", "bridge")
        ip("address", "add", f"{GATEWAY}/16", "dev", "switch")
        ip("link", "set", "switch", "up")
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind((GATEWAY, 53))
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            query, sender = self.socket.recvfrom(512)
            if self.is_silent:
                self.unanswered += 1
            else:
                self.socket.sendto(self.answer(query), sender)

    def answer(self, query):
        labels, end = [], 12
        while query[end] != 0:
            labels.append(query[end + 1:end + 1 + query[end]].decode())
            end += 1 + query[end]
        (kind,) = struct.unpack_from("!H", query, end + 1)
        known = self.records.get(".".join(labels).lower(), [])
        self.unanswered += not known
        addresses = random.sample(known, len(known)) if kind == TYPE_A else []
        header = query[:2] + struct.pack("!5H", 0x8580 | (0 if known else NO_SUCH_NAME), 1, len(addresses), 0, 0)
        answers = (struct.pack("!HHHIH", 0xC00C, TYPE_A, 1, 0, 4) + socket.inet_aton(each) for each in addresses)
        return header + query[12:end + 5] + b"".join(answers)


class Host:
    """A network namespace with an address that no host had before. `aliases` go into its /etc/hosts."""

    def __init__(self, network, name, aliases=()):
        number = next(network.numbers)
        self.name = name
        self.address = f"198.18.{number // 256}.{number % 256}"
        self.port = f"port{number}"
        self.namespace = f"/run/netns/{self.port}"
        hosts = network.work / f"hosts{number}"
        hosts.write_text(f"127.0.0.1 localhost\n{self.address} {' '.join([*aliases, name])}\n")
        self.files = {"/etc/hosts": hosts, "/etc/resolv.conf": network.resolv_conf}
        ip("netns", "add", self.port)
        ip("link", "add", self.port, "type", "veth", "peer", "eth0", "netns", self.port)
        ip("link", "set", self.port, "master", "switch", "up")
        ip("-n", self.port, "address", "add", f"{self.address}/16", "dev", "eth0")
        for device in ("lo", "eth0"):
            ip("-n", self.port, "link", "set", device, "up")

    def set_connected(self, is_connected):
        ip("link", "set", self.port, "up" if is_connected else "down")

    def remove(self):
        ip("link", "delete", self.port)
        ip("netns", "delete", self.port)
