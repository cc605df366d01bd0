"""The chart of the headline. It has no background, and its colors are readable on both white and black."""
import math

from parts import Result
from ratios import fastest_peer, to_fastest_peer

TEXT, FASTER, SLOWER = "#76808c", "#2f81f7", "#db6d28"
WIDTH, PLOT_LEFT, PLOT_WIDTH = 860, 300, 310
TOP, ROW_HEIGHT = 56, 26
TITLE = "Torc's requests a second ÷ the peer's: median and range, on a logarithmic scale"


def svg(cases: list[Result]) -> str:
    """Each case has a bar from 1 to its median ratio, and a line over its range."""
    ratios = [to_fastest_peer(case) for case in cases]
    low, high = min(0.5, *(one.low for one in ratios)), max(2, *(one.high for one in ratios))
    height = TOP + len(cases) * ROW_HEIGHT

    def x(ratio: float) -> float:
        return round(PLOT_LEFT + PLOT_WIDTH * math.log(ratio / low) / math.log(high / low), 1)

    shapes = [f'<text x="8" y="20" font-size="15">{TITLE}</text>',
              f'<text x="{x(1) - 8:.1f}" y="{TOP - 10}" text-anchor="end">slower</text>',
              f'<text x="{x(1) + 8:.1f}" y="{TOP - 10}">faster</text>', f'<path d="M{x(1)} {TOP - 22}V{height}" stroke="{TEXT}"/>']
    for row, (case, ratio) in enumerate(zip(cases, ratios)):
        y, color = TOP + row * ROW_HEIGHT, TEXT if ratio.is_even() else FASTER if ratio.middle > 1 else SLOWER
        left, right = sorted((x(1), x(ratio.middle)))
        shapes += [f'<text x="8" y="{y + 14}">{case["group"]}: {case["title"]}</text>',
                   f'<rect x="{left}" y="{y}" width="{right - left:.1f}" height="18" fill="{color}" fill-opacity="0.5"/>',
                   f'<path d="M{x(ratio.low)} {y + 9}H{x(ratio.high)}" stroke="{color}" stroke-width="3"/>',
                   f'<text x="{PLOT_LEFT + PLOT_WIDTH + 16}" y="{y + 14}">{fastest_peer(case)}</text>',
                   f'<text x="{PLOT_LEFT + PLOT_WIDTH + 84}" y="{y + 14}">{ratio.text("")}</text>']
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" '
                      f'font-family="system-ui, sans-serif" font-size="14" fill="{TEXT}" role="img">',
                      f"<title>{TITLE}</title>", *shapes, "</svg>\n"])
