"""The link to tests/torture/installations.c, which owns the networks and disks, and generates commands."""
import asyncio
import socket


class Lab:
    @classmethod
    async def open(cls):
        """The link is this program's standard input."""
        lab = cls()
        lab.reader, lab.writer = await asyncio.open_connection(sock=socket.socket(fileno=0))
        lab.lock = asyncio.Lock()
        return lab

    async def exchange(self, line):
        async with self.lock:
            self.writer.write(line.encode())
            return await self.reader.readexactly(int(await self.reader.readline()))

    async def ask(self, name, first=0, second=0):
        """The numbers are those of places. A caller that is cancelled leaves no reply unread."""
        return await asyncio.shield(self.exchange(f"{name} {first} {second}\n"))
