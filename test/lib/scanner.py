"""Checks the form of replies and drops them as they come, so that gigabytes of them take little time and memory."""

import collections

KINDS = {b"+": "ok", b":": "int", b"$": "str", b"*": "list"}

# `kind`: one of KINDS, "nil" or "error". `error`: the text of the first error in the reply, also within an array, or None.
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
