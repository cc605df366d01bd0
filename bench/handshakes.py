"""New TLS connections at a fixed rate, beside another load. A part of bench/run.

They are made by a process of their own, as OpenSSL reads OPENSSL_CONF once: the caller's may offer another key exchange than the
servers take, which costs a second hello and more than the whole handshake."""
import contextlib
import dataclasses
import select
import socket
import ssl
import subprocess
import sys
import time
import typing

PER_S = 200


@dataclasses.dataclass
class Made:
    """Known when they have ended."""

    per_s: float = 0
    client_us: float = 0  # processor time of each


@contextlib.contextmanager
def meanwhile(port: int, cert: str) -> typing.Iterator[Made]:
    made = Made()
    with subprocess.Popen([sys.executable, __file__, str(port), cert], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True) as child:
        assert child.stdout is not None
        child.stdout.readline()
        yield made
        said, _ = child.communicate()
    if child.returncode != 0:
        raise SystemExit("new connections with TLS failed")
    made.per_s, made.client_us = map(float, said.split())


def make(port: int, cert: str) -> None:
    """Until standard input ends."""
    context = ssl.create_default_context(cafile=cert)
    print("ready", flush=True)
    count, began, before = 0, time.monotonic(), time.process_time()
    while count == 0 or not select.select([sys.stdin], [], [], max(0, began + count / PER_S - time.monotonic()))[0]:
        with socket.create_connection(("127.0.0.1", port)) as plain, context.wrap_socket(plain, server_hostname="127.0.0.1"):
            count += 1
    print(count / (time.monotonic() - began), (time.process_time() - before) / count * 1e6)


if __name__ == "__main__":
    make(int(sys.argv[1]), sys.argv[2])
