"""Runs a parsed script against two servers in step, and gathers where their replies differ."""

import contextlib
import math
import re
import socket
import time

import normalise
from report import Failure, check, short, wait_for
from resp import Closed, Conn, encode, parse

CLOSED = b"<closed>"
NO_REPLY = b"<neither a reply nor a close>"
BATCH_MAX = 20
MISMATCHES_MAX = 25


def hang_up(conn):
    """Returns once the server has closed its end, too: CLIENT LIST and PUBLISH count a connection until then."""
    with conn, contextlib.suppress(OSError):
        conn.sock.shutdown(socket.SHUT_WR)
        conn.read_to_close()


def cursor_at(args):
    return 1 if args[0].upper() == b"SCAN" else 2


class Side:
    """One of the two servers as a script sees it: its connections and its captured variables."""

    def __init__(self, port, protocol):
        self.port = port
        self.protocol = protocol
        self.connections = {}
        self.captured = {}
        self.sent = {}  # by connection: the last bytes sent as they are, to name a read by

    def connection(self, number):
        if number not in self.connections:
            conn = Conn(self.port)
            if self.protocol == 3:
                conn.must("HELLO", "3")
            self.connections[number] = conn
        return self.connections[number]

    def drop(self, number):
        conn = self.connections.pop(number, None)
        if conn:
            hang_up(conn)

    def close(self):
        for number in list(self.connections):
            self.drop(number)

    def substitute(self, args):
        return [self.captured.get(arg[1:], arg) if arg[:1] == b"$" else arg for arg in args]

    def send(self, number, data):
        try:
            self.connection(number).send_raw(data)
        except ConnectionError:
            pass  # the read that follows tells what happened

    def read(self, number):
        try:
            return self.connection(number).raw_reply()
        except Closed as closed:
            self.drop(number)
            return closed.rest + CLOSED
        except ConnectionError:
            self.drop(number)
            return CLOSED
        except TimeoutError:
            self.drop(number)
            return NO_REPLY

    def request(self, args, way):
        """`way` is None, "MULTI" or "script"."""
        if way == "MULTI":
            return encode("MULTI") + encode(*args) + encode("EXEC")
        if way == "script":
            return encode("EVAL", "redis.setresp(%d) return redis.pcall(unpack(ARGV))" % self.protocol, "0", *args)
        return encode(*args)

    def send_command(self, number, args, way):
        self.send(number, self.request(args, way))

    def read_reply(self, number, way):
        if way != "MULTI":
            return self.read(number)
        _, queued, executed = (self.read(number) for _ in range(3))
        return executed.removeprefix(b"*1\r\n") if queued == b"+QUEUED\r\n" else queued

    def read_to_close(self, number):
        try:
            rest = self.connection(number).read_to_close()
        except TimeoutError:
            rest = NO_REPLY
        self.drop(number)
        return rest

    def finish_scan(self, number, args, raw, way):
        """Follows a SCAN begun at cursor 0 to its end; the answer is one reply with all the keys."""
        keys = []
        while True:
            if raw[:1] != b"*":
                return raw
            reply, _ = parse(raw, 0)
            keys += reply[1]
            if reply[0] == b"0":
                return b"*2\r\n$1\r\n0\r\n" + encode(*keys)
            at = cursor_at(args)
            self.send_command(number, args[:at] + [reply[0]] + args[at + 1:], way)
            raw = self.read_reply(number, way)


class Mismatch:
    def __init__(self, where, command, redis, torc):
        self.where = where
        self.command = command
        self.redis = redis
        self.torc = torc

    def __str__(self):
        return "%s: %s\n    redis %s\n    torc  %s" % (
            self.where, short(self.command, 200)[2:-1], short(self.redis, 400), short(self.torc, 400))


class Differ:
    def __init__(self, redis_port, torc_port, table, way=None):
        self.way = way  # of all commands of a script: see Side.request()
        self.ports = (redis_port, torc_port)
        self.table = table
        self.replies = 0

    def run(self, script, protocol, generator=None):
        """Returns the list of mismatches that no deviation allows."""
        self.mismatches = []
        self.where = script.name
        self.longest_s = [0, 0]
        self.sides = [Side(port, protocol) for port in self.ports]
        try:
            self.clean()
            for step in script.steps:
                if len(self.mismatches) >= MISMATCHES_MAX:
                    break
                self.where = "%s:%d (RESP%d)" % (script.name, step.line, protocol)
                self.step(step, generator)
            self.clean()
        finally:
            for side in self.sides:
                side.close()
        return self.mismatches

    def check(self, script, protocol, generator):
        """Runs the script, and fails for any mismatch."""
        before = self.replies
        mismatches = self.run(script, protocol, generator)
        check(not mismatches, "%d differences in %d replies:\n%s", len(mismatches), self.replies - before, "\n".join(map(str, mismatches)))
        check(self.replies > before, "the script compared nothing")
        print("     %d replies" % (self.replies - before))

    def clean(self):
        for side in self.sides:
            conn = Conn(side.port)
            conn.must("FLUSHALL")
            hang_up(conn)

    def step(self, step, generator):
        if step.kind == "sleep":
            time.sleep(step.number / 1000)
        elif step.kind == "close":
            for side in self.sides:
                side.drop(step.connection)
        elif step.kind == "send":
            for side in self.sides:
                side.sent[step.connection] = step.data
                side.send(step.connection, step.data)
        elif step.kind == "read":
            self.read(step)
        elif step.kind == "random":
            generator.run(self, step)
        elif not self.table.withholds(step.args):
            self.command(step)

    def read(self, step):
        name = [step.text.encode(), b"after", self.sides[0].sent.get(step.connection, b"")[:100]]
        if step.number < 0:
            self.compare(name, [side.read_to_close(step.connection) for side in self.sides], None, None)
        for _ in range(step.number):
            self.compare(name, [side.read(step.connection) for side in self.sides], None, None)

    def note_exchange(self, begin):
        """Both servers have run a command between `begin` and now."""
        self.longest_s = sorted(self.longest_s + [time.monotonic() - begin])[1:]

    def skew(self, args):
        """How far two correct answers to TTL or PTTL can be apart, in the command's unit. The servers have set the time at different
        moments of one exchange, and have read it at different moments of another."""
        return math.ceil(sum(self.longest_s) * (1000 if args[0][:1] in b"Pp" else 1))

    def command(self, step):
        if step.until:
            for side in self.sides:
                conn = side.connection(step.connection)
                wait_for("%s: %s" % (self.where, step.text), lambda: conn.raw(*step.args) == step.until)
        begin = time.monotonic()
        way = step.way or self.way
        for side in self.sides:
            side.send_command(step.connection, side.substitute(step.args), way)
        if step.no_reply:
            return
        replies = [side.read_reply(step.connection, way) for side in self.sides]
        self.note_exchange(begin)
        name = step.compare or normalise.for_command(step.args)
        if name == "scan" and step.args[cursor_at(step.args):][:1] == [b"0"]:
            replies = [side.finish_scan(step.connection, step.args, raw, way) for side, raw in zip(self.sides, replies)]
        if step.capture:
            for side, raw in zip(self.sides, replies):
                value = parse(raw, 0)[0] if not raw.endswith(CLOSED) else b""
                side.captured[step.capture.encode()] = value if isinstance(value, bytes) else str(value).encode()
        self.compare(step.args, replies, name, step.compare_arg)

    def compare(self, args, replies, name, argument):
        """Whether the two replies agree, or differ as the table allows."""
        self.replies += 1
        if replies[0] == NO_REPLY:
            raise Failure("%s: the script waits where Redis says nothing: %s" % (self.where, args))
        if name == "near":
            argument = max(argument, self.skew(args))
        if normalise.equal(replies[0], replies[1], name, argument):
            return True
        if self.table.allow(args, *replies):
            return True
        self.mismatches.append(Mismatch(self.where, b" ".join(args), *replies))
        return False

    def batch(self, connection, commands, way=None):
        """Pipelines commands [(args, normaliser, its argument)]; stops at the first mismatch."""
        commands = [command for command in commands if not self.table.withholds(command[0])]
        data = b"".join(self.sides[0].request(args, way) for args, _, _ in commands)
        begin = time.monotonic()
        for side in self.sides:
            side.send(connection, data)
        exchanged = [[side.read_reply(connection, way) for side in self.sides] for _ in commands]
        self.note_exchange(begin)
        for (args, name, argument), replies in zip(commands, exchanged):
            if not self.compare(args, replies, name or normalise.for_command(args), argument):
                return False
        return True


def run_expected(script, protocol, port):
    """Runs a script with `=` lines against one server; returns (replies compared, mismatches)."""
    side = Side(port, protocol)
    mismatches = []
    compared = 0
    try:
        with Conn(port) as conn:
            conn.must("FLUSHALL")
        for step in script.steps:
            if step.kind == "sleep":
                time.sleep(step.number / 1000)
                continue
            if step.kind != "command":
                raise Failure("%s:%d: not possible without Redis: %s" % (script.name, step.line, step.text))
            side.send(step.connection, encode(*step.args))
            raw = side.read(step.connection)
            compared += 1
            want = step.expected if step.expected is not None else step.expected_regex
            if not _as_expected(step, raw):
                where = "%s:%d (RESP%d)" % (script.name, step.line, protocol)
                mismatches.append("%s: %s\n    want %s\n    got  %s" % (where, step.text, short(want), short(raw)))
    finally:
        side.close()
    return compared, mismatches


def _as_expected(step, raw):
    if step.expected is not None:
        return raw == step.expected
    if step.expected_regex is not None:
        return re.fullmatch(step.expected_regex, raw, re.S) is not None
    return raw[:1] != b"-"  # no expectation written: only that it works
