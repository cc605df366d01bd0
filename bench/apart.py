"""What a machine with a processor to spare would show, measured on one with two. A part of bench/run.

The threads that serve clients share one processor with the load generator; whatever else the server does gets another one. So
what clients then notice of that work is the server's doing, not the scheduler's."""
import contextlib
import os
import typing

EVERY = sorted(os.sched_getaffinity(0))
SERVING, SPARE = {EVERY[0]}, {EVERY[-1]}
SERVES = ("torc-shard", "redis-server")


def threads(pid: int) -> typing.Iterator[tuple[int, str]]:
    for task in os.listdir(f"/proc/{pid}/task"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # it has ended
            with open(f"/proc/{pid}/task/{task}/comm", encoding="utf-8") as file:
                name = file.read().strip()
            yield int(task), name


def place(pid: int, apart: bool = True) -> None:
    """Each thread that the process has now. Those that it starts later stay with the one that starts them."""
    for thread, name in threads(pid):
        with contextlib.suppress(ProcessLookupError):
            os.sched_setaffinity(thread, EVERY if not apart else SERVING if name.startswith(SERVES) else SPARE)


@contextlib.contextmanager
def on(processors: typing.Iterable[int]) -> typing.Iterator[None]:
    """For the calling thread, and for the threads and programs that it starts meanwhile."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, processors)
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)
