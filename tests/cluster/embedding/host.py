"""An application for test_library.py. It runs its argument as Python code, with these functions."""
import ctypes
import os
import signal
import sys

library = ctypes.CDLL("libhamok.so.0", use_errno=True)
library.hamok_start.restype = library.hamok_connect.restype = library.redisCommand.restype = ctypes.c_void_p
library.hamok_start_agent.restype = ctypes.c_void_p
library.hamok_socket.restype = ctypes.c_char_p
error = ctypes.create_string_buffer(1024)
output = os.fdopen(os.dup(1), "w", buffering=1)  # Some cases close the standard streams.
stop = library.hamok_stop


def start(*arguments, function=library.hamok_start):
    array = (ctypes.c_char_p * (len(arguments) + 1))(*map(str.encode, arguments), None)
    return ctypes.c_void_p(function(array, error, len(error)))


def start_agent(*arguments):
    return start(*arguments, function=library.hamok_start_agent)


def wait_ready(node, timeout_ms=-1):
    """Returns 0, or the error number."""
    return library.hamok_wait_ready(node, timeout_ms, error, len(error)) and ctypes.get_errno()


def serving(*arguments):
    node = start(*arguments)
    assert node and wait_ready(node) == 0, error.value
    return node


def socket_of(node):
    return library.hamok_socket(node).decode()


def ask(node, command):
    """The reply as text, through hamok_connect(). The connection stays open."""
    context = ctypes.c_void_p(library.hamok_connect(node))
    reply = library.redisCommand(context, command.encode())
    return ctypes.c_char_p.from_address(reply + string_offset()).value.decode()


def string_offset():
    """Of `str` in redisReply, which has a double before it since hiredis 1.0."""
    return 32 if hasattr(library, "redisConnectWithOptions") else 24


def pid_of(node):
    return int(ask(node, "INFO server").split("process_id:")[1].split()[0])


def say(*values):
    print(*values, file=output)


def await_kill():
    while True:
        signal.pause()


sys.excepthook = lambda kind, value, _: say("failed:", kind.__name__, value)
exec(sys.argv[1])
