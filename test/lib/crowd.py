"""Many connections on one thread, which send requests and read the replies at the same time. Replies are checked for their form and
dropped as they come, so gigabytes of them take little time and memory."""

import collections
import selectors
import socket
import struct

from recipes import KINDS
from report import WAIT_S, Failure, check

READ_BYTES = 1 << 20

# `kind`: as in recipes.py, or "error". `error`: the text of the first error in the reply, also within an array, or None.
Reply = collections.namedtuple("Reply", "kind error")


class Scanner:
    """Splits a stream of RESP2 into replies."""

    def __init__(self):
        self.replies = []
        self.rest = b""  # the beginning of a line
        self.skip = 0  # bytes of a string that are still to come
        self.open = 0  # items of this reply that are still to come
        self.kind = self.error = None

    def feed(self, data, end):
        if self.rest:
            data, self.rest = self.rest + data[:end], b""
            end = len(data)
        at = 0
        while at + self.skip <= end:
            at, self.skip = at + self.skip, 0
            if self.kind and not self.open:
                self.replies.append(Reply(self.kind, self.error))
                self.kind = self.error = None
            line_end = data.find(b"\r\n", at, end)
            if line_end < 0:
                self.rest = bytes(data[at:end])
                return
            self._line(bytes(data[at:at + 1]), data[at + 1:line_end])
            at = line_end + 2
        self.skip -= end - at

    def _line(self, mark, text):
        size = int(text) if mark in b"$*" else 0
        if not self.kind:
            self.kind, self.open = "error" if mark == b"-" else "nil" if size < 0 else KINDS[mark], 1
        self.open -= 1
        if mark == b"-":
            self.error = self.error or text.decode("latin-1")
        elif mark == b"*":
            self.open += max(size, 0)
        elif mark == b"$" and size >= 0:
            self.skip = size + 2


class Crowd:
    def __init__(self, server, clients, on_connect=()):
        self.conns = []
        self.buffer = bytearray(READ_BYTES)
        try:
            for _ in range(clients):
                self.conns.append(server.connect())
                # A reset leaves no port in TIME_WAIT.
                self.conns[-1].sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            if on_connect:
                errors = {reply.error for own in self.exchange([on_connect] * clients) for reply in own} - {None}
                check(not errors, "%s: %s", on_connect, errors)
        except BaseException:
            self.close()
            raise

    def close(self):
        for conn in self.conns:
            conn.close()

    def exchange(self, commands, gives_up=lambda: False):
        """Connection n sends the encoded commands[n]. Returns each one's replies, which are fewer if it was closed, or gives_up()."""
        scanners = [Scanner() for _ in commands]
        with selectors.DefaultSelector() as selector:
            for conn, own, scanner in zip(self.conns, commands, scanners):
                conn.sock.setblocking(False)
                unsent = collections.deque(map(memoryview, own))
                selector.register(conn.sock, selectors.EVENT_READ | selectors.EVENT_WRITE, (unsent, scanner, len(own)))
            silent_s = 0
            while selector.get_map() and not gives_up():
                events = selector.select(1)
                silent_s = 0 if events else silent_s + 1
                if silent_s > WAIT_S:
                    raise Failure("%d clients got nothing for %d s" % (len(selector.get_map()), WAIT_S))
                for key, mask in events:
                    if not self._serve(selector, key, mask):
                        selector.unregister(key.fileobj)
        return [scanner.replies for scanner in scanners]

    def _serve(self, selector, key, mask):
        """Returns whether the connection waits for more."""
        sock, (unsent, scanner, expected) = key.fileobj, key.data
        try:
            if mask & selectors.EVENT_READ:
                size = sock.recv_into(self.buffer)
                scanner.feed(self.buffer, size)
                return size > 0 and len(scanner.replies) < expected
            sent = sock.sendmsg([unsent[n] for n in range(min(len(unsent), 512))])
            while unsent and sent >= len(unsent[0]):
                sent -= len(unsent.popleft())
            if unsent:
                unsent[0] = unsent[0][sent:]
            else:
                selector.modify(sock, selectors.EVENT_READ, key.data)
        except BlockingIOError:
            pass
        except ConnectionError:
            return False
        return True
