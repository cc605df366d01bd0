#!/usr/bin/env python3
"""Writes answers.def: what redis-server 7.0 replies to the scripts of answers.txt.

Runs its own server, on a socket in a temporary directory."""
import pathlib
import socket
import subprocess
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
KEYS = [b"k1", b"k2"]
ARGS = [b"a1", b"a2", b"3"]


def scripts() -> list[bytes]:
    """The scripts of answers.txt, without comments."""
    found: list[bytes] = []
    going_on = False
    for line in (HERE / "answers.txt").read_bytes().splitlines():
        if going_on:
            found[-1] += b"\n" + line.removesuffix(b"\\")
        elif line and not line.startswith(b"# ") and line != b"#":
            found.append(line.removesuffix(b"\\"))
        else:
            continue
        going_on = line.endswith(b"\\")
    return found


class Client:
    """A connection that returns raw replies."""

    def __init__(self, path: str) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        while self.socket.connect_ex(path) != 0:
            time.sleep(0.01)
        self.file = self.socket.makefile("rb")

    def reply(self) -> bytes:
        """Reads one reply, including nested ones."""
        line = self.file.readline()
        kind, rest = line[:1], line[1:-2]
        if kind in b"$=" and int(rest) >= 0:
            return line + self.file.read(int(rest) + 2)
        if kind in b"*~>%|" and int(rest) >= 0:
            count = int(rest) * (2 if kind in b"%|" else 1)
            return line + b"".join(self.reply() for _ in range(count + (kind == b"|")))
        return line

    def ask(self, *words: bytes) -> bytes:
        """Sends a command and returns its reply."""
        self.socket.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words))
        return self.reply()


def literal(text: bytes) -> str:
    """Formats the bytes as a C string literal."""
    plain = {ord('"'): '\\"', ord("\\"): "\\\\", ord("\n"): "\\n", ord("\r"): "\\r", ord("?"): "\\?"}
    return '"' + "".join(plain.get(c) or (chr(c) if 32 <= c < 127 else f"\\{c:03o}") for c in text) + '"'


def main() -> None:
    """Runs all scripts in RESP2 and RESP3, and writes the replies."""
    with tempfile.TemporaryDirectory() as directory:
        path = f"{directory}/socket"
        with subprocess.Popen(["redis-server", "--port", "0", "--unixsocket", path, "--save", "", "--dir", directory],
                              stdout=subprocess.DEVNULL) as server:
            try:
                rows = [ask_all(Client(path), version) for version in (b"2", b"3")]
            finally:
                server.terminate()
    with (HERE / "answers.def").open("w", encoding="ascii") as out:
        out.write("/* Made by answers.py from answers.txt. */\n")
        for script, two, three in zip(scripts(), *rows):
            out.write(f"ANSWER({literal(script)},\n       {literal(two)},\n       {literal(three)})\n")


def ask_all(client: Client, version: bytes) -> list[bytes]:
    """Returns the replies to all scripts in the given RESP version."""
    client.ask(b"HELLO", version)
    replies = []
    for script in scripts():
        client.ask(b"FLUSHALL")
        replies.append(client.ask(b"EVAL", script, b"%d" % len(KEYS), *KEYS, *ARGS))
    return replies


if __name__ == "__main__":
    main()
