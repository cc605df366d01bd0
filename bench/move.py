"""A Redis under BullMQ and a fixed rate of writes moves to three nodes, as docs/moving.md describes."""
import concurrent.futures
import contextlib
import json
import pathlib
import signal
import statistics
import subprocess
import time

import jobs
from parts import NO_REWRITE, Plan, Result, bench, fill
from servers import WAIT_S, Failed, Redis, Server, TorcAsOneRedis, TorcCluster, ask, output, wait_until

KEYS = 1_000_000
TTL_EVERY = 10  # one more key, with a TTL, for so many
WRITES_PER_S = 20_000
JOBS_PER_S = 200
STEADY_ROUNDS = 6
CAUGHT_UP_MS = 1000
CATCH_UP_S_MAX = 180  # then it goes on, and the lag and the pause show the backlog


class Importer(Server):
    def __init__(self, command: list[str]) -> None:
        super().__init__("torc import --follow")
        self.commands, self.out = [command], pathlib.Path(self.dir, "out")

    def start(self) -> None:
        with self.out.open("w", encoding="utf-8") as out:
            self.processes[0] = subprocess.Popen(self.commands[0], stdout=out, process_group=0)

    def reports(self, *states: str) -> list[Result]:
        if self.processes[0].poll():
            raise Failed(f"{self.name} exited with {self.processes[0].returncode}")
        lines = map(json.loads, self.out.read_text(encoding="utf-8").split("\n")[:-1])
        return [line for line in lines if line["state"] in states]

    def has_caught_up(self) -> bool:
        return any(line["lag_ms"] < CAUGHT_UP_MS for line in self.reports("following", "equal"))

    def time_of(self, state: str) -> float:
        deadline = time.monotonic() + WAIT_S
        while not self.reports(state):
            if time.monotonic() > deadline:
                raise Failed(f"{self.name} did not say {state}")
            time.sleep(0.01)
        return time.monotonic()


def write(plan: Plan, redis: Server, queue: jobs.Application, seconds: float) -> float:
    """Returns the rate of SETs, once both loads have ended."""
    arguments = f"set --keys {plan.size(KEYS)} --rate {plan.size(WRITES_PER_S)} -c 4 -P 16 --for {seconds * 1000:.0f}ms"
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        sets, last = pool.submit(bench, plan, redis, arguments), time.monotonic() + seconds - 0.5
        while True:
            due = time.monotonic() + jobs.BACKLOG / plan.size(JOBS_PER_S)
            queue.work(0)
            if due > last:
                return float(sets.result()["per_s"])
            time.sleep(max(0, due - time.monotonic()))


def move(plan: Plan, redis: Server, torc: Server) -> Result:
    fill(plan, redis, plan.size(KEYS))
    ask(redis.ports[0], f"EVAL \"for i = 1, {plan.size(KEYS) // TTL_EVERY} do redis.call('SETEX', 'session:' .. i, 9000, i) end return 1\" 0")
    command = [plan.programs.torc, "-h", ",".join(f"127.0.0.1:{port}" for port in torc.ports), "--json",
               "import", f"redis://127.0.0.1:{redis.ports[0]}", "--all"]
    with contextlib.ExitStack() as stack:
        writers = stack.enter_context(contextlib.ExitStack())
        queue = jobs.Application(writers, "BullMQ", redis, 0)
        queue.work(0)
        began, importer = time.monotonic(), Importer([*command, "--follow"])
        stack.enter_context(importer)
        while not plan.quick and not importer.has_caught_up() and time.monotonic() < began + CATCH_UP_S_MAX * plan.scale:
            write(plan, redis, queue, plan.round_s())
        wait_until("the end of the snapshot", lambda: importer.reports("following", "equal"))
        before = importer.reports("following", "stalled", "equal")
        steady, early_bytes, cpu_s = time.monotonic(), importer.peak_bytes(), (torc.cpu_s(), importer.cpu_s())
        sets_per_s = write(plan, redis, queue, STEADY_ROUNDS * plan.round_s())
        stopped = time.monotonic()
        writers.close()
        importer_s, late_bytes = importer.cpu_s() - cpu_s[1], importer.peak_bytes()
        importer.processes[0].send_signal(signal.SIGINT)
        releasing = importer.time_of("releasing")
        torc_s = torc.cpu_s() - cpu_s[0]
        ready = importer.time_of("ready")
        lags = [line["lag_ms"] for line in importer.reports("following", "stalled", "equal")[len(before) - 1:]]
        writes = importer.reports("ready")[0]["writes"] - before[-1]["writes"]
    verdict = json.loads(output(*command, "--verify"))  # which fails if they differ
    return {"catch_up_s": steady - began, "sets_per_s": sets_per_s, "writes_per_s": writes / (stopped - steady),
            "lag_ms": statistics.median(lags), "lag_ms_max": max(lags), "torc_us": torc_s / writes * 1e6,
            "importer_us": importer_s / writes * 1e6, "early_bytes": early_bytes, "late_bytes": late_bytes,
            "pause_s": releasing - stopped, "release_s": ready - releasing, "verify_s": time.monotonic() - ready, "equal_keys": verdict["compared"]}


def measure(plan: Plan) -> Result:
    modes = {}
    for mode, cluster in ("Default settings", TorcCluster), ("`redis-mode standalone`", TorcAsOneRedis):
        with Redis("Redis", plan.programs.redis, *NO_REWRITE, "--repl-diskless-sync-delay", "0") as redis, cluster(plan.programs) as torc:
            modes[mode] = move(plan, redis, torc)
        plan.say(f"{mode}: " + ", ".join(f"{name} {figure:,.2f}" for name, figure in modes[mode].items()))
    return {"modes": modes, "jobs_per_s": plan.size(JOBS_PER_S), "ttl_keys": plan.size(KEYS) // TTL_EVERY,
            "steady_s": STEADY_ROUNDS * plan.round_s()}
