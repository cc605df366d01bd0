"""Clients that work in the background while a test does something to their servers.

    with Load(Writer(node.connect, "a"), Writer(other.connect, "b")) as load:
        cluster.restart(2)
        load.wait_steps(100)
    cluster.check_no_errors(load.errors, "while a node restarted")
    load.check_kept(node.connect)

Client has the thread, the connection and the record of errors and latencies. A test that needs other commands than Writer's derives
from Client, and writes step().
"""

import threading
import time

from report import WAIT_S, check, wait_for
from resp import Closed, ErrorReply

RECONNECT_S = 0.05


class Client:
    """A background client. `connect()` returns a connection that is ready for step(). If it raises OSError, Closed or AssertionError
    (Conn.must), the server is down or not ready, and the client retries without recording an error. A connection that breaks in step()
    is recorded as an error. Any other exception ends the client, and fails the test.

    The client sleeps `pause_s` between steps, to leave CPU time to the servers."""

    def __init__(self, connect, pause_s=0.002):
        self.connect, self.pause_s = connect, pause_s
        self.steps = 0  # completed steps
        self.errors = []  # (start time, text)
        self.times = []  # (start time, seconds) of each call() that was answered
        self.ending = threading.Event()
        self.crash = None
        self.thread = threading.Thread(target=self._run, daemon=True)

    def step(self, conn):
        raise NotImplementedError

    def call(self, conn, *command):
        """Like Conn.call(), but records the latency and any error reply."""
        begin = time.monotonic()
        reply = conn.call(*command)
        self.times.append((begin, time.monotonic() - begin))
        if isinstance(reply, ErrorReply):
            self.errors.append((begin, reply.decode("utf-8", "replace")))
        return reply

    def _run(self):
        try:
            while not self.ending.is_set():
                try:
                    conn = self.connect()
                except (OSError, Closed, AssertionError):
                    self.ending.wait(RECONNECT_S)
                    continue
                try:
                    self._work(conn)
                finally:
                    conn.close()
        except Exception as error:  # Load raises it in the test's thread
            self.crash = error

    def _work(self, conn):
        while not self.ending.is_set():
            begin = time.monotonic()
            try:
                self.step(conn)
            except (OSError, Closed) as error:
                self.errors.append((begin, repr(error)))
                return
            self.steps += 1
            if self.pause_s:
                self.ending.wait(self.pause_s)


class Writer(Client):
    """Writes rising numbers to `keys` keys that begin with `name`, one write after the other. After any fault a key must have the
    last number that was acknowledged, the last that was sent, or one between."""

    def __init__(self, connect, name="w", keys=100, **options):
        super().__init__(connect, **options)
        self.name, self.keys = name, keys
        self.number = 0
        self.sent, self.acknowledged = {}, {}  # key: number

    def step(self, conn):
        key = "%s:%d" % (self.name, self.number % self.keys)
        self.number += 1
        self.sent[key] = self.number
        if self.call(conn, "SET", key, self.number) == b"OK":
            self.acknowledged[key] = self.number


class Load:
    """The clients work while the `with` block runs, or from start() to stop()."""

    def __init__(self, *clients):
        self.clients = clients

    def __enter__(self):
        return self.start()

    def __exit__(self, kind, error, trace):
        if kind is None:
            self.stop()
        else:
            self._end()

    def start(self):
        for client in self.clients:
            client.thread.start()
        return self

    def stop(self):
        self._end()
        self._raise_crash()
        check(not any(client.thread.is_alive() for client in self.clients), "a client hangs")
        check(any(client.steps for client in self.clients), "no client has done anything")

    def _end(self):
        for client in self.clients:
            client.ending.set()
        for client in self.clients:
            client.thread.join(WAIT_S)

    def _raise_crash(self):
        for client in self.clients:
            if client.crash:
                raise client.crash

    @property
    def errors(self):
        """Returns (start time, text) for the errors of all clients, the earliest first."""
        return sorted(error for client in self.clients for error in list(client.errors))

    @property
    def steps(self):
        return sum(client.steps for client in self.clients)

    def wait_steps(self, count, each=True):
        """Waits until each client has completed `count` more steps. each=False counts their total, for when some have no server."""
        before = [client.steps for client in self.clients]

        def done():
            self._raise_crash()
            more = [client.steps - steps for client, steps in zip(self.clients, before)]
            return (min(more) if each else sum(more)) >= count

        wait_for("%d more steps of the clients" % count, done)

    def longest_s(self, begin=0.0, end=float("inf")):
        """Returns the longest latency of the calls in progress between `begin` and `end`, which are time.monotonic() values."""
        return max((took for client in self.clients for at, took in list(client.times) if at < end and at + took > begin), default=0)

    def look(self, connect, most=None):
        """Reads the Writers' keys, or only the `most` latest. Returns the number of failed reads, and (key, found, wanted) for each key
        whose value is older than the acknowledged one or was never sent."""
        known = sorted(((number, key, client) for client in self.clients if isinstance(client, Writer)
                        for key, number in dict(client.acknowledged).items()), key=lambda row: row[:2], reverse=True)[:most]
        check(known, "no write was acknowledged")
        with connect() as conn:
            values = conn.pipeline([("GET", key) for _, key, _ in known])
        wrong = [(key, value, number) for (number, key, client), value in zip(known, values)
                 if not isinstance(value, ErrorReply) and not number <= int(value or 0) <= client.sent[key]]
        return sum(isinstance(value, ErrorReply) for value in values), wrong

    def check_kept(self, connect):
        """Checks that no acknowledged write is lost. A server that has just started may refuse reads for a while, but must never return
        a wrong value."""
        def answered():
            refused, wrong = self.look(connect)
            check(not wrong, "%d keys lack what was acknowledged: %s (key, found, wanted)", len(wrong), wrong[:3])
            return not refused

        wait_for("an answer for each key", answered, pause_s=0.05)
