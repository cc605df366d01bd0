"""The charts of the headline and the sweep. They have no background, and their colors are readable on both white and black."""
import math

from parts import Result
from ratios import Ratio, by_cpu_ratio, cpu_ratio, fastest_peer, to_fastest_peer

TEXT, BETTER, WORSE = "#76808c", "#2f81f7", "#db6d28"
WIDTH, PLOT_LEFT, PLOT_WIDTH = 980, 420, 310
TOP, ROW_HEIGHT = 56, 26


def headline(cases: list[Result]) -> str:
    return svg("Torc's requests a second ÷ the peer's: median and range, on a logarithmic scale", ("slower", "faster"), (WORSE, BETTER),
               [(f"{case['group']}: {case['title']}", fastest_peer(case), to_fastest_peer(case)) for case in cases])


def sweep(cases: list[Result]) -> str:
    return svg("Torc's CPU time a request ÷ Valkey's: mean and range, on a logarithmic scale", ("less", "more"), (BETTER, WORSE),
               [(case["title"], "", cpu_ratio(*case["rounds"].values())) for case in by_cpu_ratio(cases)])


def svg(title: str, sides: tuple[str, str], colors: tuple[str, str], rows: list[tuple[str, str, Ratio]]) -> str:
    """A row has a label, a peer, a bar from 1 to its ratio, and a line over its range. `sides` and `colors` are for below and above 1."""
    low, high = min(0.5, *(one.low for *_, one in rows)), max(2, *(one.high for *_, one in rows))
    height = TOP + len(rows) * ROW_HEIGHT

    def x(ratio: float) -> float:
        return round(PLOT_LEFT + PLOT_WIDTH * math.log(ratio / low) / math.log(high / low), 1)

    shapes = [f'<text x="8" y="20" font-size="15">{title}</text>',
              f'<text x="{x(1) - 8:.1f}" y="{TOP - 10}" text-anchor="end">{sides[0]}</text>',
              f'<text x="{x(1) + 8:.1f}" y="{TOP - 10}">{sides[1]}</text>', f'<path d="M{x(1)} {TOP - 22}V{height}" stroke="{TEXT}"/>']
    for row, (label, peer, ratio) in enumerate(rows):
        y, color = TOP + row * ROW_HEIGHT, TEXT if ratio.is_even() else colors[ratio.middle > 1]
        left, right = sorted((x(1), x(ratio.middle)))
        shapes += [f'<text x="8" y="{y + 14}">{label}</text>',
                   f'<rect x="{left}" y="{y}" width="{right - left:.1f}" height="18" fill="{color}" fill-opacity="0.5"/>',
                   f'<path d="M{x(ratio.low)} {y + 9}H{x(ratio.high)}" stroke="{color}" stroke-width="3"/>',
                   f'<text x="{PLOT_LEFT + PLOT_WIDTH + 16}" y="{y + 14}">{peer}</text>',
                   f'<text x="{PLOT_LEFT + PLOT_WIDTH + 84}" y="{y + 14}">{ratio.text("")}</text>']
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" '
                      f'font-family="system-ui, sans-serif" font-size="14" fill="{TEXT}" role="img">',
                      f"<title>{title}</title>", *shapes, "</svg>\n"])
