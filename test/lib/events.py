"""Collects keyspace notifications as a subscriber.

    with Events(server) as events:               # subscribes to all notifications
        events.of("SET", "k", "v")               # [(b"__keyspace@0__:k", b"set"), ...]

A marker message, published after each command, shows where that command's events end.
"""

import time

from report import WAIT_S, check
from resp import ErrorReply


class Events:
    def __init__(self, server, letters="KEA"):
        self.sentinel = b"events-%d" % id(self)  # unique, since another Events may be listening
        self.conn = server.connect()
        self.subscriber = server.connect()
        if letters is not None:
            self.conn.must("CONFIG", "SET", "notify-keyspace-events", letters)
        for command, name in (("PSUBSCRIBE", "__key*"), ("SUBSCRIBE", self.sentinel)):
            self.subscriber.send(command, name)
            self.subscriber.reply()
        self.marks = 0

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.conn.close()
        self.subscriber.close()

    def read(self):
        """Returns the events that have arrived since the last call."""
        self.marks += 1
        mark = b"%d" % self.marks
        self.conn.must("PUBLISH", self.sentinel, mark)
        found = []
        while True:
            message = self.subscriber.reply()
            check(not isinstance(message, ErrorReply), "the subscriber got %r", message)
            if message[1:] == [self.sentinel, mark]:
                return found
            check(message[0] == b"pmessage", "an unexpected message: %r", message)
            found.append((message[2], message[3]))

    def of(self, *command):
        """Runs a command, ignores its reply, and returns its events."""
        self.conn.call(*command)
        return self.read()

    def wait(self, wanted, seconds=WAIT_S):
        """Waits for `wanted` events or the timeout, and returns the events received."""
        found, deadline = [], time.monotonic() + seconds
        while len(found) < wanted and time.monotonic() < deadline:
            found += self.read()
            time.sleep(0.01)
        return found
