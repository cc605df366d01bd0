"""What a backup of everything costs: how fast it is stored, and what writes notice of it. A part of bench/run.

Three nodes on this machine. Writes come at a fixed rate, in turns without a backup and while one follows the other, each stored
anew. Beside their latencies stands how long the threads that serve clients were ready to run and had no processor
(/proc/PID/task/TID/schedstat)."""
import argparse
import os
import shutil
import statistics
import subprocess
import threading
import time
import typing

from operate import CLIENTS, RATE, Say, Table, Torc

ROW_BYTES = 18 + 100
SHARDS, FLUSHES, READS, PACKER = "torc-shard", "torc-flush", "torc-read", "torc"


class Threads(dict[str, tuple[float, float]]):
    """By name: seconds on a processor, and waited for one, of all processes."""

    @classmethod
    def now(cls, processes: typing.Iterable[subprocess.Popen[bytes]]) -> "Threads":
        found = cls()
        for process in processes:
            folder = f"/proc/{process.pid}/task"
            for task in os.listdir(folder):
                try:
                    with open(f"{folder}/{task}/comm", encoding="utf-8") as file:
                        name = file.read().strip().rstrip("0123456789-")
                    with open(f"{folder}/{task}/schedstat", encoding="utf-8") as file:
                        ran, waited = (int(word) / 1e9 for word in file.read().split()[:2])
                except (FileNotFoundError, ProcessLookupError):  # it has ended
                    continue
                before = found.get(name, (0.0, 0.0))
                found[name] = before[0] + ran, before[1] + waited
        return found

    def since(self, before: "Threads") -> "Threads":
        return Threads({name: (ran - before.get(name, (0, 0))[0], waited - before.get(name, (0, 0))[1])
                        for name, (ran, waited) in self.items()})


class Made(typing.NamedTuple):
    seconds: float
    bytes_per_s: float  # of keys and values
    threads: Threads    # torc among them


def create(torc: Torc) -> Made:
    """Stores everything anew."""
    store = os.path.join(torc.dir, "backup")
    shutil.rmtree(store, ignore_errors=True)
    before, children, began = Threads.now(torc.processes), os.times(), time.monotonic()
    made = torc.ask("backup", "create", store)
    took, after = time.monotonic() - began, os.times()
    threads = Threads.now(torc.processes).since(before)
    threads[PACKER] = after.children_user + after.children_system - children.children_user - children.children_system, 0
    return Made(took, made["keys"] * ROW_BYTES / took, threads)


def beside(torc: Torc, seconds: int, backups: bool) -> dict[str, float]:
    """Writes: their latencies, and how much of the time the threads that serve them waited for a processor."""
    end, made = time.monotonic() + seconds - 0.5, 0

    def run() -> None:
        nonlocal made
        while backups and time.monotonic() < end:
            create(torc)
            made += 1

    thread, before, began = threading.Thread(target=run), Threads.now(torc.processes), time.monotonic()
    thread.start()
    figures: dict[str, float] = torc.run("set", CLIENTS, seconds)
    thread.join()
    if backups and made == 0:
        raise SystemExit("no backup was made beside the writes")
    figures["waited"] = Threads.now(torc.processes).since(before)[SHARDS][1] / (time.monotonic() - began) / len(torc.processes)
    return figures


def measure(torc: Torc, keys: int, rounds: int, seconds: int, say: Say) -> list[list[str]]:
    torc.ask("bench", "c", "--keys", str(keys), "--for", "1s")  # makes them first
    rows = []
    for what in f"a backup of {keys:,} keys that were just written", "the next one, stored anew":
        made = create(torc)
        spent = ", ".join(f"{name} {made.threads[name][0]:.2f} s" for name in (PACKER, READS, FLUSHES, SHARDS))
        rows.append([what, f"{made.bytes_per_s / 1e6:.0f} MB/s", "100 MB/s"])
        rows.append([f"its {made.seconds:.2f} s: processor time of `torc`, and of the nodes' threads", spent, ""])
    for port in torc.ports:  # all of that is flushed: from here on only what the load writes
        subprocess.run(["redis-cli", "-p", str(port), "SAVE"], stdout=subprocess.DEVNULL, check=True)
    torc.limit = RATE
    torc.run("set", CLIENTS, 1)
    turns: dict[bool, list[dict[str, float]]] = {False: [], True: []}
    for _ in range(rounds):
        for backups, figures in turns.items():
            figures.append(beside(torc, seconds, backups))
            say(f"  {'with' if backups else 'without'} backups: p99 {figures[-1]['p99_us'] / 1000:.2f} ms")
    quiet, busy = ({key: statistics.median(f[key] for f in figures) for key in ("p99_us", "waited")} for figures in turns.values())
    ratios = sorted(b["p99_us"] / q["p99_us"] for q, b in zip(*turns.values()))
    return [*rows,
            ["p99 of SET without backups, and while one follows the other",
             f"{quiet['p99_us'] / 1000:.2f} ms, {busy['p99_us'] / 1000:.2f} ms; turn by turn {statistics.median(ratios):.2f} times "
             f"({ratios[0]:.2f} to {ratios[-1]:.2f})", "1.5 times"],
            ["threads that serve clients wait for a processor", f"{quiet['waited']:.0%} of the time, {busy['waited']:.0%}", ""]]


def part(args: argparse.Namespace, say: Say, table: Table) -> str:
    keys, rounds, seconds = (100_000, 1, 2) if args.quick else (args.backup_keys, args.rounds, 5)
    torc = Torc(args)
    try:
        rows = measure(torc, keys, rounds, seconds, say)
    finally:
        torc.close()
    return "## Backups\n\n" + table(["what", "measured", "goal: at least, or at most"], rows)
