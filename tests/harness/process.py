"""A server process with a log file. It ends with its scope, and its log is shown if a case fails."""
import ctypes
import os
import re
import resource
import signal
import subprocess

from harness import scope

CRASH = re.compile(r"crashed by signal \d+ \(SIG[A-Z]+\): (?:address|raised by this process)")  # in a log
PR_SET_PDEATHSIG = 1
prctl = ctypes.CDLL(None).prctl  # Looked up here: after a fork, another thread may hold the loader's lock.
# A command's prefix with the effect of die_with_parent(). It saves the 10 ms that a fork of pytest takes.
DYING_WITH_PARENT = ("/usr/bin/setpriv", "--pdeathsig=KILL")

log_paths = []  # of the open scopes


def die_with_parent():
    """For `preexec_fn`. The parent is the thread that starts the process."""
    prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def cpu_seconds():
    """Of this process, and of its children that have ended."""
    return sum(sum(resource.getrusage(who)[:2]) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))


def show_on_failure(log_path):
    log_paths.append(log_path)
    scope.on_exit(log_paths.remove, log_path)


class Process:
    def __init__(self, command, log_path):
        self.command, self.log_path = command, log_path
        self.process = None
        show_on_failure(log_path)
        scope.on_exit(self.kill)

    def start(self):
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen([*DYING_WITH_PARENT, *self.command], stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log)

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def log(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as file:
            return file.read()


def suspend(server):
    """Sends SIGSTOP to `server.process`. Its threads run on until they get the signal, so this waits for all."""
    server.process.send_signal(signal.SIGSTOP)
    if server.process.returncode is None:
        os.waitid(os.P_PID, server.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
