"""A cluster whose clients (steady_load.py) never stop. Each wait for it also fails as soon as a client has found a wrong answer, or stalls."""

import binascii
import collections
import contextlib
import os
import re
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pages
import program
from cluster import Cluster, fields
from report import WAIT_S, Failure, check, check_equal
from steady_load import Rows

REPLICAS = 3
STALL_S = 30  # a client whose requests fail or hang for so long has stalled
LEVEL_S = 3  # replicas are level if a write reaches all of them in this time
# A key in each of 256 partitions, which are ranges of 64 slots.
MARKS = list({binascii.crc_hqx(key, 0) % 16384 // 64: key for key in (b"mark:%d" % n for n in range(10000))}.values())
LOOK_S = 0.2  # between looks at the cluster, which take processor time from it
ERRORS_SHOWN = 4  # kinds, for each step
PACE = 1 / 3  # of what the cluster can take
PACE_KEPT, PACE_S = 0.8, 10  # writers keep their pace if they do this part of their steps, over so many seconds


def clock(seconds):
    """As in the nodes' logs."""
    return time.strftime("%H:%M:%S", time.gmtime(seconds))


class SteadyCluster(Cluster):
    """`step_s`: the longest that any wait may take. Waits also fail once `limit` has killed a node."""

    def __init__(self, nodes, extra, step_s=WAIT_S, **options):
        self.step_s = step_s
        self.clients = []
        self.marks = 0
        self.making = threading.Lock()
        super().__init__(nodes, extra=extra, **options)

    def make(self, extra=()):
        with self.making:  # steps that overlap may both add a node
            return super().make(extra)

    def until(self, what, ready, seconds=None):
        def look():
            return self._trouble() or ready() or time.sleep(LOOK_S)

        super().until(what, look, seconds or self.step_s)
        if trouble := self._trouble():
            raise Failure("%s\nwhile waiting for: %s\n%s" % (trouble, what, self.describe()))

    def _trouble(self):
        if self.limit and self.limit.killed:
            return "n%d was killed at its memory limit" % (self.limit.killed[0].index + 1)
        for client in self.clients:
            if client.crash:
                return "client %s: %s: %s" % (client.name, type(client.crash).__name__, client.crash)
            if client.waiting_s() > STALL_S:
                return "client %s has completed nothing for %d s; its last errors: %s" % (client.name, STALL_S, client.errors[-2:])
        return None

    def describe(self):
        """Returns the head of each node's `torc status`. All of it, the moves and INFO are stored beside the node's log."""
        parts = []
        for node in (self.nodes[i] for i in self.alive()):
            said = [program.Client(node)("--timeout", "5s", *words) for words in (["status"], ["cluster", "moves"], ["INFO", "everything"])]
            texts = [result.out.decode() + result.err for result in said]
            with open(os.path.splitext(node.log_path)[0] + ".status", "w") as file:
                file.write("\n".join(texts))
            parts.append("--- n%d\n%s" % (node.index + 1, texts[0].partition("\n\n")[0]))
        return "\n".join(parts)

    # --- the clients ---

    def fill(self):
        """Each writer of rows does its first cycle, before the clients start."""
        def cycle(client):
            with client.connect() as conn:
                while len(client.waits) < client.cycle:
                    client.step(conn)
                    check(client.waiting_s() < STALL_S, "%s can't write: %s", client.name, client.errors[-2:])

        with ThreadPoolExecutor(len(self.clients)) as pool:
            list(pool.map(cycle, [client for client in self.clients if isinstance(client, Rows)]))

    def find_pace(self, seconds, pace=PACE):
        """Measures the clients while they all go as fast as they can, and slows each to `pace` of its rate."""
        begin, before = time.monotonic(), [len(client.waits) for client in self.clients]
        self.until("the end of the measurement", lambda: time.monotonic() > begin + seconds)
        self.wait_served()
        for client, steps in zip(self.clients, before):
            client.keep_pace(pace * (len(client.waits) - steps) / (time.monotonic() - begin))

    def wait_served(self):
        before = {client: len(client.waits) for client in self.clients if client.thread.is_alive()}
        self.until("a success of each client", lambda: all(len(client.waits) > steps for client, steps in before.items()))

    def wait_pace(self):
        """Waits until the writers of rows keep their pace."""
        writers = [client for client in self.clients if isinstance(client, Rows)]
        begin, due = time.time(), sum(PACE_S / client.interval_s for client in writers)

        def keep_pace():
            since = time.time() - PACE_S
            return since > begin and sum(ended > since for client in writers for _, ended in client.waits) >= PACE_KEPT * due

        self.until("the writers keep their pace", keep_pace)

    @contextlib.contextmanager
    def avoided(self, i):
        """The clients use only the other nodes."""
        for client in self.clients:
            client.keyspace.avoided = self.nodes[i]
        try:
            self.wait_served()
            yield
        finally:
            for client in self.clients:
                client.keyspace.avoided = None

    def written_bytes(self, *keyspaces):
        return sum(client.written_bytes for client in self.clients if not keyspaces or client.keyspace.name in keyspaces)

    @contextlib.contextmanager
    def step(self, name):
        """Prints how long the block took, and what the clients saw of it. Each must complete a request after it."""
        begin, written = time.monotonic(), self.written_bytes()
        before = [len(client.waits) for client in self.clients]
        try:
            yield
            self.wait_served()
        except Exception as error:
            if self.limit and self.limit.killed:
                error.add_note(self._trouble())
            error.add_note("in the step `%s`, after %.0f s" % (name, time.monotonic() - begin))
            raise
        finally:
            took_s = time.monotonic() - begin
            (wait_s, ended), who = max((max([(client.waiting_s(), time.time()), *client.waits[steps:]]), client.name)
                                       for client, steps in zip(self.clients, before))
            print("     %s %-26s %6.1f s, %5.1f MB/s written, longest wait %5.2f s (%s, until %s)" % (
                clock(time.time()), name, took_s, (self.written_bytes() - written) / took_s / 1e6, wait_s, who, clock(ended)))
            errors = [re.sub(r"\d+", "N", text) for client in self.clients for at, text in list(client.errors) if at > begin]
            for text, count in collections.Counter(errors).most_common(ERRORS_SHOWN):
                print("%16d x %.120s" % (count, text))
            sys.stdout.flush()

    # --- the replicas ---

    def wait_well(self):
        """All nodes that run say `ok`, nothing moves, and the replicas are level."""
        def well():
            return self.formed() and all(self.status(i)[b"health"] == b"ok" and self.nothing_moves(i) for i in self.alive())

        self.until("health ok at all nodes, and no moves", well)
        self.until("level replicas", lambda: self.is_level() and well())

    def is_level(self):
        """Writes marks to all partitions. A replica that has them has applied all earlier writes of a strong keyspace; in a quorum
        keyspace, health says whether one lacks some."""
        self.marks += 1
        mark = b"%d" % self.marks

        def replies(i, keyspace, commands):
            with self.conn(i) as conn:
                conn.must("KEYSPACE", "USE", keyspace)
                return conn.pipeline(commands)

        def copies(keyspace):
            held = [replies(i, keyspace, [("AT", "LOCAL", "GET", key) for key in MARKS]) for i in self.alive()]
            return min(values.count(mark) for values in zip(*held))

        for keyspace in sorted({client.keyspace.name for client in self.clients}):
            replies(self.alive()[0], keyspace, [("SET", key, mark) for key in MARKS])
            deadline = time.monotonic() + LEVEL_S
            while copies(keyspace) < REPLICAS:
                if time.monotonic() > deadline:
                    return False
                time.sleep(LOOK_S)
        return True

    def check_replicas_equal(self):
        i = self.alive()[0]
        self.replies(i, [("CLUSTER", "SET", "scrub-rate-bytes", 0), ("CLUSTER", "SCRUB", "ALL")])
        self.until("the scrub", lambda: fields(self.call(i, "CLUSTER", "SCRUB"))[b"asked_for"] == 0)
        scrub = fields(self.call(i, "CLUSTER", "SCRUB"))
        check_equal((scrub[b"compared"], scrub[b"differing"]), (scrub[b"partitions"], []), "partitions that were compared, and that differ")
        self.check_none_differed()

    def check_none_differed(self):
        """A scrub repairs what differs, so the logs must show that no earlier one had to."""
        check_equal([line for node in self.nodes for line in re.findall(r".* scrub_(?:differs|unjudged) .*", node.log_text())], [],
                    "differences that a scrub has logged")


class UntunedCluster(SteadyCluster):
    """It has the default election timeout, and reports the elections that were won in each step. Handovers count too."""

    def __init__(self, nodes, extra, step_s, **options):
        self.elections = {}  # by process, since a restart resets the counter
        super().__init__(nodes, extra + pages.FLAGS, step_s, failover=True, **options)

    def count_elections(self):
        for node in (self.nodes[i] for i in self.alive()):
            process = node.process
            with contextlib.suppress(OSError):  # an overlapping step may be restarting it
                if found := re.search(r"^torc_elections_total (\d+)", pages.fetch(node, "/metrics")[1], re.M):
                    self.elections[process] = int(found[1])
        check(self.elections, "no node has the metric of elections")
        return sum(self.elections.values())

    def kill(self, i):
        self.count_elections()
        super().kill(i)

    def stop(self, i):
        self.count_elections()
        super().stop(i)

    @contextlib.contextmanager
    def step(self, name):
        before = self.count_elections()
        with super().step(name):
            yield
        total = self.count_elections()
        print("%16d elections, %d since the start" % (total - before, total), flush=True)
