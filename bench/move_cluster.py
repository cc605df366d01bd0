"""A Valkey Cluster with keys of all types, under a fixed rate of writes, moves to three nodes with default settings."""
import binascii
import concurrent.futures
import json
import random
import signal
import statistics
import subprocess
import threading
import time
import typing

from move import STEADY_ROUNDS, Importer
from parts import Plan, Result
from servers import SLOTS, Failed, Server, TorcCluster, ask, free_ports

KEYS = 1_000_000
WRITES_PER_S = 5000
TICK_S = 0.02
FILL_KEYS = 2000  # of one pipeline
MASTERS = 3
COPY_S_MAX = 1800  # also for --verify
CATCH_UP_S_MAX = 60  # after the copy; then it goes on, and the lag and the pause show the backlog
VALUE = "v" * 100
MEMBERS = " ".join(f"member{i}" for i in range(5))
PAIRS = " ".join(f"{i} member{i}" for i in range(5))
# For each of 100 keys: the commands that make it, and the one that changes it.
KINDS = [*[(["SET {key} " + VALUE], "SET {key} {n}" + VALUE)] * 50,
         *[(["SETEX {key} 9000 " + VALUE], "EXPIRE {key} 9000")] * 10,
         *[(["HSET {key} " + PAIRS], "HSET {key} 0 {n}")] * 15,
         *[(["RPUSH {key} " + MEMBERS], "LSET {key} 0 {n}")] * 8,
         *[(["SADD {key} " + MEMBERS], "SADD {key} {n}")] * 8,
         *[(["ZADD {key} " + PAIRS], "ZADD {key} {n} member0")] * 8,
         (["XADD {key} * a 1"] * 5 + ["XGROUP CREATE {key} g 0"], "XGROUP SETID {key} g {n}")]


class SourceCluster(Server):
    """Masters without replicas or persistence."""

    def __init__(self, name: str, program: str) -> None:
        super().__init__(name)
        self.ports, self.buses = free_ports(MASTERS), free_ports(MASTERS)
        self.commands = [[program, "--bind", "127.0.0.1", "--port", str(port), "--save", "", "--cluster-enabled", "yes",
                          "--cluster-port", str(bus), "--cluster-config-file", f"{port}.conf"] for port, bus in zip(self.ports, self.buses)]
        self.owners = [self.ports[slot * MASTERS // SLOTS] for slot in range(SLOTS)]

    def serves(self) -> bool:
        infos = [ask(port, "CLUSTER INFO")[0].split() for port in self.ports]
        if "cluster_slots_assigned:0" in infos[0]:
            for port in self.ports:
                first = self.owners.index(port)
                ask(port, f"CLUSTER ADDSLOTSRANGE {first} {first + self.owners.count(port) - 1}", f"CLUSTER MEET 127.0.0.1 {self.ports[0]} {self.buses[0]}")
        return all("cluster_state:ok" in info for info in infos)

    def send(self, commands: typing.Iterable[tuple[int, str]]) -> None:
        """Each command is the number of its key, and a form of KINDS."""
        pipelines: dict[int, list[str]] = {port: [] for port in self.ports}
        for number, form in commands:
            key = f"key:{number}"
            pipelines[self.owners[binascii.crc_hqx(key.encode(), 0) % SLOTS]].append(form.format(key=key, n=random.getrandbits(30)))
        for port, pipeline in pipelines.items():
            ask(port, *pipeline)


def write(plan: Plan, source: SourceCluster, stop: threading.Event) -> float:
    """Returns the rate that it has reached."""
    began, count, size = time.monotonic(), 0, max(1, round(plan.size(WRITES_PER_S) * TICK_S))
    while not stop.wait(began + count / plan.size(WRITES_PER_S) - time.monotonic()):
        source.send((number, KINDS[number % len(KINDS)][1]) for number in random.choices(range(plan.size(KEYS)), k=size))
        count += size
    return count / (time.monotonic() - began)


def cores_of(source: Server, seconds: float, has_ended: typing.Callable[[], object] = lambda: False) -> float:
    """Waits, and returns the CPU that the source has used meanwhile."""
    began, cpu_s = time.monotonic(), source.cpu_s()
    while time.monotonic() < began + seconds and not has_ended():
        time.sleep(0.1)
    return (source.cpu_s() - cpu_s) / (time.monotonic() - began)


def move(plan: Plan, source: SourceCluster, command: list[str]) -> Result:
    stop, steady_s = threading.Event(), STEADY_ROUNDS * plan.round_s()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        rate = pool.submit(write, plan, source, stop)
        try:
            alone = cores_of(source, steady_s)
            began, importer = time.monotonic(), Importer([*command, "--follow"])
            with importer:
                copying = cores_of(source, COPY_S_MAX, lambda: importer.reports("following", "equal"))
                copy_s = time.monotonic() - began
                if copy_s >= COPY_S_MAX:
                    raise Failed(f"the copy: not within {COPY_S_MAX} s")
                cores_of(source, CATCH_UP_S_MAX, importer.has_caught_up)
                before = len(importer.reports("following", "stalled", "equal"))
                following = cores_of(source, steady_s)
                lags = [line["lag_ms"] for line in importer.reports("following", "stalled", "equal")[before - 1:]]
                stop.set()
                writes_per_s, stopped, peak_bytes = rate.result(), time.monotonic(), importer.peak_bytes()
                importer.processes[0].send_signal(signal.SIGINT)
                pause_s = importer.time_of("ready") - stopped
        finally:
            stop.set()
    return {"copy_s": copy_s, "writes_per_s": writes_per_s, "lag_ms": statistics.median(lags), "lag_ms_max": max(lags), "pause_s": pause_s,
            "peak_bytes": peak_bytes, "cores": alone, "added_copying": copying - alone, "added_following": following - alone}


def measure(plan: Plan) -> Result:
    source = SourceCluster("Valkey" if plan.programs.valkey else "Redis", plan.programs.valkey or plan.programs.redis)
    with source, TorcCluster(plan.programs) as torc:
        numbers = range(plan.size(KEYS))
        for first in numbers[::FILL_KEYS]:
            source.send((number, form) for number in numbers[first:first + FILL_KEYS] for form in KINDS[number % len(KINDS)][0])
        command = [plan.programs.torc, "-h", ",".join(f"127.0.0.1:{port}" for port in torc.ports), "--json",
                   "import", f"redis://127.0.0.1:{source.ports[0]}", "--all"]
        result, began = move(plan, source, command), time.monotonic()
        verdict = json.loads(subprocess.check_output([*command, "--verify"], timeout=COPY_S_MAX))  # which fails if they differ
        result |= {"verify_s": time.monotonic() - began, "equal_keys": verdict["compared"]}
    plan.say(", ".join(f"{name} {figure:,.2f}" for name, figure in result.items()))
    return result | {"source": source.name}
