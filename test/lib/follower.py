"""Runs of torc import --follow, and their sources."""

import contextlib
import os
import pathlib
import signal
import subprocess

import names
from program import LONG_TIMEOUT, clean_env
from report import WAIT_S, check, check_equal, wait_for
from server import Server, temp_dir


def run(server, text, may_fail=False):
    """Sends commands that are separated by semicolons. Returns the last reply."""
    with server.connect() as conn:
        return [(conn.call if may_fail else conn.must)(*command.split()) for command in text.split(";")][-1]


def url(server):
    return "redis://127.0.0.1:%d" % server.port


def source(*extra, program=None, data_dir=None):
    server = Server(fsync=None, redis=True, start=False, data_dir=data_dir,
                    extra=["--repl-diskless-sync-delay", "0", "--databases", "32", "--hz", "100", *extra])
    server.program = program
    return server.start()


def wait_loaded(replica):
    """WAIT counts a replica that has yet to load its first snapshot, if the client's writes are all in that snapshot."""
    wait_for("the replica has loaded its snapshot", lambda: b"master_link_status:up" in run(replica, "info replication"))


@contextlib.contextmanager
def replica_of(primary, *extra, program=None):
    with source(*extra, "--replicaof", "127.0.0.1", str(primary.port), program=program) as replica:
        wait_loaded(replica)
        yield replica


class Follower:
    """A run of torc import --follow."""

    def __init__(self, targets, address, *options):
        self.out, self.err = (pathlib.Path(temp_dir("torc-follow"), "text") for _ in range(2))
        servers = ",".join("127.0.0.1:%d" % target.port for target in targets)
        with self.out.open("w") as out, self.err.open("w") as err:
            self.process = subprocess.Popen([names.TORC, "-h", servers, *LONG_TIMEOUT, "import", address, "--follow", *options],
                                            stdout=out, stderr=err, env=clean_env())

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.process.kill()
        self.process.wait()

    def until(self, what, ready):
        wait_for(what, lambda: ready() or check(self.process.poll() is None, "it ended before %s: %s", what, self.err.read_text()))

    def says(self, text):
        self.until(repr(text), lambda: text in self.out.read_text())

    @contextlib.contextmanager
    def paused(self):
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        yield
        self.process.send_signal(signal.SIGCONT)

    def exits(self, code, text=""):
        check_equal(self.process.wait(WAIT_S), code, "the exit code (%s)" % self.err.read_text())
        check(text in self.err.read_text(), "%r is not in %r", text, self.err.read_text())

    def end(self, code=0, text="", by=signal.SIGINT):
        self.process.send_signal(by)
        self.exits(code, text)


@contextlib.contextmanager
def following(torc, redis, *options, before="ping"):
    run(torc, "flushall")
    run(redis, "flushall; " + before)
    with Follower([torc], url(redis), *options) as follower:
        follower.says("equal")
        yield follower


@contextlib.contextmanager
def hanging(server):
    os.kill(server.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(server.pid, signal.SIGCONT)
