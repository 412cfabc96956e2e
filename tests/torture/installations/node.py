"""One server process in a place of the lab, and what it reports about itself."""
import asyncio
import contextlib
import json
import os
import re
import signal
import subprocess

from client import CLOSED, HTTP, MAIN, PASSWORD, Connection, Error, has_failed, require, until
from harness.process import Process

SANITIZER_REPORT = re.compile(r"^.*(Sanitizer|runtime error:).*$", re.M)


async def run_tool(*command):
    """Its exit status and output."""
    done = await asyncio.to_thread(subprocess.run, list(map(str, command)), capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


class Node(Process):
    def __init__(self, place, description, root, is_witness):
        super().__init__(None, f"{root}/node{place + 1}.log")
        self.place, self.is_witness = place, is_witness
        self.host, self.namespace, self.directory = description.decode().split("\n")
        self.is_old = False  # It runs the release that the upgrade starts from.
        self.may_exit = False
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self.log_path)

    def __repr__(self):
        return f"node{self.place + 1}"

    def launch(self, command):
        """Starts the program in the place's network namespace."""
        self.command = ["nsenter", f"--net={self.namespace}", *map(str, command)]
        self.may_exit = False
        self.start()

    def check_running(self):
        require(self.may_exit or self.process.poll() is None, f"{self} has exited with {self.process.returncode}")

    async def end(self, number=signal.SIGKILL):
        """Returns the exit status."""
        async def has_ended():
            return self.process.poll() is not None

        self.check_running()
        self.may_exit = True
        self.process.send_signal(number)
        await until(has_ended, f"{self} ends")
        return self.process.returncode

    async def stop(self):
        status = await self.end(signal.SIGTERM)
        report = SANITIZER_REPORT.search(self.log())
        require(not report, f"{self}: {report and report.group()}")
        require(status == 0, f"{self} exits with {status} on SIGTERM")

    async def do(self, *words, database=0):
        """As the default user, on a new connection. A failure to connect or to log in is returned as an error."""
        try:
            connection = await Connection.open(self.host, MAIN)
        except CLOSED as error:
            return Error(f"CLUSTERDOWN {error}")
        with contextlib.closing(connection):
            login = await connection.do("AUTH", PASSWORD)
            if database != 0:
                await connection.do("SELECT", database)
            return login if isinstance(login, Error) else await connection.do(*words)

    async def info(self, section="everything"):
        """Empty if there is no answer."""
        reply = await self.do("INFO", section)
        lines = [] if has_failed(reply) else reply.decode().split("\r\n")
        return dict(line.split(":", 1) for line in lines if ":" in line)

    async def await_info(self, section):
        return await until(lambda: self.info(section), f"{self} answers INFO")

    async def get(self, path):
        """The HTTP status and body. The status is 0 if there is no answer."""
        try:
            connection = await Connection.open(self.host, HTTP)
            with contextlib.closing(connection):
                connection.writer.write(f"GET {path} HTTP/1.0\r\n\r\n".encode())
                head, _, body = (await connection.reader.read()).partition(b"\r\n\r\n")
        except CLOSED:
            return 0, ""
        return int(head.split()[1]) if head else 0, body.decode()

    async def is_ready(self):
        return (await self.get("/member" if self.is_witness else "/readyz"))[0] == 200

    async def await_ready(self):
        await until(self.is_ready, f"{self} is ready")

    async def status(self):
        """The data of the status page. Empty if there is no answer."""
        status, body = await self.get("/status.json")
        return json.loads(body) if status == 200 else {}
