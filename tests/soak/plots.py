"""Plots over the time of a run, as one SVG. The compared quarters are shaded."""

import itertools
import math
from html import escape

from samples import Sample

COLOURS = ["#0072b2", "#d55e00", "#009e73"]
COLUMNS, WIDTH, HEIGHT = 3, 500, 220
LEFT, RIGHT, TOP, BOTTOM = 50, 475, 46, 190

# The samples of each line, by its name.
Lines = dict[str, list[Sample]]


def round_up(value: float) -> float:
    power = 10.0 ** math.floor(math.log10(value))
    return next(step * power for step in (1, 1.2, 1.6, 2, 3, 4, 6, 8, 10, 12) if step * power >= value)


def plot(title: str, lines: Lines, seconds: float) -> str:
    top = round_up(max((it.value for line in lines.values() for it in line), default=0) or 1)

    def x(share: float) -> float:
        return round(LEFT + (RIGHT - LEFT) * share, 1)

    def y(share: float) -> float:
        return round(BOTTOM - (BOTTOM - TOP) * share, 1)

    parts = [f'<text x="{LEFT}" y="20" font-weight="bold">{escape(title)}</text>']
    parts += [f'<path d="M{x(start)} {TOP}H{x(start + 0.25)}V{BOTTOM}H{x(start)}" fill="#f0f0f0"/>' for start in (0.25, 0.75)]
    for share in 0, 0.25, 0.5, 0.75, 1:
        parts += [
            f'<path d="M{LEFT} {y(share)}H{RIGHT}" stroke="#ccc"/>',
            f'<text x="{LEFT - 5}" y="{y(share) + 4}" text-anchor="end">{top * share:g}</text>',
            f'<text x="{x(share)}" y="{BOTTOM + 16}" text-anchor="middle">{seconds * share / 60:g} min</text>',
        ]
    for number, (name, colour) in enumerate(zip(sorted(lines), itertools.cycle(COLOURS))):
        points = [f"{x(it.at / seconds)},{y(it.value / top)}" for it in lines[name]]
        dots = "".join(f"M{point}h0" for point in points)
        parts += [
            f'<text x="{x(number / len(COLOURS))}" y="37" fill="{colour}">{escape(name)}</text>',
            f'<polyline points="{" ".join(points)}" fill="none" stroke="{colour}"/>',
            f'<path d="{dots}" stroke="{colour}" stroke-width="3" stroke-linecap="round"/>',
        ]
    return "\n".join(parts)


def svg(plots: dict[str, Lines], seconds: float) -> str:
    size = f'width="{COLUMNS * WIDTH}" height="{math.ceil(len(plots) / COLUMNS) * HEIGHT}"'
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="12"><rect {size} fill="white"/>']
    for number, (title, lines) in enumerate(plots.items()):
        row, column = divmod(number, COLUMNS)
        parts.append(f'<g transform="translate({column * WIDTH} {row * HEIGHT})">{plot(title, lines, seconds)}</g>')
    return "\n".join([*parts, "</svg>\n"])
