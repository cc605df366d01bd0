"""Many connections on one thread, which send requests and read the replies at the same time."""

import collections
import selectors
import socket
import struct

from report import WAIT_S, Failure, check
from scanner import Scanner

READ_BYTES = 1 << 20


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
