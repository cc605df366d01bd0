"""Starting and stopping servers on random ports with temporary data directories.

Every process started here is ended by its pid, and every directory made here is removed, when the suite
exits. A server is ready when PING answers anything but -LOADING. An end that the test did not order fails it (crashes.py).
"""

import atexit
import itertools
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

import crashes
import names
import tiers
from report import Failure, check, eventually, excuse, needs_clock
from resp import Closed, Conn, ErrorReply

READY_TIMEOUT_S = 60
STOP_TIMEOUT_S = 30
LOG_LINES = 5  # of each server, with a test that failed
# Outside of Linux's range of ephemeral ports, so that no client's own port is in the way. A server that is given no
# peer port may take its client port plus 10000, so the range is no wider than that.
PORTS = range(10000, 20000)
PORTS_OF_A_PROCESS = 400
PORTS_OF_A_CLUSTER = 23  # tools/cluster takes three ports for each node, ten apart

_servers = []
_directories = []
_ports = None  # (what claims them, the next one, over and over)


def _claim_ports():
    """A part of the range that no other suite uses while this process lives: nobody takes the port of a server that is
    down and will come back to it."""
    starts = list(PORTS[::PORTS_OF_A_PROCESS])
    random.SystemRandom().shuffle(starts)
    for start in starts:
        claim = socket.socket(socket.AF_UNIX)
        try:
            claim.bind("\0torc-test-ports-%d" % start)
            return claim, itertools.cycle(range(start, start + PORTS_OF_A_PROCESS))
        except OSError:
            claim.close()
    raise Failure("%d programs use the tests' ports already" % len(starts))


def free_port():
    """Free for TCP and UDP, and not given out for some hundred times."""
    global _ports
    if _ports is None:
        _ports = _claim_ports()
    for port in _ports[1]:
        with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            try:
                tcp.bind(("127.0.0.1", port))
                udp.bind(("127.0.0.1", port))
                return port
            except OSError:
                continue


def free_base():
    """The first of the ports that the three nodes of tools/cluster take. All are free, and of this process' own range."""
    while True:
        ports = [free_port() for _ in range(PORTS_OF_A_CLUSTER)]
        if ports == list(range(ports[0], ports[0] + PORTS_OF_A_CLUSTER)):
            return ports[0]


@atexit.register
def _clean_up():
    for server in list(_servers):
        server.kill()
    for path in list(_directories):
        shutil.rmtree(path, ignore_errors=True)


signal.signal(signal.SIGTERM, lambda *_: sys.exit("told to end"))  # which cleans up


def temp_dir(label="torc-test", parent=None):
    path = tempfile.mkdtemp(prefix=label + "-", dir=parent)
    _directories.append(path)
    return path


def remove_dir(path):
    shutil.rmtree(path, ignore_errors=True)
    if path in _directories:
        _directories.remove(path)


def torcd_command(port, data_dir, fsync, extra, program=None):
    command = [program or names.TORCD, "--port", str(port), "--data-dir", data_dir]
    if fsync is None:
        command.append("--no-persistence")
    elif fsync:  # "": the default
        command += ["--fsync", fsync]
    if "--peer-port" not in extra:
        command += ["--peer-port", str(free_port())]  # the default may be the port of a user's server
    return command + list(extra)


def redis_command(port, data_dir, fsync, extra):
    command = ["redis-server", "--port", str(port), "--dir", data_dir, "--save", "", "--bind", "127.0.0.1"]
    if fsync is not None:
        # Redis' own everysec may hold back a write for two seconds while an fsync runs, so that kill -9
        # loses it; where a suite asks for everysec, `no` is what gives Torc's promise.
        policy = "always" if fsync == "always" else "no"
        command += ["--appendonly", "yes", "--appendfsync", policy, "--auto-aof-rewrite-percentage", "0"]
    return command + list(extra)


def explain(failure, *servers):
    """What the logs of the servers say last belongs to it: they may not be there any more when somebody reads it."""
    for server in servers:
        tail = server.log_tail(LOG_LINES)
        if tail not in "".join([str(failure), *getattr(failure, "__notes__", [])]):
            failure.add_note("the log of port %s ends:\n%s" % (server.port, tail))


class Server:
    """One server process. `fsync` None means without persistence."""

    def __init__(self, fsync="everysec", extra=(), data_dir=None, redis=None, wrap=(), env=None, start=True,
                 stop_status=0):
        self.redis = names.REDIS if redis is None else redis
        self.fsync = fsync
        self.extra = list(extra)
        self.bus_port = None  # of a node of a Redis Cluster
        if "--cluster-enabled" in self.extra:
            self.bus_port = free_port()
            self.extra += ["--cluster-port", str(self.bus_port)]
        self.wrap = list(wrap)
        quick = os.environ.get(tiers.VARIABLE) == tiers.QUICK
        self.env = {**(names.QUICK_ENV if quick else {}), **os.environ, **(env or {})}
        self.own_dir = data_dir is None
        self.data_dir = data_dir or temp_dir()
        self.log_path = tempfile.mktemp(prefix="server-", suffix=".log", dir=temp_dir("torc-log"))
        self.process = None
        self.port = None
        self.program = None  # another build of torcd, or of redis-server
        self.command = None  # all its words, in place of the usual ones
        self.stop_status = stop_status
        self.before = (0, 0)  # what times() said of the processes of before
        if start:
            self.start()

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        if isinstance(error, Exception):
            explain(error, self)
        self.close()

    def spawn(self, port=None):
        """Starts the process and returns at once."""
        self.port = port or free_port()
        if self.command:
            command = self.command
        elif self.redis:
            command = redis_command(self.port, self.data_dir, self.fsync, self.extra)
            command[0] = self.program or command[0]
        else:
            command = torcd_command(self.port, self.data_dir, self.fsync, self.extra, self.program)
        command = self.wrap + command
        try:
            self.process = crashes.Process(command, self.log_path, env=self.env, cwd=self.data_dir)
        except OSError as error:
            raise Failure("can't start %s: %s" % (command[0], error))
        _servers.append(self)

    def start(self, port=None):
        self.spawn(port)
        self.wait_ready()
        return self

    def wait_ready(self):
        deadline = time.monotonic() + READY_TIMEOUT_S
        while time.monotonic() < deadline:
            if self.process.poll() is not None:
                raise Failure("server exited with %s while starting:\n%s" % (self.process.wait(), self.log_tail()))
            if self.answers():
                return
            time.sleep(0.01)
        raise Failure("server not ready in %d s:\n%s" % (READY_TIMEOUT_S, self.log_tail()))

    def answers(self):
        try:
            with Conn(self.port, timeout_s=5) as conn:
                reply = conn.call("PING")
        except (OSError, Closed):
            return False
        return not isinstance(reply, ErrorReply)

    def connect(self, **options):
        return Conn(self.port, **options)

    @property
    def pid(self):
        """The server's own pid, also below a wrapper such as strace."""
        if not self.wrap:
            return self.process.pid
        with open("/proc/%d/task/%d/children" % (self.process.pid, self.process.pid)) as children:
            pids = children.read().split()
        return int(pids[0]) if pids else self.process.pid

    def rss_bytes(self):
        with open("/proc/%d/status" % self.pid) as status:
            for line in status:
                if line.startswith("VmRSS:"):
                    return int(line.split()[1]) * 1024
        raise Failure("the server is gone:\n" + self.log_tail())

    def times(self):
        """How long its threads have run, and how long they waited for a processor, in seconds, over all restarts."""
        ran, waited = self.before
        try:
            for task in os.listdir("/proc/%d/task" % self.pid):
                with open("/proc/%d/task/%s/schedstat" % (self.pid, task)) as file:
                    fields = file.read().split()
                ran, waited = ran + int(fields[0]) / 1e9, waited + int(fields[1]) / 1e9
        except OSError:
            pass  # it has ended, or the thread has
        return ran, waited

    def is_sanitized(self):
        with open("/proc/%d/maps" % self.pid) as maps:
            return "san.so" in maps.read()

    def descriptors(self):
        return len(os.listdir("/proc/%d/fd" % self.pid))

    def alive(self):
        return self.process is not None and self.process.poll() is None

    def log_text(self):
        try:
            with open(self.log_path, "rb") as log:
                return log.read().decode("utf-8", "replace")
        except OSError:
            return ""

    def log_tail(self, lines=15):
        return "\n".join(self.log_text().splitlines()[-lines:])

    def wait_log(self, text, count=1):
        """Waits until so many lines have the text, or match it if it is a compiled pattern, and returns all that do. A thread of its
        own writes the log, so a line may come after the reply to the command that caused it."""
        pattern = text if isinstance(text, re.Pattern) else re.compile(re.escape(text))

        def lines():
            found = [line for line in self.log_text().splitlines() if pattern.search(line)]
            check(len(found) >= count, "%d of %d lines with %r; the log ends:\n%s", len(found), count, text, self.log_tail())
            return found

        return eventually(lines, pause_s=0.02)

    def figures(self, section="everything"):
        """The fields of INFO, as texts."""
        with self.connect() as conn:
            text = conn.must("INFO", section).decode()
        return dict(line.split(":", 1) for line in text.split("\r\n") if ":" in line)

    def wait_counter(self, name, least, section="everything"):
        """Waits until this field of INFO is at least so large, and returns it. Each shard publishes its counters in its own time."""
        def value():
            found = int(self.figures(section)[name])
            check(found >= least, "%s is %d, not %d or more", name, found, least)
            return found

        return eventually(value)

    def expect_end(self):
        """The running process may end in any way, also by a crash. The test judges how."""
        self.process.expected = True

    def kill(self):
        """SIGKILL, to the server and to its wrapper."""
        if self.process is None:
            return
        self.process.order_end()
        if self.process.poll() is None:
            self.before = self.times()
            pids = [self.process.pid]
            if self.wrap:
                try:
                    pids.insert(0, self.pid)
                except OSError:
                    pass
            if os.environ.get("TORC_TEST_COVERAGE") and self._write_coverage(pids[0]):
                pids = []
            for pid in pids:
                try:
                    os.kill(pid, signal.SIGKILL)
                except ProcessLookupError:
                    pass
        self.process.wait()
        if self in _servers:
            _servers.remove(self)

    def _write_coverage(self, pid):
        """The server writes gcov's counts and kills itself (test/coverage_dump.c). Returns whether it has ended: a paused
        one does not."""
        try:
            os.kill(pid, signal.SIGRTMIN)
            self.process.wait(5)
        except (ProcessLookupError, subprocess.TimeoutExpired):
            return False
        return True

    def stop(self):
        """SIGTERM; the exit status must be the one expected, else the test fails."""
        if not self.alive():
            status = self.process.wait()
            self.kill()
            raise Failure("server had already ended with status %s:\n%s" % (status, self.log_tail()))
        self.before = self.times()
        os.kill(self.pid, signal.SIGTERM)
        try:
            status = self.process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self.kill()
            raise Failure("server did not stop in %d s:\n%s" % (STOP_TIMEOUT_S, self.log_tail()))
        self.kill()
        check(status == self.stop_status, "server stopped with status %s:\n%s", status, self.log_tail())

    def close(self):
        self.kill()
        if self.own_dir:
            remove_dir(self.data_dir)


class Patience:
    """Judges times from now on. Limits are meant for a machine that has time. A limit that is missed by less than the servers and
    this process have waited for a processor meanwhile is excused; what a server spends on one client while another waits is not."""

    def __init__(self, *servers):
        needs_clock()
        self.servers = servers
        self.before = self._waited_s()

    def _waited_s(self):
        with open("/proc/self/schedstat") as file:
            return sum(server.times()[1] for server in self.servers) + int(file.read().split()[1]) / 1e9

    def check(self, took_s, limit_s, what):
        if took_s < limit_s:
            return
        waited_s = self._waited_s() - self.before
        text = "%s: %.2f s, and the limit is %.2f s; the processes waited %.2f s for a processor" % (what, took_s, limit_s, waited_s)
        check(took_s < limit_s + waited_s, text)
        excuse(text)


def run_to_end(server, timeout_s=READY_TIMEOUT_S):
    """Waits for a server that is expected to refuse to start; returns (status, its output)."""
    try:
        status = server.process.wait(timeout_s)
    except subprocess.TimeoutExpired:
        server.kill()
        raise Failure("the server went on instead of refusing:\n" + server.log_tail())
    server.kill()
    return status, server.log_text()
