"""Clients (load.py) that never stop, keep a pace, and keep account of each step: checked writes, a bank and a queue.

A client numbers its steps, and records when each began and ended, and which failed. A failed step may have taken effect, once. So one
check serves a cluster whose clients have stopped and a restored backup: check_moment(). A new kind of client derives from Steady."""

import bisect
import collections
import random
import time

from report import check, check_equal
from resp import Closed, ErrorReply
from tallies import ACCOUNTS, Tally, Teller, check_balance

CATCH_UP_S = 1  # of the steps that a wait has delayed, a client makes up for so many
RETRY_S = 0.05
NOISE = random.Random(0).randbytes(1 << 22)  # values are parts of it, and so can't be compressed


class Keyspace:
    """A keyspace at any of `servers` that runs. The list may grow."""

    def __init__(self, servers, name):
        self.servers, self.name = servers, name
        self.avoided = None  # clients leave this server

    def connect(self, **options):
        server = random.choice([server for server in self.servers if server.alive() and server is not self.avoided] or self.servers)
        conn = server.connect(**options)
        conn.server = server
        conn.must("KEYSPACE", "USE", self.name)
        return conn


class Steady(Tally):
    def __init__(self, keyspace, name):
        super().__init__(keyspace, name)
        self.keyspace, self.pause_s = keyspace, 0
        self.began, self.ended = [], []  # time.monotonic() of each step
        self.failed = set()  # numbers of steps
        self.interval_s = self.due = 0
        # For each step that succeeded: the seconds since the first attempt, with errors and new connections, and time.time() at its end.
        self.waits = []
        self.waiting_since = None
        self.written_bytes = 0

    def work(self, conn, number):
        """Does a step. An error that write() or call() records makes it a failed one."""
        raise NotImplementedError

    def read(self, conn):
        """Returns what the server has of this client's work, and the number of a step that had begun by then, or -1."""
        raise NotImplementedError

    def check_found(self, found, least, most):
        """What read() has found must have each step below `least` that did not fail, and none from `most` on."""
        raise NotImplementedError

    def check_between(self, found, begin, end):
        self.check_found(found, bisect.bisect_left(self.ended, begin), bisect.bisect(self.began, end))

    def keep_pace(self, steps_per_s):
        self.interval_s = 1 / steps_per_s

    def waiting_s(self):
        since = self.waiting_since
        return time.monotonic() - since if since else 0

    def step(self, conn):
        if self.keyspace.avoided and conn.server is self.keyspace.avoided:
            raise Closed
        now = time.monotonic()
        if not self.waiting_since:
            self.due = max(self.due + self.interval_s, now - CATCH_UP_S)
        # The pause before another attempt counts as waiting, so it does not follow the pace.
        if self.ending.wait(RETRY_S if self.waiting_since else self.due - now):
            return
        number, errors = len(self.began), len(self.errors)
        self.began.append(time.monotonic())
        self.waiting_since = self.waiting_since or self.began[-1]
        self.failed.add(number)
        try:
            self.work(conn, number)
        finally:
            self.ended.append(time.monotonic())
        if len(self.errors) == errors:
            self.failed.remove(number)
            self.waits.append((self.waiting_s(), time.time()))
            self.waiting_since = None
        elif self.errors[-1][1].startswith("MOVED"):
            raise Closed  # the node has left the cluster


class Rows(Steady):
    """Overwrites `size_bytes` of strings in a cycle, BATCH keys a step. It checks each value before it overwrites it, so no later write
    hides a loss. Some values are long enough for a blob file."""

    SIZES = ([3000] * 15 + [20000]) * 4
    BATCH = len(SIZES)

    def __init__(self, keyspace, name, size_bytes):
        super().__init__(keyspace, name)
        self.cycle = max(1, size_bytes // sum(self.SIZES))  # steps

    def key(self, number, n):
        return "%s:%08x" % (self.name, (number % self.cycle * self.BATCH + n) * 2654435761 % (1 << 32))  # scattered over all files

    def value(self, number, n):
        at = (number * self.BATCH + n) * 20011 % (len(NOISE) - self.SIZES[n])
        return b"%d:%s" % (number, NOISE[at:at + self.SIZES[n]])

    def writers(self, number, values):
        """Returns the step that wrote each value of a batch, or -1 for an absent one."""
        steps = [int(value[:value.index(b":")]) if value else -1 for value in values]
        for n, (step, value) in enumerate(zip(steps, values)):
            check(value is None or (step % self.cycle == number % self.cycle and value == self.value(step, n)),
                  "%s has a value that nobody wrote: %r", self.key(number, n), value and value[:40])
        return steps

    def is_excused(self, step):
        return False

    def check_batch(self, number, steps, least, most):
        want = next((step for step in reversed(range(number % self.cycle, least, self.cycle)) if step not in self.failed), -1)
        for n, step in enumerate(steps):
            check(step < most, "%s has the write of step %d, which began later", self.key(number, n), step)
            check(step >= want or self.is_excused(step), "%s has the write of step %d, but that of step %d was acknowledged, %.1f s ago",
                  self.key(number, n), step, want, time.monotonic() - self.ended[want])

    def work(self, conn, number):
        if number >= self.cycle:
            values = self.write(conn, [("GET", self.key(number, n)) for n in range(self.BATCH)])
            if not values:
                return
            self.check_batch(number, self.writers(number, values), number, number)
        if self.write(conn, [("SET", self.key(number, n), self.value(number, n)) for n in range(self.BATCH)]):
            self.written_bytes += sum(self.SIZES)

    def read(self, conn):
        found = [self.writers(number, conn.must("MGET", *(self.key(number, n) for n in range(self.BATCH)))) for number in range(self.cycle)]
        return found, max(map(max, found))

    def check_found(self, found, least, most):
        for number, steps in enumerate(found):
            self.check_batch(number, steps, least, most)


class CachedRows(Rows):
    """The same in a keyspace that evicts: a key may be absent, but never has an outdated value."""

    def is_excused(self, step):
        return step < 0


class Bank(Steady):
    """A Teller, which checks the total after each transfer. Its keyspace needs a home, or the option ATOMIC."""

    def work(self, conn, number):
        Teller.step(self, conn)

    def read(self, conn):
        check_balance(conn.must("MGET", *ACCOUNTS))
        transfers = int(conn.must("GET", self.name) or 0)
        return transfers, transfers - 1

    def check_found(self, found, least, most):
        least -= sum(number < least for number in list(self.failed))
        check(least <= found <= most, "%s: %d transfers took effect, not %d to %d", self.name, found, least, most)


class Producer(Steady):
    """Pushes the numbers of its steps as jobs. A Worker moves them to the list `done`, so no lost reply can excuse a lost job."""

    def work(self, conn, number):
        self.write(conn, [("RPUSH", "jobs", number)])

    def read(self, conn):
        jobs = collections.Counter(int(job) for key in ("jobs", "done") for job in conn.must("LRANGE", key, 0, -1))
        return jobs, max(jobs, default=-1)

    def check_found(self, found, least, most):
        check_equal([job for job in range(least) if job not in found and job not in self.failed], [], "jobs that are lost")
        check_equal([job for job, times in found.items() if times > 1 or job >= most], [], "jobs that are there twice, or too early")


class Worker(Steady):
    def __init__(self, keyspace, name):
        super().__init__(keyspace, name)
        self.taken = {}  # job: step

    def keep_pace(self, steps_per_s):
        """It blocks, and so has the pace of the Producer."""

    def work(self, conn, number):
        job = self.call(conn, "BLMOVE", "jobs", "done", "LEFT", "RIGHT", 0.2)
        if job is not None and not isinstance(job, ErrorReply):
            check(self.taken.setdefault(job, number) == number, "job %s was delivered twice", job.decode())

    def read(self, conn):
        done = set(conn.must("LRANGE", "done", 0, -1))
        return done, max((self.taken.get(job, -1) for job in done), default=-1)

    def check_found(self, found, least, most):
        taken = self.taken.copy()  # in one step: the worker's thread adds to it
        check_equal([job for job, step in taken.items() if step < least and job not in found], [], "jobs that are no longer done")


def check_moment(clients, server, begin, end):
    """The server must show the clients' work as of one moment between `begin` and `end`, which are time.monotonic() values. That moment
    lies after the beginning of each step that it shows, so it must show all steps of all clients that had succeeded by then."""
    found = []
    for client in clients:
        with Keyspace([server], client.keyspace.name).connect() as conn:
            work, newest = client.read(conn)
        check(newest < bisect.bisect(client.began, end), "%s: step %d is there, which had not begun", client.name, newest)
        begin = max(begin, client.began[newest]) if newest >= 0 else begin
        found.append(work)
    for client, work in zip(clients, found):
        client.check_between(work, begin, end)
