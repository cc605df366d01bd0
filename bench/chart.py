"""The chart of the standalone comparison. It has no background, and its colors are readable on both white and black."""
from parts import Result
from report import median

TEXT = "#76808c"
COLORS = {"Torc": "#2f81f7", "Redis": "#8b949e", "Valkey": "#8b949e"}
PANEL_WIDTH, BAR_LEFT, BAR_WIDTH = 380, 58, 220
TOP, ROW_HEIGHT, PANEL_SPACE = 40, 24, 44


def panel(case: Result, left: int, top: int, longest: float) -> list[str]:
    shapes = [f'<text x="{left}" y="{top + 14}" font-weight="bold">{case["title"]}</text>']
    for row, (name, rounds) in enumerate(case["rounds"].items(), start=1):
        y, width = top + row * ROW_HEIGHT, BAR_WIDTH * median(rounds) / longest
        shapes += [f'<text x="{left}" y="{y + 14}">{name}</text>',
                   f'<rect x="{left + BAR_LEFT}" y="{y}" width="{width:.1f}" height="18" rx="2" fill="{COLORS[name]}"/>',
                   f'<text x="{left + BAR_LEFT + width + 6:.1f}" y="{y + 14}">{median(rounds):,.0f}</text>']
    return shapes


def svg(cases: list[Result]) -> str:
    """Two cases side by side in each row. The bars of a row share one scale, which starts at zero."""
    row_height = PANEL_SPACE + ROW_HEIGHT * len(cases[0]["rounds"])
    rows = [cases[first:first + 2] for first in range(0, len(cases), 2)]
    shapes = ['<text x="8" y="20" font-size="15">Requests a second on one shard, log synced once a second. Each row has its own scale.</text>']
    for row, pair in enumerate(rows):
        longest = max(median(rounds) for case in pair for rounds in case["rounds"].values())
        for column, case in enumerate(pair):
            shapes += panel(case, 8 + column * PANEL_WIDTH, TOP + row * row_height, longest)
    width, height = 2 * PANEL_WIDTH, TOP + len(rows) * row_height - 16
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" '
                      f'font-family="system-ui, sans-serif" font-size="14" fill="{TEXT}" role="img">',
                      "<title>Requests a second of GET and SET</title>", *shapes, "</svg>\n"])
