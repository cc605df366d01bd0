#!/usr/bin/python3
"""Measures pipelined scripts of one key on standalone nodes: requests a second, and server CPU time a request.

The builds take turns, and each figure is the median of the rounds. Scripts keep their order, so a pipeline pays for each change of
shard. It pays more while the node has a subscriber, since each script then runs on its own shard's thread.
"""
import argparse
import contextlib
import os
import socket
import statistics
import sys
import time

from servers import Failed, Programs, Torc, ask, output

DEPTH = 32
CASES = [("one shard", "{tag}__rand_int__", False), ("any shard", "__rand_int__", False), ("any shard, subscriber", "__rand_int__", True)]


def measure(node: Torc, key: str, subscriber: bool, clients: int, requests: int) -> tuple[float, float]:
    port = node.ports[0]
    sha1 = ask(port, "SCRIPT LOAD \"return redis.call('INCR', KEYS[1])\"")[0]
    with socket.create_connection(("127.0.0.1", port)) as listener:
        listener.sendall(b"SUBSCRIBE news\r\n" if subscriber else b"PING\r\n")
        listener.recv(100)
        cpu_s, begin = node.cpu_s(), time.monotonic()
        output("redis-benchmark", "-p", str(port), "-c", str(clients), "-P", str(DEPTH), "-r", "10000", "-n", str(requests),
               "EVALSHA", sha1, "1", key)
        return requests / (time.monotonic() - begin), (node.cpu_s() - cpu_s) / requests * 1e6


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("torcd", nargs="+", help="a column for each")
    parser.add_argument("--requests", type=int, default=32_000, help="in each round (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--shards", default="4")
    parser.add_argument("--fsync", default="everysec")
    args = parser.parse_args()
    with contextlib.ExitStack() as stack:
        nodes = [Torc(Programs(os.path.abspath(torcd), torc=""), "--shards", args.shards, "--fsync", args.fsync) for torcd in args.torcd]
        for node in nodes:
            stack.enter_context(node)
        for name, key, subscriber in CASES:
            for clients in 1, 50:
                rounds = [[measure(node, key, subscriber, clients, args.requests) for node in nodes] for _ in range(args.rounds)]
                medians = (map(statistics.median, zip(*figures)) for figures in zip(*rounds))
                print(f"{name:21}  clients {clients:2}", *(f"{rate:9,.0f}/s {us:5.1f} us" for rate, us in medians), sep="  |", flush=True)


if __name__ == "__main__":
    try:
        main()
    except (Failed, OSError) as error:
        sys.exit(f"bench/scripts.py: {error}")
