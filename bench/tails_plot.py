"""What a server's latencies were in each second of a load, what it did meanwhile, and a picture of both as SVG: its colours can be
read on white and on black."""
import dataclasses
import math
import statistics
import typing

WORK = ("node joins", "backup", "snapshot", "AOF rewrite", "other program", "compaction", "flush")
QUIET, JUST_AFTER = "nothing else", "just after"
PERCENTILES = {"p50_us": ("p50", "#8b949e"), "p99_us": ("p99", "#2f81f7"), "p99_9_us": ("p99.9", "#e0701a")}

LEFT, WIDTH, HEIGHT = 84, 400, 110  # of a plot; LEFT: room for what is written beside it
LANE, TITLE, BELOW = 12, 22, 34


@dataclasses.dataclass(frozen=True)
class Mark:
    work: str
    begin_s: float
    end_s: float
    still_ms: float = 0  # of a backup: for so long writes waited for its moment


@dataclasses.dataclass(frozen=True)
class Second:
    """Of one command."""
    requests: int
    p50_us: float
    p99_us: float
    p99_9_us: float
    max_us: float


@dataclasses.dataclass(frozen=True)
class Threads:
    """What the server's threads had of the processors in one second."""
    shards_waited_ms: float  # for one, though it had work: a thread that answers clients
    rocksdb_ms: float  # RocksDB's own threads, that compact
    flush_ms: float  # those that flush tables

    def since(self, before: "Threads") -> "Threads":
        return Threads(*(now - then for now, then in zip(dataclasses.astuple(self), dataclasses.astuple(before))))


@dataclasses.dataclass(frozen=True)
class Course:
    title: str
    rate: int
    seconds: list[dict[str, Second]]  # by command
    marks: list[Mark]
    threads: list[Threads]  # of each second; may be shorter
    begins: list[float] = dataclasses.field(default_factory=list)  # of each second, by time.monotonic(); not kept in files

    def work(self, second: int) -> str:
        """All that was under way; but flushes, which are short and come with everything else, count only where they were alone."""
        under_way = {mark.work for mark in self.marks if mark.begin_s < second + 1 and mark.end_s > second}
        just_after = any(second - 1 < mark.end_s <= second for mark in self.marks)
        if len(under_way) > 1:
            under_way.discard("flush")
        return " and ".join(work for work in WORK if work in under_way) or (JUST_AFTER if just_after else QUIET)

    def works(self) -> list[str]:
        """What there was, the quiet first and what came together last."""
        found = {self.work(i) for i in range(len(self.seconds))} - {JUST_AFTER}
        return sorted(found, key=lambda work: (work != QUIET, " and " in work, -WORK.index(work) if work in WORK else 0, work))

    def then(self, later: "Course") -> "Course":
        """Both, one after the other."""
        count = len(self.seconds)
        moved = [dataclasses.replace(mark, begin_s=mark.begin_s + count, end_s=mark.end_s + count) for mark in later.marks]
        return dataclasses.replace(self, seconds=self.seconds + later.seconds, marks=self.marks + moved,
                                   threads=self.threads[:count] + later.threads, begins=self.begins + later.begins)

    def waited_ms(self, work: str) -> float:
        """Median of how long shards waited for a processor in a second with that work. 0: unknown."""
        values = [threads.shards_waited_ms for i, threads in enumerate(self.threads) if self.work(i) == work]
        return statistics.median(values) if values else 0

    def during(self, work: str) -> list[dict[str, Second]]:
        return [second for i, second in enumerate(self.seconds) if self.work(i) == work]

    def median(self, work: str, command: str, key: str) -> float:
        """Of the seconds with that work. 0: there was none."""
        values: list[float] = [getattr(second[command], key) for second in self.during(work)]
        return statistics.median(values) if values else 0


class Scale:
    """Latencies, by their logarithm, from `top` pixels at the most to HEIGHT below it."""

    def __init__(self, courses: typing.Sequence[Course]) -> None:
        values = [value for course in courses for second in course.seconds for figures in second.values()
                  for value in (figures.p50_us, figures.p99_9_us) if value > 0]
        self.least, self.most = math.floor(math.log10(min(values))), math.ceil(math.log10(max(values)))

    def y(self, top: float, us: float) -> float:
        share = (math.log10(max(us, math.pow(10, self.least))) - self.least) / max(1, self.most - self.least)
        return top + HEIGHT * (1 - share)


def text(x: float, y: float, words: str, anchor: str = "start", colour: str = "#7d8590") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" fill="{colour}">{words}</text>'


def line(points: list[tuple[float, float]], colour: str, more: str = "") -> str:
    path = " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
    return f'<polyline points="{path}" fill="none" stroke="{colour}" {more}/>'


def plot(course: Course, command: str, left: float, top: float, scale: Scale) -> list[str]:
    """One command's latencies, the quiet ones as dashes, and below them a lane for each kind of work."""
    count = len(course.seconds)
    step = WIDTH / count
    out = [text(left, top - 6, f"{course.title}, {command}")]
    for power in range(scale.least, scale.most + 1):
        y = scale.y(top, math.pow(10, power))
        out += [line([(left, y), (left + WIDTH, y)], "#7d8590", 'stroke-opacity=".3"'),
                text(left - 5, y + 4, f"{math.pow(10, power - 3):g} ms", "end")]
    lanes = [work for work in WORK if any(mark.work == work for mark in course.marks)]
    for mark in course.marks:
        begin, end = (min(max(at, 0), count) * step for at in (mark.begin_s, mark.end_s))
        y = top + HEIGHT + 9 + lanes.index(mark.work) * LANE
        width = max(end - begin, 1)
        out += [f'<rect x="{left + begin:.1f}" y="{top}" width="{width:.1f}" height="{HEIGHT}" fill="#7d8590" fill-opacity=".15"/>',
                f'<rect x="{left + begin:.1f}" y="{y}" width="{width:.1f}" height="{LANE - 4}" fill="#7d8590"/>']
    out += [text(left - 5, top + HEIGHT + 17 + i * LANE, work, "end") for i, work in enumerate(lanes)]
    for key, (_, colour) in PERCENTILES.items():
        quiet = scale.y(top, course.median(QUIET, command, key))
        out += [line([(left, quiet), (left + WIDTH, quiet)], colour, 'stroke-dasharray="2 4"'),
                line([((i + 0.5) * step + left, scale.y(top, getattr(second[command], key)))
                      for i, second in enumerate(course.seconds)], colour, 'stroke-width="1.5"')]
    bottom = top + HEIGHT + 18 + len(lanes) * LANE
    out += [text(left + at * step, bottom, f"{at} s", "middle") for at in range(0, count + 1, 10 if count <= 60 else 20)]
    return out


def draw(courses: typing.Sequence[Course]) -> str:
    """A row for each server, a column for each command."""
    scale, top, out = Scale(courses), 20 + TITLE, list[str]()
    for i, (name, colour) in enumerate(PERCENTILES.values()):
        out.append(text(LEFT + i * 60, 14, f"— {name}", colour=colour))
    out.append(text(LEFT + 180, 14, "of each second; dashes: median of the seconds in which the server did nothing else"))
    for course in courses:
        for column, command in enumerate(("GET", "SET")):
            out += plot(course, command, LEFT + column * (WIDTH + LEFT), top, scale)
        top += HEIGHT + len({mark.work for mark in course.marks}) * LANE + BELOW + TITLE
    width = 2 * (LEFT + WIDTH) + 16
    return (f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {top - TITLE}" font-family="sans-serif" font-size="11">\n' +
            "\n".join(out) + "\n</svg>\n")
