"""Instructions that a plain GET and SET take of a node alone, beside those of an older build: a part of bench/run.

callgrind counts those of the shard's thread, which carries out all of a request. What other threads do each second would weigh many
times as much as it does, as a node is that slow there. So are clients never late for a turn: runs differ by less than 1 %, also on a
busy machine. What the kernel does is not in it."""
import argparse
import glob
import os
import subprocess
import typing

import cluster

Say = typing.Callable[[str], None]
Table = typing.Callable[[list[str], list[list[str]]], str]

KEYS = "1000"
CASES = [(1, 1), (50, 1), (1, 16), (50, 16)]  # clients, requests that each has under way


class Counted(cluster.Torc):
    """One node under callgrind."""

    name = "a node under callgrind"

    def start(self) -> None:
        self.ports = cluster.free_ports(1)
        self.found = os.path.join(self.dir, "found")
        self.dumps = 0
        # valgrind 3.19 runs no other thread while one waits in io_uring. The first release has epoll alone, and no such flag.
        chooses = "io-backend" in subprocess.run([self.args.torcd, "--help"], capture_output=True, text=True).stdout
        self.spawn("n0", ["valgrind", "--tool=callgrind", "--separate-threads=yes", "--callgrind-out-file=" + self.found,
                          self.args.torcd, "--port", str(self.ports[0]), "--data-dir", os.path.join(self.dir, "n0"), "--shards", "1",
                          *(["--io-backend", "epoll"] if chooses else [])])
        self.until("an answer", lambda: subprocess.run(["redis-cli", "-p", str(self.ports[0]), "PING"], capture_output=True,
                                                       text=True).stdout.startswith("PONG"))

    def control(self, command: str) -> None:
        subprocess.run(["callgrind_control", command, str(self.processes[0].pid)], capture_output=True, check=True)

    def ask(self, what: str, clients: int, depth: int, requests: int) -> None:
        subprocess.run(["redis-benchmark", "-p", str(self.ports[0]), "-c", str(clients), "-P", str(depth), "-r", KEYS, "-d", "100",
                        "-t", what, "-n", str(requests)], stdout=subprocess.DEVNULL, check=True)

    def count(self, what: str, clients: int, depth: int, requests: int) -> float:
        """Of a request."""
        self.ask(what, clients, depth, requests // 10)  # what grows with the load has grown
        self.control("--zero")
        self.ask(what, clients, depth, requests)
        self.control("--dump")
        self.dumps += 1
        return max(self.thread(path) for path in glob.glob(f"{self.found}.{self.dumps}-*")) / requests

    @staticmethod
    def thread(path: str) -> int:
        with open(path, encoding="utf-8") as file:
            return int(next(line for line in file if line.startswith("summary:")).split()[1])

    def close(self) -> None:
        for process in self.processes:
            process.kill()  # a tidy end takes minutes there
        super().close()


def part(args: argparse.Namespace, say: Say, table: Table) -> str:
    builds = [args.torcd, *([os.path.abspath(args.before)] if args.before else [])]
    nodes: list[Counted] = []
    rows = []
    try:
        for torcd in builds:
            nodes.append(Counted(argparse.Namespace(**{**vars(args), "torcd": torcd})))
            nodes[-1].ask("set", 1, 16, 20_000)  # all keys are there
        for what in "set", "get":
            for clients, depth in CASES:
                now, *before = [node.count(what, clients, depth, 1_000 if args.quick else 10_000) for node in nodes]
                older = [f"{before[0]:,.0f}", f"{now / before[0]:.3f}"] if before else []
                rows.append([f"{what.upper()}, depth {depth}", f"{clients}", f"{now:,.0f}", *older])
                say("  " + ", ".join(rows[-1]))
    finally:
        for node in nodes:
            node.close()
    head = ["request", "clients", "instructions", *(["of the older build", "ratio"] if args.before else [])]
    return "## Instructions of a request\n\n" + table(head, rows)
