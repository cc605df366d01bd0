"""Runs the client torc, and checks its output and exit code."""

import os
import subprocess
import sys

import names
from report import check, check_equal
from resp import DEFAULT_TIMEOUT_S
from server import temp_dir

TIMEOUT_S = 300
# torc's default timeout of 10 s is shorter than that of a Cluster() node. A later --timeout overrides this one.
LONG_TIMEOUT = ["--timeout", "%ds" % DEFAULT_TIMEOUT_S]
# Unless it is given a scheduling policy, `torc backup create` of a standalone server uses only idle CPU time, and a busy machine has none.
EQUAL_SHARE = ["chrt", "--batch", "0"]


def clean_env(**more):
    env = {k: v for k, v in os.environ.items() if not k.startswith("TORC_")}
    return dict(env, HOME=temp_dir("torc-home"), LC_ALL="C.UTF-8", **more)


class Result:
    def __init__(self, done):
        self.code, self.out, self.err = done.returncode, done.stdout, done.stderr.decode("utf-8", "replace")

    def expect(self, out=None, code=0, err=None):
        check_equal(self.code, code, "exit code (stderr: %s; stdout: %r)" % (self.err.strip(), self.out[:300]))
        if out is not None:
            check_equal(self.out, out, "stdout")
        if err is not None:
            check(err in self.err, "stderr: got %r, want a text with %r", self.err, err)
        if code == 0 and err is None:
            check_equal(self.err, "", "stderr")
        return self


def torc(*args, stdin=b"", env=None):
    share = EQUAL_SHARE if "backup" in args else []
    done = subprocess.run([*share, names.TORC, *args], input=stdin, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          timeout=TIMEOUT_S, env=env or clean_env())
    return Result(done)


def torc_with_peak(*args, stdin=subprocess.DEVNULL):
    """Returns torc's Result and its peak resident memory in bytes.

    On Linux a child's ru_maxrss starts at the peak of its parent. So a new, small process starts torc, and not the suite."""
    parent = ("import resource, subprocess, sys\n"
              "code = subprocess.call(sys.argv[1:])\n"
              "print('', resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)\n"
              "sys.exit(code)")
    result = Result(subprocess.run([sys.executable, "-c", parent, names.TORC, *args], stdin=stdin, capture_output=True,
                                   timeout=10 * TIMEOUT_S, env=clean_env()))
    result.out, _, kib = result.out.rpartition(b" ")
    return result, int(kib) * 1024


class Client:
    """Runs torc against one server, with a timeout so long that only a hang reaches it."""

    def __init__(self, server):
        self.options = ["-h", "127.0.0.1:%d" % server.port, *LONG_TIMEOUT]
        self.server = server

    def __call__(self, *args, **options):
        return torc(*self.options, *args, **options)
