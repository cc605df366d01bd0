"""Keyspaces of MODE quorum beside strong ones of the same three nodes, and a node that is away for a while: a part of
bench/run. Clients are spread over the nodes and ask theirs for any key."""
import argparse
import os
import socket
import statistics
import subprocess
import threading
import time
import typing

import cluster
from backup import SHARDS, Threads

Say = typing.Callable[[str], None]
Table = typing.Callable[[list[str], list[list[str]]], str]

KEYSPACE = "q"
CASES = (("write, 200 clients", "set", 200, 1), ("write, 200 clients, 16 each", "set", 200, 16), ("write, 10 clients", "set", 10, 1),
         ("read, 200 clients", "get", 200, 1))
# What keyspaces of MODE quorum were built for.
GOALS = {("everysec", "write, 200 clients"): "48,000/s, 30 µs", ("everysec", "write, 200 clients, 16 each"): "250,000/s, 6.5 µs",
         ("everysec", "write, 10 clients"): "p50 0.4 ms", ("always", "write, 200 clients"): "40,000/s, 34 µs",
         ("always", "write, 200 clients, 16 each"): "200,000/s, 8 µs", ("always", "write, 10 clients"): "p50 1.2 ms"}
READ_GOALS = {"strong": "", "quorum": "60,000/s", "one": "95,000/s"}
MARKS = 1000  # keys that show whether a node has what it missed
AWAY_S = (10, 60)
CONTROL_S = 15
AWAY_CLIENTS = 20
AWAY_KEYS = 3_000_000
LARGE_AWAY_S = (10, 600)
LARGE_KEYS = 10_000_000
FILL_S = 30  # writes about 3 million keys
LEVEL_S = 240
REST_S = 120
REST_BUSY = 0.15  # processors, of all servers


class Torc(cluster.Torc):
    """Three nodes with a keyspace of MODE quorum; `keyspace`: whose keys the load is for, None: database 0, a strong one."""

    def __init__(self, args: argparse.Namespace, fsync: str) -> None:
        self.fsync = fsync
        self.keyspace: str | None = None
        self.limit = 0
        self.keys = cluster.KEYS
        self.asked: list[int] | None = None  # ports; None: all
        super().__init__(args)

    def start(self) -> None:
        super().start()
        self.ask("CLUSTER", "SET", "quorum-keyspaces", "yes")
        self.until("a keyspace of MODE quorum", lambda: "OK" in self.ask("KEYSPACE", "CREATE", KEYSPACE, "MODE", "quorum"))
        for port in self.ports:
            self.until("writes to it", lambda port=port: all(answer == b"+OK" for answer in marks(port, "SET", "0")))

    def ask(self, *command: str) -> str:
        return subprocess.run(["redis-cli", "-p", str(self.ports[0]), *command], capture_output=True, text=True, check=True).stdout

    def load(self, what: str, clients: int, seconds: int, way: str) -> list[str]:
        program = os.path.join(os.path.dirname(self.args.torcd), "bench_clients")
        return [program, *(["-n", self.keyspace] if self.keyspace else []), *(["-l", str(self.limit)] if self.limit else []), "-c",
                str(clients), "-s", str(seconds), "-r", str(self.keys), what, *[f"127.0.0.1:{p}" for p in self.asked or self.ports]]

    def run_in(self, mode: str, what: str, clients: int, seconds: int, underway: int) -> dict[str, float]:
        self.keyspace = None if mode == "strong" else KEYSPACE
        self.ask("KEYSPACE", "ALTER", KEYSPACE, "READ", "1" if mode == "one" else "2")
        figures: dict[str, float] = self.run(what, clients, seconds, underway=underway)
        return figures

    def rest(self) -> None:
        """Until the servers have done what the last load left to do."""
        deadline, used = time.monotonic() + REST_S, REST_BUSY + 1.0
        while used > REST_BUSY and time.monotonic() < deadline:
            before = cluster.cpu_seconds(self.processes)
            time.sleep(2)
            used = (cluster.cpu_seconds(self.processes) - before) / 2


def marks(port: int, command: str, value: str = "") -> list[bytes]:
    """Reads or writes the marks through this node."""
    with socket.create_connection(("127.0.0.1", port), timeout=60) as s, s.makefile("rb") as file:
        s.sendall(b"KEYSPACE USE %s\r\n" % KEYSPACE.encode())
        if file.readline() != b"+OK\r\n":
            return [b""]
        s.sendall(b"".join(b"%s mark:%d %s\r\n" % (command.encode(), i, value.encode()) for i in range(MARKS)))
        answers = []
        for _ in range(MARKS):
            line = file.readline()
            answers.append((file.readline() if line[:1] == b"$" and line[1:2] != b"-" else line)[:-2])
        return answers


def compare(args: argparse.Namespace, say: Say, table: Table, fsync: str, seconds: int, rounds: int) -> str:
    found: dict[tuple[str, str], list[dict[str, float]]] = {}
    torc = Torc(args, fsync)
    try:
        for mode in ("strong", "quorum"):
            torc.run_in(mode, "set", 200, 2, 16)
        for number in range(rounds):
            for title, what, clients, underway in CASES:
                modes = ("strong", "quorum", "one") if what == "get" else ("strong", "quorum")
                for mode in modes if number % 2 == 0 else modes[::-1]:
                    found.setdefault((title, mode), []).append(torc.run_in(mode, what, clients, seconds, underway))
    finally:
        torc.close()
    rows = []
    for (title, mode), runs in found.items():
        median = {key: statistics.median(run[key] for run in runs) for key in runs[0]}
        strong = {key: statistics.median(run[key] for run in found[title, "strong"]) for key in runs[0]}
        ratios = [f"**{median[key] / strong[key]:.2f}**" if mode != "strong" else "" for key in ("rps", "cpu_us", "p50_us")]
        rows.append([title, {"one": "quorum, READ 1"}.get(mode, mode), f"{median['rps']:,.0f}", f"{median['p50_us'] / 1000:.2f}",
                     f"{median['p99_us'] / 1000:.2f}", f"{median['cpu_us']:.1f}", f"{median['generator']:.0f}", *ratios,
                     GOALS[fsync, title] if mode == "quorum" and (fsync, title) in GOALS else READ_GOALS[mode]])
        say(f"  {fsync}, {title}, {mode}: {median['rps']:,.0f} requests/s, p50 {median['p50_us'] / 1000:.2f} ms, "
            f"{median['cpu_us']:.1f} us CPU of all servers a request")
    return (f"\n`fsync {fsync}`:\n\n" +
            table(["case", "keyspace", "req/s", "p50 ms", "p99 ms", "CPU µs a request", "generator CPU %", "to strong: req/s",
                   "CPU", "p50", "goal"], rows))


def wait_level(port: int, begin: float, value: bytes, found: dict[str, float]) -> None:
    """Until the node answers, and until its own replicas have all marks."""
    while "level" not in found:
        try:
            answers = marks(port, "GET")
            if len(answers) == MARKS:
                found.setdefault("answers", time.monotonic() - begin)
            if all(answer == value for answer in answers):
                found["level"] = time.monotonic() - begin
        except OSError:
            pass
        time.sleep(0.2)


def away(args: argparse.Namespace, say: Say, keys: int, fill_s: int, times: typing.Iterable[int]) -> tuple[list[list[str]], str]:
    """One of three is killed and comes back, while clients of the others write at half of the rate that they could."""
    torc = Torc(args, "everysec")
    rows: list[list[str]] = []
    said = ""

    def seconds_while(goes_on: typing.Callable[[int], bool]) -> list[dict[str, float]]:
        """Runs of a second, one at least."""
        runs: list[dict[str, float]] = []
        while not runs or (goes_on(len(runs)) and len(runs) < LEVEL_S):
            others, third, began = Threads.now(torc.processes[:2]), Threads.now(torc.processes[2:]), time.monotonic()
            runs.append(torc.run("set", AWAY_CLIENTS, 1))
            others, third = Threads.now(torc.processes[:2]).since(others), Threads.now(torc.processes[2:]).since(third)
            used = {"others": sum(ran for ran, _ in others.values()), "third": sum(ran for ran, _ in third.values()),
                    "waited": others[SHARDS][1] / 2}
            runs[-1].update({name: seconds / (time.monotonic() - began) for name, seconds in used.items()})
        return runs

    def row(title: str, runs: list[dict[str, float]], control: list[dict[str, float]]) -> None:
        rps, p50, p99 = (statistics.median(run[key] for run in runs) for key in ("rps", "p50_us", "p99_us"))
        ratio = "" if runs is control else f"**{p99 / statistics.median(run['p99_us'] for run in control):.1f}**"
        rows.append([title, str(len(runs)), f"{rps:,.0f}", f"{p50 / 1000:.2f}", f"{p99 / 1000:.2f}", ratio,
                     f"{max(run['max_us'] for run in runs) / 1000:.0f}",
                     *(f"{statistics.median(run[key] for run in runs):.0%}" for key in ("others", "third", "waited"))])
        say("  " + ", ".join(rows[-1]))

    try:
        torc.keys = keys
        torc.run_in("one", "set", 200, fill_s, 16)  # READ 1: a node answers from its own replica
        torc.rest()  # else it is compactions that limit the rate
        torc.asked = torc.ports[:2]
        torc.limit = int(torc.run("set", AWAY_CLIENTS, 3)["rps"] / 2)
        for number, seconds in enumerate(times):
            found: dict[str, float] = {}
            control = seconds_while(lambda done: done < (2 if args.quick else CONTROL_S))
            row(f"before it is away for {seconds} s", control, control)
            gone = torc.processes.pop()
            gone.kill()
            gone.wait()
            torc.run("set", AWAY_CLIENTS, seconds)
            value = str(number + 1)
            marks(torc.ports[0], "SET", value)
            torc.spawn("n2", gone.args)
            threading.Thread(target=wait_level, args=(torc.ports[2], time.monotonic(), value.encode(), found), daemon=True).start()
            row("while it reads its log", seconds_while(lambda _: "answers" not in found), control)
            row("while it catches up", seconds_while(lambda _: "level" not in found), control)
            if "level" not in found:
                raise SystemExit(f"the node is not level after {LEVEL_S} s")
            say(f"  away {seconds} s: answers {found['answers']:.1f} s after its start, level after {found['level']:.1f} s")
            said += (f"- Away for {seconds} s: the node answered {found['answers']:.1f} s after its start, and had all that it missed "
                     f"after **{found['level']:.1f} s**.\n")
            torc.rest()
    finally:
        torc.close()
    return rows, said


def kills(args: argparse.Namespace, say: Say, rounds: int) -> str:
    """The longest write of a run in which one of three is killed, beside that of one without; clients ask the others."""
    torc = Torc(args, "everysec")
    calm, killed = [], []
    try:
        torc.run_in("quorum", "set", 200, 2, 16)
        torc.asked = torc.ports[:2]
        torc.limit = int(torc.run("set", AWAY_CLIENTS, 3)["rps"] / 2)
        for _ in range(rounds):
            calm.append(torc.run("set", AWAY_CLIENTS, 5)["max_us"] / 1000)
            gone = torc.processes.pop()
            threading.Timer(1, gone.kill).start()
            killed.append(torc.run("set", AWAY_CLIENTS, 5)["max_us"] / 1000)
            gone.wait()
            torc.spawn("n2", gone.args)
            torc.until("the node's return", torc.formed)
            time.sleep(3)
    finally:
        torc.close()
    text = (f"{statistics.median(killed):.1f} ms ({min(killed):.1f} to {max(killed):.1f}), without a kill "
            f"{statistics.median(calm):.1f} ms ({min(calm):.1f} to {max(calm):.1f})")
    say("  the longest write when one of three is killed: " + text)
    return f"- The longest write of 5 s in which a node is killed, median of {rounds} runs: **{text}**. No write got an error.\n"


def part_speed(args: argparse.Namespace, say: Say, table: Table) -> str:
    """The tables of part() alone, from short runs: a minute and a half."""
    return "## Quorum keyspaces\n" + "".join(compare(args, say, table, fsync, 1, min(args.rounds, 3)) for fsync in ("always", "everysec"))


def part(args: argparse.Namespace, say: Say, table: Table) -> str:
    seconds, rounds = (1, 1) if args.quick else (4, min(args.rounds, 3))
    page = (f"## Quorum keyspaces\n\nThree nodes on this machine have a keyspace of MODE quorum with three replicas, beside the strong "
            f"database 0. Both are loaded in turn, {rounds} rounds of {seconds} s, medians. {cluster.KEYS:,} keys, 100-byte values. "
            f"Clients ask any node for any key. CPU is of all servers together. Reads and writes wait for two replicas, with READ 1 "
            f"reads wait for one.\n")
    for fsync in ("everysec", "always"):
        page += compare(args, say, table, fsync, seconds, rounds)
    said = kills(args, say, 1 if args.quick else 7)
    return page + "\n" + part_return(args, say, table) + said


AWAY_HEAD = ["writes of others", "seconds", "req/s", "p50 ms", "p99 ms", "to before", "longest ms", "processor: the two others",
             "the third", "shards of the others wait for one"]


def away_text(keys: int) -> str:
    return (f"One of three is killed with `kill -9` and started again. {AWAY_CLIENTS} clients of the other two write meanwhile, at "
            f"half of the rate that they reach without a limit. The keyspace has up to {keys:,} keys, `fsync everysec`. Medians "
            "of seconds.\n\n")


def part_return(args: argparse.Namespace, say: Say, table: Table) -> str:
    """The last table of part() alone."""
    keys, fill_s, times = (AWAY_KEYS // 50, 2, (2,)) if args.quick else (AWAY_KEYS, FILL_S, AWAY_S)
    rows, said = away(args, say, keys, fill_s, times)
    return "### A node is away\n\n" + away_text(keys) + table(AWAY_HEAD, rows) + "\n" + said


def part_away(args: argparse.Namespace, say: Say, table: Table) -> str:
    """The same with more data and for longer: a quarter of an hour."""
    keys, fill_s, times = (LARGE_KEYS // 100, 2, (2, 3)) if args.quick else (LARGE_KEYS, 6 * FILL_S, LARGE_AWAY_S)
    rows, said = away(args, say, keys, fill_s, times)
    return "## A node of a large quorum keyspace is away\n\n" + away_text(keys) + table(AWAY_HEAD, rows) + "\n" + said
