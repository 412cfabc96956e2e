"""Processes, ports and directories belong to the scope in which they were created, and end with it.

Under pytest, each case has a scope, inside that of its file. A program has a single one."""
import atexit
import contextlib
import os
import shutil
import tempfile

MEMORY = "/dev/shm"
MEMORY_FREE_MIN_BYTES = 4 << 30  # A container has 64 MB there by default.

scopes = [contextlib.ExitStack()]
atexit.register(scopes[0].close)


@contextlib.contextmanager
def opened():
    scopes.append(contextlib.ExitStack())
    try:
        yield
    finally:
        scopes.pop().close()


def on_exit(function, *arguments, **options):
    scopes[-1].callback(function, *arguments, **options)


def has_room_in_memory():
    return (os.access(MEMORY, os.W_OK) and shutil.disk_usage(MEMORY).free >= MEMORY_FREE_MIN_BYTES
            and not os.statvfs(MEMORY).f_flag & os.ST_NOEXEC)


def directory(on_disk=False):
    """A new directory. By default it is in memory, so that no sync waits for another program's writes."""
    path = tempfile.mkdtemp(prefix="hamok-test-", dir=None if on_disk or not has_room_in_memory() else MEMORY)
    on_exit(shutil.rmtree, path, ignore_errors=True)
    return path
