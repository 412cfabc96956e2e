"""A TCP proxy that chooses its server by the name in a TLS handshake (SNI), and can delay the traffic."""
import contextlib
import socket
import threading
import time

from harness import scope
from harness.slow_link import shut_down


class Router:
    """`routes` maps TLS names to addresses, and other connections go to `default`. `requests` has all bytes that the
    clients have sent. Each direction is delayed by half of `round_trip` seconds. It ends with its scope."""

    def __init__(self, address, default, routes=None, round_trip=0):
        self.default, self.routes, self.round_trip = default, routes or {}, round_trip
        self.requests = bytearray()
        self.listener = socket.create_server(address)
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()
        scope.on_exit(shut_down, self.listener)

    def accept(self):
        with self.listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=self.listener.accept()[:1], daemon=True).start()

    def serve(self, client):
        with client, contextlib.suppress(OSError):
            hello = client.recv(4096, socket.MSG_PEEK)
            address = next((to for name, to in self.routes.items() if name.encode() in hello), self.default)
            with socket.create_connection(address) as server:
                replies = threading.Thread(target=self.forward, args=(server, client, bytearray()), daemon=True)
                replies.start()
                self.forward(client, server, self.requests)
                replies.join()

    def forward(self, source, sink, record):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                record += data
                time.sleep(self.round_trip / 2)
                sink.sendall(data)
        shut_down(sink)
