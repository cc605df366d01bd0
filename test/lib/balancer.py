"""A TCP load balancer for the clients of a job queue. It forwards bytes unchanged, and records errors and popped jobs."""

import collections
import contextlib
import itertools
import re
import select
import socket
import threading

from listener import Listener

JOB = re.compile(rb"job-\d{6}")
POP = re.compile(rb"\r\nB[LR]POP\r\n", re.I)
QUIT = re.compile(rb"\r\nQUIT\r\n$", re.I)
ERROR = re.compile(rb"(?:^|\r\n)-(ERR [^\r]{0,160}|[A-Z]+(?= ))")


class Balancer(Listener):
    """Forwards each connection to the next of `ports` that accepts it, and closes it when that server does."""

    def __init__(self, ports):
        self.ports = ports
        self.errors = collections.Counter()  # error replies by their first word; ERR replies by their text
        self.broken = 0  # connections that a server ended, other than after QUIT
        self.broken_pops = 0  # broken connections whose BLPOP or BRPOP had no reply yet
        self.failed_pops = 0  # pops that got -UNCERTAIN, or whose client closed its connection first
        self.popped = set()  # jobs that BLPOP or BRPOP returned
        self._turns = itertools.count()
        self._lock = threading.Lock()
        super().__init__(self._serve)

    def _connect(self):
        ports, turn = self.ports, next(self._turns)
        for step in range(len(ports)):
            with contextlib.suppress(ConnectionError):
                return socket.create_connection(("127.0.0.1", ports[(turn + step) % len(ports)]))
        raise ConnectionRefusedError

    def _serve(self, client):
        with self._connect() as server:
            for end in (client, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            ready = select.poll()
            ready.register(client, select.POLLIN)
            ready.register(server, select.POLLIN)
            popping = False  # the libraries don't pipeline a pop, and its reply fits in one TCP segment
            quitting = False
            while True:
                if server.fileno() in dict(ready.poll()):
                    if not (data := self._receive(server, popping, quitting)):
                        return
                    popping = False
                    client.sendall(data)
                elif data := client.recv(1 << 16):
                    popping = popping or bool(POP.search(data))
                    quitting = quitting or bool(QUIT.search(data))
                    with contextlib.suppress(ConnectionError):  # the next _receive() counts the broken connection
                        server.sendall(data)
                else:
                    with self._lock:
                        self.failed_pops += popping
                    return

    def _receive(self, server, popping, quitting):
        data = b""
        with contextlib.suppress(ConnectionError):
            data = server.recv(1 << 16)
        with self._lock:
            self.errors.update(word.decode(errors="replace") for word in ERROR.findall(data) if word != b"NOSCRIPT")
            self.broken += not (data or quitting)
            self.broken_pops += popping and not data
            if popping:
                self.failed_pops += data.startswith(b"-UNCERTAIN")
                self.popped.update(name.decode() for name in JOB.findall(data))
        return data
