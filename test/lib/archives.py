"""Runs `torc backup archive`, and lists the points in time of a directory."""

import glob
import os
import signal
import subprocess

import names
from program import EQUAL_SHARE, clean_env
from report import check, check_equal, wait_for


def points(store):
    return sorted(os.path.basename(path) for path in glob.glob(store + "/points/*/*") if not path.endswith(".part"))


class Archive:
    """A running `torc backup archive` that makes a point each second."""

    def __init__(self, server, store):
        self.store = store
        self.process = subprocess.Popen([*EQUAL_SHARE, names.TORC, "-h", "127.0.0.1:%d" % server.port, "--timeout", "90s",
                                         "backup", "archive", store, "--every", "1s"], stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, env=clean_env())

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.process.kill()
        self.process.wait()

    def wait_points(self, more=2):
        goal = len(points(self.store)) + more
        wait_for("%d points in time" % goal, lambda: self.process.poll() is not None or len(points(self.store)) >= goal, 90)
        ended = self.process.poll() is not None
        check(not ended, "the archive has ended: %s", self.process.stdout.read() if ended else self.process.stdout.peek())

    def end(self, how=signal.SIGINT):
        self.process.send_signal(how)
        out = self.process.communicate(timeout=60)[0].decode()
        check_equal(self.process.returncode, 0 if how == signal.SIGINT else -how, "the archive's end (%s)" % out)
        return out
