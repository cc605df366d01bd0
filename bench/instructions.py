#!/usr/bin/python3
"""Counts the instructions that a standalone node spends on SET, GET, INCR and MSET. With two builds, compares the first to the second.

callgrind counts the shards' threads, which run all of a request; other threads and the kernel are left out. The node is so slow
under callgrind that the clients' requests are always ready for its next event loop iteration.
Runs with one shard therefore differ by less than 1 %, even on a busy machine.

--top needs a quiet machine and --requests 500000. Part of its cost is per second, which callgrind spreads over far fewer requests.
"""
import argparse
import contextlib
import glob
import os
import subprocess
import sys

from servers import Failed, Programs, Torc, output

CASES = [(1, 1), (50, 1), (1, 16), (50, 16)]  # clients, depth


class Counted(Torc):
    """One node under callgrind."""

    def __init__(self, torcd: str, shards: int) -> None:
        # valgrind 3.19 runs no other thread while one waits in io_uring. The first release has only epoll, and no such flag.
        backend = ["--io-backend", "epoll"] if "io-backend" in output(torcd, "--help") else []
        super().__init__(Programs(torcd, torc=""), "--shards", str(shards), *backend, name=torcd)
        self.commands[0][:0] = ["valgrind", "--tool=callgrind", "--separate-threads=yes", "--callgrind-out-file=counts"]
        self.dumps, self.shards = 0, shards

    def load(self, command: str, clients: int, depth: int, requests: int) -> None:
        output("redis-benchmark", "-p", str(self.ports[0]), "-c", str(clients), "-P", str(depth), "-r", "1000", "-d", "100",
               "-t", command, "-n", str(requests))

    def count(self, command: str, clients: int, depth: int, requests: int) -> float:
        """Returns the instructions per request."""
        self.load(command, clients, depth, requests // 10)  # buffers grow to their final size
        output("callgrind_control", "--zero", str(self.processes[0].pid))
        self.load(command, clients, depth, requests)
        output("callgrind_control", "--dump", str(self.processes[0].pid))
        self.dumps += 1
        totals = sorted(map(thread_total, glob.glob(f"{self.dir}/counts.{self.dumps}-*")))
        if not totals:
            raise Failed(f"callgrind counted nothing for {self.name}; does another server use port {self.ports[0]}?")
        return sum(totals[-self.shards:]) / requests


def thread_total(path: str) -> int:
    with open(path, encoding="utf-8") as file:
        return int(next(line for line in file if line.startswith("summary:")).split()[1])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("torcd")
    parser.add_argument("other_torcd", nargs="?")
    parser.add_argument("--requests", type=int, default=10_000, help="in each case (default: %(default)s)")
    parser.add_argument("--shards", type=int, default=1, help="of the first build; the other one has one")
    parser.add_argument("--top", action="store_true", help="keep the first build sampling for `torc top`")
    args = parser.parse_args()
    with contextlib.ExitStack() as stack:
        nodes = [Counted(os.path.abspath(torcd), shards) for torcd, shards in ((args.torcd, args.shards), (args.other_torcd, 1)) if torcd]
        for node in nodes:
            stack.enter_context(node)
            node.load("set", 1, 16, 20_000)  # writes all keys
        if args.top:
            viewer = subprocess.Popen(["redis-cli", "-p", str(nodes[0].ports[0]), "-r", "-1", "-i", "4", "top"], stdout=subprocess.DEVNULL)
            stack.enter_context(viewer)
            stack.callback(viewer.terminate)
        for command in "set", "get", "incr", "mset":
            for clients, depth in CASES:
                first, *other = (node.count(command, clients, depth, args.requests) for node in nodes)
                compared = f"  other {other[0]:7,.0f}  ratio {first / other[0]:.3f}" if other else ""
                print(f"{command.upper():4}  clients {clients:2}  depth {depth:2}  instructions {first:7,.0f}{compared}", flush=True)


if __name__ == "__main__":
    try:
        main()
    except (Failed, OSError) as error:
        sys.exit(f"bench/instructions.py: {error}")
