"""Background clients (load.py) that count what was acknowledged. Once they have stopped, verify() checks that each acknowledged write
took effect exactly once, and each failed one at most once."""

import collections
import random
import time

from load import Client
from report import check, check_equal
from resp import ErrorReply

ACCOUNTS = ["account%d" % n for n in range(8)]
QUEUES = ["queue-a", "queue-b"]


def check_balance(values):
    check_equal(sum(int(value or 0) for value in values), 0, "the sum of the accounts")


class Tally(Client):
    def __init__(self, node, name):
        super().__init__(lambda: node.connect(timeout_s=90), pause_s=0.02)
        self.name, self.random = name, random.Random(name)
        self.sent = self.acknowledged = 0

    def write(self, conn, commands):
        """Sends a pipeline. Returns its replies, or None after an error."""
        self.sent += 1
        replies = conn.pipeline(commands)
        errors = [(time.monotonic(), reply.decode()) for reply in replies if isinstance(reply, ErrorReply)]
        self.errors += errors
        self.acknowledged += not errors
        return None if errors else replies

    def check_count(self, count):
        check(self.acknowledged <= count <= self.sent, "%s: %d writes took effect, of %d acknowledged and %d sent",
              self.name, count, self.acknowledged, self.sent)


class Teller(Tally):
    """Transfers money by EXEC, and counts the transfers in the key `name`. It needs an atomic MGET."""

    def step(self, conn):
        source, target = self.random.sample(ACCOUNTS, 2)
        amount = self.random.randrange(1, 100)
        self.write(conn, [("MULTI",), ("DECRBY", source, amount), ("INCRBY", target, amount), ("INCR", self.name), ("EXEC",)])
        values = self.call(conn, "MGET", *ACCOUNTS)
        if not isinstance(values, ErrorReply):
            check_balance(values)

    def verify(self, conn):
        check_balance(conn.must("MGET", *ACCOUNTS))
        self.check_count(int(conn.must("GET", self.name)))


class Piper(Tally):
    """Pipelines a write and a read for each of several counters, and for a list that grows into a tree."""

    COUNTERS = 5

    def step(self, conn):
        commands = [(verb, "%s:%d" % (self.name, n)) for n in range(self.COUNTERS) for verb in ("INCR", "GET")]
        replies = self.write(conn, commands + [("RPUSH", self.name, "%0300d" % self.sent), ("LLEN", self.name)])
        for count in replies or []:
            self.check_count(int(count or 0))

    def verify(self, conn):
        for n in range(self.COUNTERS):
            self.check_count(int(conn.must("GET", "%s:%d" % (self.name, n))))
        elements = conn.must("LRANGE", self.name, 0, -1)
        check_equal(len(set(elements)), len(elements), "distinct elements")
        self.check_count(len(elements))


class Worker(Client):
    """Blocks on all QUEUES."""

    def __init__(self, node):
        super().__init__(lambda: node.connect(timeout_s=90), pause_s=0)
        self.jobs = []

    def step(self, conn):
        reply = self.call(conn, "BLPOP", *QUEUES, 1)
        if isinstance(reply, list):
            self.jobs.append(int(reply[1]))


class Producer(Tally):
    """Pushes jobs for its workers. A pop that ends with an error may lose one."""

    def __init__(self, node, workers):
        super().__init__(node, "producer")
        self.workers, self.jobs = workers, set()

    def step(self, conn):
        job = self.sent
        if self.write(conn, [("RPUSH", self.random.choice(QUEUES), job)]):
            self.jobs.add(job)

    def verify(self, conn):
        found = collections.Counter(job for worker in self.workers for job in worker.jobs)
        found.update(int(job) for queue in QUEUES for job in conn.must("LRANGE", queue, 0, -1))
        check_equal([job for job, times in found.items() if times > 1], [], "jobs that were delivered twice")
        lost = self.jobs - set(found)
        check(len(lost) <= sum(len(worker.errors) for worker in self.workers), "jobs were lost: %s", sorted(lost)[:10])
