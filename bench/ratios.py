"""Statistics of rounds. Two servers are compared round by round, so that a slow drift in the machine's speed cancels out."""
import statistics
import typing

from parts import Figures, Result


def median(rounds: list[Figures], figure: str = "per_s") -> float:
    return statistics.median(one[figure] for one in rounds)


def cpu_us(rounds: list[Figures]) -> float:
    """Returns the mean, so that a flush in a single round counts."""
    return statistics.mean(one["cpu_us"] for one in rounds)


def digits(ratio: float) -> str:
    return f"{ratio:.3f}" if ratio < 0.1 else f"{ratio:.2f}"


class Ratio(typing.NamedTuple):
    middle: float
    low: float
    high: float

    def is_even(self) -> bool:
        """Uses the range as it is printed."""
        return round(self.low, 2) <= 1 <= round(self.high, 2)

    def text(self, emphasis: str = "**") -> str:
        return f"{emphasis}{digits(self.middle)}{emphasis} ({digits(self.low)}–{digits(self.high)})"


def paired(ours: list[Figures], theirs: list[Figures], figure: str = "per_s") -> Ratio:
    each = [one[figure] / other[figure] for one, other in zip(ours, theirs, strict=True)]
    return Ratio(statistics.median_low(each), min(each), max(each))


def median_round(ours: list[Figures], theirs: list[Figures]) -> tuple[float, float]:
    """The two rates whose ratio paired() gives. Of an even number of rounds, the lower middle one counts."""
    pairs = sorted(((one["per_s"], other["per_s"]) for one, other in zip(ours, theirs, strict=True)), key=lambda pair: pair[0] / pair[1])
    return pairs[(len(pairs) - 1) // 2]


def cpu_ratio(ours: list[Figures], theirs: list[Figures]) -> Ratio:
    return paired(ours, theirs, "cpu_us")._replace(middle=cpu_us(ours) / cpu_us(theirs))


def fastest_peer(case: Result) -> str:
    rounds: dict[str, list[Figures]] = case["rounds"]
    return max((name for name in rounds if not name.startswith("Torc")), key=lambda name: median(rounds[name]))


def to_fastest_peer(case: Result, name: str = "Torc") -> Ratio:
    return paired(case["rounds"][name], case["rounds"][fastest_peer(case)])


def by_cpu_ratio(cases: list[Result]) -> list[Result]:
    """Sorts cases of two servers. The first server's worst case comes first."""
    return sorted(cases, key=lambda case: -cpu_ratio(*case["rounds"].values()).middle)
