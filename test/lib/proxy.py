"""A TCP proxy that lies. The self-tests put it before a sound server to prove that a checker notices.

on_request(args) may return raw reply bytes: they are answered and the server never hears of the command.
on_reply(raw) returns what the client is told instead of `raw`.
Both may be called from several threads.
"""

import contextlib

from listener import Listener
from resp import Closed, Conn, Incomplete, encode, parse


class LyingProxy(Listener):
    def __init__(self, port, on_request=None, on_reply=None):
        self.target = port
        self.on_request = on_request or (lambda args: None)
        self.on_reply = on_reply or (lambda raw: raw)
        super().__init__(self._serve)

    def _serve(self, client):
        with contextlib.suppress(Closed), Conn(self.target) as upstream:
            buf = bytearray()
            while data := client.recv(1 << 16):
                buf += data
                if self._answer_all(client, upstream, buf):
                    return

    def _answer_all(self, client, upstream, buf):
        """Answers all whole commands in buf; True when one of them was QUIT, which ends the connection."""
        answers = []
        quitting = False
        while buf:
            try:
                args, end = parse(buf, 0)
            except Incomplete:
                break
            del buf[:end]
            fake = self.on_request(args)
            if fake is None:
                upstream.send_raw(encode(*args))
                fake = self.on_reply(upstream.raw_reply())
            answers.append(fake)
            quitting = quitting or args[0].upper() == b"QUIT"
        client.sendall(b"".join(answers))
        return quitting
