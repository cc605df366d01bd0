"""The workload for backup tests. Clients transfer money between accounts on any node, and write numbered keys. A restored server must
show both as of a single point in time."""

import bisect
import json
import os
import random
import time

import load
from program import Client
from report import check, check_equal, wait_for
from resp import ErrorReply

ACCOUNTS = 30
EACH = 1000
HARMLESS = ("UNCERTAIN", "CLUSTERDOWN", "TRYAGAIN", "LOADING", "because of previous errors")  # last: step() checked those errors


class Mover(load.Client):
    """Transfers money between accounts, and writes numbered keys in sequence. A backup with one of these keys must have all earlier
    ones."""

    def __init__(self, cluster, number, keyspace, pause_s):
        super().__init__(self.connect_to_any, pause_s)
        self.cluster, self.number, self.keyspace = cluster, number, keyspace
        self.random = random.Random(number)
        self.counted_at = []  # time.time() of each acknowledgement
        self.moves = 0
        self.wrong = []

    @property
    def count(self):
        return len(self.counted_at)

    def connect_to_any(self):
        conn = self.cluster.conn(self.random.choice(self.cluster.alive()))
        conn.must("KEYSPACE", "USE", self.keyspace)
        return conn

    def harmless(self, reply):
        if not isinstance(reply, ErrorReply):
            return False
        if not any(word in str(reply) for word in HARMLESS):
            self.wrong.append(str(reply))
        return True

    def step(self, conn):
        if not self.harmless(self.call(conn, "SET", "count:%d:%d" % (self.number, self.count + 1), "x")):
            self.counted_at.append(time.time())
        if self.keyspace != "0":
            return
        one, other = self.random.sample(range(ACCOUNTS), 2)
        amount = self.random.randrange(1, 10)
        for command in ("MULTI",), ("DECRBY", "acc%d" % one, amount), ("INCRBY", "acc%d" % other, amount):
            self.harmless(conn.call(*command))
        if not self.harmless(conn.call("EXEC")):
            self.moves += 1


class Loaded(load.Load):
    """Creates the accounts, and runs Movers during the `with` block."""

    def __init__(self, cluster, clients=4, keyspace="0", pause_s=0):
        accounts = [part for i in range(ACCOUNTS) for part in ("acc%d" % i, EACH)]
        check_equal(cluster.replies(0, [("MSET", *accounts)]), [b"OK"], "MSET")
        super().__init__(*(Mover(cluster, number, keyspace, pause_s) for number in range(clients)))

    def counts(self):
        return [client.count for client in self.clients]

    def counts_at(self, moment):
        """Returns what counts() was at `moment`, a time.time() value."""
        return [bisect.bisect(client.counted_at, moment) for client in self.clients]

    def wait_busy(self):
        goals = [count + 20 for count in self.counts()]

        def reached():
            self._raise_crash()
            return all(count >= goal for count, goal in zip(self.counts(), goals))

        wait_for("progress of all clients", reached)

    def stop(self):
        super().stop()
        wrong = [text for client in self.clients for text in client.wrong]
        check(not wrong, "%d answers are wrong: %s", len(wrong), wrong[:3])
        check(self.clients[0].keyspace != "0" or any(client.moves for client in self.clients), "no money was moved")


def tool(cluster, *args, i=None):
    return Client(cluster.nodes[cluster.alive()[0] if i is None else i])("--json", "backup", *args)


def create(cluster, store, i=None):
    result = tool(cluster, "create", store, i=i)
    check_equal(result.code, 0, "torc backup create (%s)" % result.err.strip())
    return json.loads(result.out)


def restore(server, store, *args):
    result = Client(server)("backup", "restore", store, *args)
    check_equal(result.code, 0, "torc backup restore (%s)" % result.err.strip())


def check_moment(server, before, after, keyspace="0"):
    """Checks that the server shows one point in time. `before` and `after` are the clients' counts at the backup's start and end."""
    with server.connect(timeout_s=30) as conn:
        values = conn.must("MGET", *("acc%d" % i for i in range(ACCOUNTS)))
        check_equal(sum(int(value) for value in values), ACCOUNTS * EACH, "the sum of all accounts")
        conn.must("KEYSPACE", "USE", keyspace)
        for number, (least, most) in enumerate(zip(before, after)):
            there = conn.must("MGET", *("count:%d:%d" % (number, n + 1) for n in range(most + 2)))
            found = there.index(None)
            check(found >= least, "client %d: %d writes were acknowledged before, %d are there", number, least, found)
            check(found <= most + 1, "client %d: %d are there, %d had been made when it was over", number, found, most)
            check(all(value is None for value in there[found:]), "client %d: a later write without an earlier one", number)


def count_files(store, folder):
    return sum(len(files) for _, _, files in os.walk(os.path.join(store, folder)))


def filling(rows, size=700):
    """Yields commands that write `rows` incompressible values."""
    rng = random.Random(rows)
    for first in range(0, rows, 500):
        yield "MSET", *(part for i in range(first, min(rows, first + 500)) for part in (b"fill:%d" % i, rng.randbytes(size)))


def fill(server, rows, size=700):
    with server.connect(timeout_s=60) as conn:
        for command in filling(rows, size):
            conn.must(*command)


def fill_cluster(cluster, rows):
    """Like fill(), but tolerates elections."""
    for command in filling(rows):
        cluster.replies(0, [command])
