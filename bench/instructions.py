#!/usr/bin/python3
"""Counts the instructions that a standalone node spends on SET, GET, INCR and MSET. With two builds, compares the first to the second.

callgrind counts the shards' threads, which run all of a request; other threads and the kernel are left out. The node is so slow
under callgrind that the clients' requests are always ready for its next event loop iteration.
Runs with one shard therefore differ by less than 1 %, even on a busy machine.

--cases counts cases of sweep.py instead, and lists the first build's most expensive functions. It needs valkey-benchmark 9.1 on PATH.

--top needs a quiet machine and --requests 500000. Part of its cost is per second, which callgrind spreads over far fewer requests.
"""
import argparse
import collections
import contextlib
import glob
import os
import re
import subprocess
import sys
import typing

import sweep
from sequences import Sequence
from servers import Failed, Programs, Torc, output

CASES = [(1, 1), (50, 1), (1, 16), (50, 16)]  # clients, depth
SWEEP_NUMBERS_MAX = 5000  # keeps the fill short
PROFILE_LINES = 10


class Counted(Torc):
    """One node under callgrind."""

    def __init__(self, torcd: str, shards: int, *flags: str) -> None:
        # valgrind 3.19 runs no other thread while one waits in io_uring. The first release has only epoll, and no such flag.
        backend = ["--io-backend", "epoll"] if "io-backend" in output(torcd, "--help") else []
        super().__init__(Programs(torcd, torc=""), "--shards", str(shards), *backend, *flags, name=torcd)
        self.commands[0][:0] = ["valgrind", "--tool=callgrind", "--separate-threads=yes", "--compress-strings=no", "--callgrind-out-file=counts"]
        self.dumps, self.shards = 0, shards

    def load(self, command: str, clients: int, depth: int, requests: int) -> None:
        output("redis-benchmark", "-p", str(self.ports[0]), "-c", str(clients), "-P", str(depth), "-r", "1000", "-d", "100",
               "-t", command, "-n", str(requests))

    def count(self, command: str, clients: int, depth: int, requests: int) -> float:
        """Returns the instructions per request."""
        self.load(command, clients, depth, requests // 10)  # buffers grow to their final size
        return self.total_of(lambda: self.load(command, clients, depth, requests)) / requests

    def total_of(self, load: typing.Callable[[], object]) -> int:
        output("callgrind_control", "--zero", str(self.processes[0].pid))
        load()
        output("callgrind_control", "--dump", str(self.processes[0].pid))
        self.dumps += 1
        totals = sorted(map(thread_total, glob.glob(f"{self.dir}/counts.{self.dumps}-*")))
        if not totals:
            raise Failed(f"callgrind counted nothing for {self.name}; does another server use port {self.ports[0]}?")
        return sum(totals[-self.shards:])

    def profile(self) -> list[str]:
        """The functions of the busiest thread in the last count, by their own instructions."""
        own, function, after_call = collections.Counter[str](), "", False
        with open(max(glob.glob(f"{self.dir}/counts.{self.dumps}-*"), key=thread_total), encoding="utf-8") as file:
            for line in file:
                if line.startswith("fn="):
                    function = line[3:].strip()
                elif not after_call and (cost := re.match(r"[-+*\d]+ (\d+)", line)):
                    own[function] += int(cost[1])
                after_call = line.startswith("calls=")  # the next line has the callee's cost
        return [f"{count / own.total():8.1%}  {name}" for name, count in own.most_common(PROFILE_LINES)]


def thread_total(path: str) -> int:
    with open(path, encoding="utf-8") as file:
        return int(next(line for line in file if line.startswith("summary:")).split()[1])


def count_cases(builds: list[tuple[str, int]], titles: list[str], requests: int) -> None:
    batch = sweep.CLIENTS * sweep.DEPTH
    requests = max(1, requests // batch) * batch
    for group in (group for group in sweep.GROUPS if group.cases.keys() & titles):
        numbers = min(group.numbers, SWEEP_NUMBERS_MAX)
        with contextlib.ExitStack() as stack:
            nodes = [Counted(torcd, shards, *group.flags) for torcd, shards in builds]
            for node in nodes:
                sweep.fill(group, numbers, stack.enter_context(node))
            for title in (title for title in group.cases if title in titles):
                sequence, counts = Sequence("valkey-benchmark", group.cases[title], numbers, sweep.CLIENTS, sweep.DEPTH), []
                for node in nodes:
                    sequence.send(node, requests / 2)
                    counts.append(node.total_of(lambda: sequence.send(node, requests)) / requests)
                print(f"{title}  {compared(*counts)}", *nodes[0].profile(), sep="\n", flush=True)


def compared(first: float, *other: float) -> str:
    return f"instructions {first:7,.0f}" + (f"  other {other[0]:7,.0f}  ratio {first / other[0]:.3f}" if other else "")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("torcd")
    parser.add_argument("other_torcd", nargs="?")
    parser.add_argument("--requests", type=int, default=10_000, help="in each case (default: %(default)s)")
    parser.add_argument("--shards", type=int, default=1, help="of the first build; the other one has one")
    parser.add_argument("--top", action="store_true", help="keep the first build sampling for `torc top`")
    parser.add_argument("--cases", nargs="+", default=[], metavar="TEXT", help="as for bench/run, but only cases on one node")
    args = parser.parse_args()
    builds = [(os.path.abspath(torcd), shards) for torcd, shards in ((args.torcd, args.shards), (args.other_torcd, 1)) if torcd]
    if args.cases:
        single = [title for group in sweep.GROUPS if not group.cluster for title in group.cases]
        chosen = [[title for title in sweep.matching(text) if title in single] for text in args.cases]
        if args.top or not all(chosen):
            parser.error("--cases excludes --top, and takes parts of these titles: " + "; ".join(single))
        count_cases(builds, sum(chosen, []), args.requests)
        return
    with contextlib.ExitStack() as stack:
        nodes = [Counted(*build) for build in builds]
        for node in nodes:
            stack.enter_context(node)
            node.load("set", 1, 16, 20_000)  # writes all keys
        if args.top:
            viewer = subprocess.Popen(["redis-cli", "-p", str(nodes[0].ports[0]), "-r", "-1", "-i", "4", "top"], stdout=subprocess.DEVNULL)
            stack.enter_context(viewer)
            stack.callback(viewer.terminate)
        for command in "set", "get", "incr", "mset":
            for clients, depth in CASES:
                counts = (node.count(command, clients, depth, args.requests) for node in nodes)
                print(f"{command.upper():4}  clients {clients:2}  depth {depth:2}  {compared(*counts)}", flush=True)


if __name__ == "__main__":
    try:
        main()
    except (Failed, OSError) as error:
        sys.exit(f"bench/instructions.py: {error}")
