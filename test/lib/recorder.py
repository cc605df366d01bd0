"""Clients that write down every operation with its times, so that `torc-sim --check-history` can judge whether what
they saw is linearizable.

Each client (load.py) has one operation under way, at any of the servers. An answer that is an error says that
nothing happened, but for -UNCERTAIN, which like a connection that breaks and a reply that doesn't come leaves the outcome
open. Registers (even keys) get values that are unique; counters (odd keys) are only incremented. Some operations are scripts
that do the same.
"""

import collections
import os
import random
import shutil
import subprocess
import tempfile
import time

import names
from load import Client, Load
from report import check, eventually
from resp import Closed, Conn, ErrorReply
from server import temp_dir

TIMEOUT_S = 8

SCRIPTS = {
    "read": "return redis.call('GET', KEYS[1])",
    "incr": "return redis.call('SET', KEYS[1], (redis.call('GET', KEYS[1]) or 0) + ARGV[1]) and tonumber(redis.call('GET', KEYS[1]))",
    "delete": "return redis.call('DEL', KEYS[1])",
    "cas": "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end redis.call('SET', KEYS[1], ARGV[2]) return 1",
    "write": "return redis.call('SET', KEYS[1], ARGV[1])",
}


class Operation:
    __slots__ = ("call", "ret", "client", "key", "kind", "args", "result", "port")


def key_name(key):
    return "rec:%d" % key


def as_int(value):
    return None if value is None else int(value)


class RecordingClient(Client):
    def __init__(self, record, index, pause_s):
        super().__init__(self._connect, pause_s)
        self.record, self.index = record, index
        self.rng = random.Random(record.seed * 1000 + index)
        self.target = None
        self.number = self.answered = 0
        self.seen = {}  # key: what was last read
        self.operations = []
        self.refused = collections.Counter()  # by the first word of the error

    def _connect(self):
        targets = self.record.targets()
        if not targets:
            raise Closed
        host, port = self.target = self.rng.choice(targets)
        return Conn(port, host=host, timeout_s=self.record.timeout_s)

    def _draw(self):
        rng, seen = self.rng, self.seen
        key = rng.randrange(self.record.keys)
        if rng.random() >= self.record.writes:
            return key, "read", ()
        if key % 2 == 1:
            return key, "incr", (1,)
        value = self.index * 10_000_000 + self.number
        dice = rng.random()
        if dice < 0.1:
            return key, "delete", ()
        if dice < 0.3 and seen.get(key) is not None:
            return key, "cas", (seen[key], value)
        return key, "write", (value,)

    @staticmethod
    def _command(key, kind, args):
        name = key_name(key)
        return {"read": ("GET", name), "incr": ("INCRBY", name) + args, "delete": ("DEL", name),
                "cas": ("CAS", name) + args, "write": ("SET", name) + args}[kind]

    @staticmethod
    def _script(key, kind, args):
        return ("EVAL_RO" if kind == "read" else "EVAL", SCRIPTS[kind], 1, key_name(key)) + args

    def step(self, conn):
        if self.rng.random() < 0.01 or self.target not in self.record.targets():
            raise Closed  # Client connects again
        self.number += 1
        op = Operation()
        op.client, op.port = self.index, self.target[1]
        op.key, op.kind, op.args = self._draw()
        op.ret = op.result = None
        command = (self._script if self.rng.random() < self.record.scripts else self._command)(op.key, op.kind, op.args)
        op.call = time.monotonic_ns()
        try:
            reply = conn.call(*command)
        except (OSError, Closed):
            if op.kind != "read":
                self.operations.append(op)
            raise
        if isinstance(reply, ErrorReply):
            word = bytes(reply).split(b" ", 1)[0].decode()
            self.refused[word] += 1
            if word == "UNCERTAIN" and op.kind != "read":
                self.operations.append(op)
            time.sleep(0.005)
            return
        op.ret = time.monotonic_ns()
        op.result = reply
        if op.kind == "read":
            self.seen[op.key] = as_int(reply)
        self.operations.append(op)
        self.answered += 1


class Recorder(Load):
    """`targets`: a function that gives the (host, port) to talk to. A client leaves a server that is not among them any more.
    `least`: stop() lets clients go on until so many operations are answered, however slow the machine is. `timeout_s`: after so
    long without a reply an operation is uncertain. What went wrong is in `refused` and uncertain(), not in Load's `errors`."""

    def __init__(self, targets, clients=12, keys=40, seed=None, writes=0.6, pause_s=0.0, scripts=0.0, least=0, timeout_s=TIMEOUT_S):
        self.targets = targets
        self.keys = keys
        self.writes = writes
        self.scripts = scripts  # their share
        self.seed = random.SystemRandom().randrange(1 << 32) if seed is None else seed
        self.least = least
        self.timeout_s = timeout_s
        super().__init__(*(RecordingClient(self, i, pause_s) for i in range(clients)))

    def stop(self):
        try:
            self.wait_answered(self.least - self.answered())
        finally:
            super().stop()

    def wait_answered(self, count):
        """Until so many more operations are answered without an error."""
        wanted = self.answered() + count
        self._wait("%d more answered operations" % count, lambda: self.answered() >= wanted)

    def wait_all_written(self):
        """Until each key has got a write that was sent from now on."""
        moment = time.monotonic_ns()
        self._wait("a write to each key", lambda: self.keys == len(
            {op.key for op in self.operations if op.kind != "read" and op.ret is not None and op.call > moment}))

    def _wait(self, what, ready):
        def checks():
            check(any(client.crash for client in self.clients) or ready(), "%s: not yet; refused: %s", what, self.refused)

        eventually(checks)
        self._raise_crash()

    # --- what was recorded ---

    @property
    def operations(self):
        return [op for client in self.clients for op in list(client.operations)]

    @property
    def refused(self):
        return dict(sum((client.refused.copy() for client in self.clients), collections.Counter()))

    @staticmethod
    def _line(op):
        def number(value):
            return "nil" if value is None else str(value)

        said = " ".join([op.kind] + [number(a) for a in op.args])
        if op.ret is None:
            return "%d ? %d %d %s -> ?" % (op.call, op.client, op.key, said)
        result = {"read": lambda r: number(as_int(r)), "incr": lambda r: str(int(r)), "delete": lambda r: str(int(r)),
                  "cas": lambda r: "ok" if int(r) == 1 else "refused", "write": lambda r: "ok"}[op.kind](op.result)
        return "%d %d %d %d %s -> %s" % (op.call, op.ret, op.client, op.key, said, result)

    def write(self, path):
        with open(path, "w") as f:
            f.write("torc-history 1\n")
            for op in sorted(self.operations, key=lambda op: op.call):
                f.write(self._line(op) + "\n")

    def answered(self):
        return sum(client.answered for client in self.clients)

    def uncertain(self):
        return sum(op.ret is None for op in self.operations)

    def check_linearizable(self, least=1, keep=True):
        check(self.answered() >= least, "only %d operations were answered, refused: %s", self.answered(), self.refused)
        path = tempfile.mktemp(prefix="history-", dir=temp_dir("torc-history"))
        self.write(path)
        program = os.path.join(names.BUILD, "torc-sim")
        done = subprocess.run([program, "--check-history", path], capture_output=True, text=True)
        if done.returncode != 0 and "is not linearizable" not in done.stdout + done.stderr:
            raise RuntimeError("the history could not be judged: %s%s" % (done.stdout, done.stderr))
        if done.returncode != 0:
            kept = os.path.join(tempfile.gettempdir(), "torc-history-failed-%d.txt" % self.seed)
            if keep:
                shutil.move(path, kept)
            check(False, "not linearizable (%s): %s%s", kept if keep else "not kept", done.stdout, done.stderr)

    def resumed_after(self, moment_ns, until_ns=None):
        """Seconds from a moment until a write called after it was answered, of each key that was written again."""
        first = {}
        for op in self.operations:
            if op.kind == "read" or op.ret is None or op.ret < moment_ns or (until_ns is not None and op.call > until_ns):
                continue
            first[op.key] = min(first.get(op.key, op.ret), op.ret)
        return {key: (ret - moment_ns) / 1e9 for key, ret in first.items()}

    def longest_silence(self, begin_ns, end_ns):
        """The longest time within these moments in which no write was answered, in seconds."""
        times = sorted(op.ret for op in self.operations
                       if op.kind != "read" and op.ret is not None and begin_ns <= op.ret <= end_ns)
        edges = [begin_ns] + times + [end_ns]
        return max(b - a for a, b in zip(edges, edges[1:])) / 1e9
