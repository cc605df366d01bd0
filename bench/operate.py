"""What it costs to operate Torc: metrics that are read each second, users with rights, points in time and restores.
A part of bench/run. Three nodes on this machine, default settings; each figure stands beside the goal it was built for."""
import argparse
import datetime
import http.client
import json
import os
import signal
import statistics
import subprocess
import threading
import time
import typing

import cluster
from page import MEASURED

Say = typing.Callable[[str], None]
Table = typing.Callable[[list[str], list[list[str]]], str]
Figures = dict[str, float]

CLIENTS = 20
RATE = 5000  # requests a second of all clients, when their latencies count
MARK_AFTER_S = 0.5
ARCHIVE_S = 600  # more than twice what its points take


class Torc(cluster.Torc):
    """Three nodes that answer over HTTP. `limit`: requests a second of the load, 0: as many as it takes."""

    fsync = "everysec"
    limit = 0

    def start(self) -> None:
        self.pages: list[int] = []
        self.torc = os.path.join(os.path.dirname(self.args.torcd), "torc")
        super().start()

    def spawn(self, name: str, command: list[str]) -> None:
        self.pages += cluster.free_ports(1)
        super().spawn(name, [*command, "--http-address", "127.0.0.1", "--http-port", str(self.pages[-1])])

    def load(self, what: str, clients: int, seconds: float, way: str) -> list[str]:
        command: list[str] = super().load(what, clients, seconds, way)
        return [command[0], *(["-l", str(self.limit)] if self.limit else []), *command[1:]]

    def command(self, *words: str) -> list[str]:
        return [self.torc, "-h", f"127.0.0.1:{self.ports[0]}", "--timeout", "5m", "--json", *words]

    def do(self, *words: str) -> None:
        subprocess.run(self.command(*words), stdout=subprocess.DEVNULL, check=True)

    def ask(self, *words: str) -> typing.Any:
        return json.loads(subprocess.run(self.command(*words), stdout=subprocess.PIPE, text=True, check=True).stdout)

    def scrape(self, page: int) -> str:
        conn = http.client.HTTPConnection("127.0.0.1", page, timeout=30)
        conn.request("GET", "/metrics")
        text = conn.getresponse().read().decode()
        conn.close()
        return text


def beside(work: typing.Callable[[], None], torc: Torc, what: str, seconds: int) -> Figures:
    """One run of the load, with something done meanwhile."""
    failed: list[BaseException] = []

    def run() -> None:
        try:
            work()
        except BaseException as error:  # said below, by the thread that reports
            failed.append(error)

    thread = threading.Thread(target=run)
    thread.start()
    figures: Figures = torc.run(what, CLIENTS, seconds)
    thread.join()
    if failed:
        raise failed[0]
    return figures


def scrape_all(torc: Torc, seconds: int) -> None:
    for _ in range(seconds):
        for page in torc.pages:
            torc.scrape(page)
        time.sleep(1)


def part_scrapes(args: argparse.Namespace, say: Say, table: Table) -> str:
    """The same load without scrapes, once more without as a control, and with them, in turn."""
    seconds, rounds = (2, 1) if args.quick else (4, min(args.rounds, 5))
    found: dict[str, list[Figures]] = {"nothing else": [], "nothing else, again": [], "a scrape of each node a second": []}
    torc = Torc(args)
    try:
        torc.run("set", CLIENTS, 2)  # keys to read
        torc.limit = RATE
        for n in range(rounds):
            for what, runs in list(found.items())[::1 if n % 2 == 0 else -1]:
                scrapes = what.startswith("a scrape")
                runs.append(beside(lambda: scrape_all(torc, seconds), torc, "get", seconds) if scrapes
                            else torc.run("get", CLIENTS, seconds))
    finally:
        torc.close()
    rows = []
    for what, runs in found.items():
        middle = [statistics.median(run[name] for run in runs) for name in ("rps", "p50_us", "p99_us", "cpu_us")]
        rows.append([what, f"{middle[0]:,.0f}", f"{middle[1] / 1000:.2f}", f"{middle[2] / 1000:.2f}", f"{middle[3]:.1f}"])
        say("  " + ", ".join(rows[-1]))
    measured = f"{MEASURED}{datetime.date.today()}, medians of {rounds} rounds of {seconds} s."
    head = ["GET, meanwhile", "req/s", "p50 ms", "p99 ms", "CPU µs a request"]
    return f"## While metrics are read\n\n{measured}\n\n" + table(head, rows)


def metrics(torc: Torc, quick: bool) -> list[list[str]]:
    scrapes = 20 if quick else 300
    began, before = time.monotonic(), cluster.cpu_seconds(torc.processes[:1])
    for _ in range(scrapes):
        text = torc.scrape(torc.pages[0])
    busy, took = cluster.cpu_seconds(torc.processes[:1]) - before, time.monotonic() - began
    before = cluster.cpu_seconds(torc.processes[:1])
    time.sleep(max(took, 1))
    idle = (cluster.cpu_seconds(torc.processes[:1]) - before) / max(took, 1) * took
    series = sum(not line.startswith("#") for line in text.splitlines())
    return [["`/metrics`: processor time of the node", f"{max(0, busy - idle) / scrapes * 1000:.1f} ms", "5 ms"],
            ["`/metrics`: series", f"{series}", "1,000"]]


def rights(torc: Torc, quick: bool) -> list[list[str]]:
    program = os.path.join(os.path.dirname(torc.args.torcd), "bench_rights")
    out = subprocess.run([program, "10"], capture_output=True, text=True, check=True).stdout
    times = []
    for i in range(5 if quick else 50):
        began = time.monotonic()
        torc.do("ACL", "SETUSER", "bench", "on", "resetkeys", f"~bench{i}:*", "+get")
        times.append((time.monotonic() - began) * 1000)
    torc.do("ACL", "DELUSER", "bench")
    return [["a command of a user with 10 patterns of keys takes longer by", f"{float(out.split('ns=')[1].split()[0]):.0f} ns", "150 ns"],
            ["a changed user is known to all nodes after (with the start of `torc`)", f"{statistics.median(times):.0f} ms", "100 ms"]]


def pauses(torc: Torc, store: str, quick: bool) -> list[list[str]]:
    """The longest write of each run, without a point in time and with one."""
    torc.limit = RATE
    torc.do("backup", "mark", store, "first")  # makes a backup, too
    longest: dict[bool, list[float]] = {False: [], True: []}
    for n in range(3 if quick else 100):
        def mark(name: str = f"pause{n}") -> None:
            time.sleep(MARK_AFTER_S)
            torc.do("backup", "mark", store, name)

        longest[False].append(torc.run("set", CLIENTS, 1)["max_us"] / 1000)
        longest[True].append(beside(mark, torc, "set", 1)["max_us"] / 1000)
    text = {marked: f"{statistics.median(ms):.0f} ms, {sorted(ms)[int(len(ms) * 0.99)]:.0f} ms" for marked, ms in longest.items()}
    return [["longest write of a second with a point in time: median, p99", text[True], "p99 50 ms"],
            ["the same without one", text[False], ""]]


def backups(torc: Torc, store: str, keys: int) -> list[list[str]]:
    """The one that is restored. What they cost is measured by backup.py."""
    torc.do("bench", "c", "--keys", str(keys), "--for", "1s")  # makes them first
    torc.do("backup", "create", store)
    again = torc.ask("backup", "create", store)
    return [["the next backup without changes writes", f"{again['new_bytes'] / 1e6:.2f} MB", "1 MB"]]


def delays(store: str) -> list[float]:
    """How long after its moment each point was stored, in seconds. Those with names are not the archive's."""
    found = []
    for folder, _, names in os.walk(os.path.join(store, "points")):
        for name in names:
            if name.endswith("Z"):
                moment = datetime.datetime.strptime(name, "%Y%m%dT%H%M%S.%fZ").replace(tzinfo=datetime.timezone.utc)
                found.append(os.stat(os.path.join(folder, name)).st_mtime - moment.timestamp())
    return found


def archive(torc: Torc, store: str, quick: bool) -> list[list[str]]:
    """While keys change."""
    every, points = ("1s", 3) if quick else ("1m", 4)
    torc.limit = RATE
    torc.do("backup", "mark", store, "first")  # makes a backup, too
    with subprocess.Popen(torc.command("backup", "archive", store, "--every", every), stdout=subprocess.DEVNULL) as process:
        try:
            deadline = time.monotonic() + ARCHIVE_S
            while len(delays(store)) < points and process.poll() is None and time.monotonic() < deadline:
                torc.run("set", CLIENTS, 2)
        finally:
            process.send_signal(signal.SIGINT)  # it is waited for, also when the load fails
    if process.returncode != 0 or len(delays(store)) < points:
        raise SystemExit(f"the archive has ended with {process.returncode}, and {len(delays(store))} of {points} points")
    return [["a point in time is stored after its moment by at most", f"{max(delays(store)):.1f} s", "15 s"]]


def restore(args: argparse.Namespace, store: str) -> list[list[str]]:
    torc = Torc(args)
    try:
        torc.do("FLUSHALL")  # the key that showed that the cluster is there
        began = time.monotonic()
        torc.do("backup", "restore", store)
        took = time.monotonic() - began
        torc.until("the count of keys", lambda: torc.ask("DBSIZE") > 0)  # the first may take longer than cluster-timeout
        rows = int(torc.ask("DBSIZE"))
    finally:
        torc.close()
    return [[f"restore of {rows:,} keys into three empty nodes", f"{rows / took:,.0f} keys/s", "100,000 keys/s"]]


def part(args: argparse.Namespace, say: Say, table: Table) -> str:
    quick = args.quick
    rows: list[list[str]] = []
    keys = 100_000 if quick else args.backup_keys

    def add(more: list[list[str]]) -> None:
        rows.extend(more)
        for row in more:
            say(f"  {row[0]}: {row[1]}")

    torc = Torc(args)
    store = os.path.join(torc.dir, "backups")
    try:
        torc.run("set", CLIENTS, 2)  # keys to read
        add(metrics(torc, quick))
        add(rights(torc, quick))
        add(pauses(torc, store + "-marks", quick))
        add(archive(torc, store + "-archive", quick))
        add(backups(torc, store, keys))
        for process in torc.processes:  # the processors are the new nodes'
            process.terminate()
            process.wait()
        add(restore(args, store))
    finally:
        torc.close()
    return ("## Operation\n\nThree nodes with `fsync everysec`, 256 partitions. Where latencies count, "
            f"{CLIENTS} clients send {RATE:,} requests a second.\n\n" + table(["what", "measured", "goal: at most, or at least"], rows))
