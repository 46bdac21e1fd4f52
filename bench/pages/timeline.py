"""Renders latencies over time as a grid of line charts in SVG, with a logarithmic scale."""

from math import log10
from typing import NamedTuple
from xml.sax.saxutils import escape

from .chart import WIDTH, svg
from .labels import SYSTEMS

LEFT, TOP, GAP, PLOT_HEIGHT, ROW_HEIGHT = 64, 96, 24, 130, 190
# The labels of the powers of ten from 1 ms. A second without a success is drawn at the top.
LEVELS = ("1 ms", "10 ms", "100 ms", "1 s", "10 s", "never")
TICK_S = 30
STYLE = """<style>
.fault { fill: #9aa4b2; opacity: 0.2 } .grid { stroke: #9aa4b2; opacity: 0.4 }
.line { fill: none; stroke: #7d8896; stroke-width: 1.5; stroke-dasharray: 4 2 }
.line.millrace { fill: none; stroke: #d9622b; stroke-width: 2; stroke-dasharray: none }
</style>"""


class Panel(NamedTuple):
    title: str
    # Maps a system to its latency in each second, in milliseconds or None.
    lines: dict[str, list[float | None]]


def timeline_chart(title, rows, fault_seconds):
    """Returns a chart of rows of `Panel`. The range `fault_seconds` is shaded."""
    shapes = [
        STYLE,
        f'<text class="title" x="16" y="28">{escape(title)}</text>',
        '<rect class="fault" x="16" y="41" width="28" height="14"/>',
        '<text x="50" y="53">Fault</text>',
    ]
    for number, system in enumerate(rows[0][0].lines):
        x = 110 + 120 * number
        shapes += [
            f'<path class="line {system}" d="M{x} 48h28"/>',
            f'<text x="{x + 34}" y="53">{SYSTEMS[system]}</text>',
        ]

    for row_number, row in enumerate(rows):
        top = TOP + row_number * ROW_HEIGHT
        for level, label in enumerate(LEVELS):
            y = _level_y(top, level) + 4
            shapes.append(f'<text x="{LEFT - 6}" y="{y:.0f}" text-anchor="end">{label}</text>')

        width = (WIDTH - LEFT) // len(row) - GAP
        for column, panel in enumerate(row):
            shapes += _panel_shapes(panel, LEFT + column * (width + GAP), top, width, fault_seconds)
    return svg(title, shapes, height=TOP + len(rows) * ROW_HEIGHT - GAP)


def _panel_shapes(panel, left, top, width, fault_seconds):
    duration_s = max(map(len, panel.lines.values()))
    second_width = width / duration_s

    yield f'<text class="group" x="{left}" y="{top - 12}">{escape(panel.title)}</text>'
    yield (
        f'<rect class="fault" x="{left + fault_seconds.start * second_width:.1f}" y="{top}" '
        f'width="{len(fault_seconds) * second_width:.1f}" height="{PLOT_HEIGHT}"/>'
    )
    for level in range(len(LEVELS)):
        yield f'<path class="grid" d="M{left} {_level_y(top, level):.0f}h{width}"/>'

    # The axis counts from the beginning of the fault.
    for second in range(fault_seconds.start, duration_s, TICK_S):
        position = f'x="{left + second * second_width:.0f}" y="{top + PLOT_HEIGHT + 16}"'
        yield f'<text {position} text-anchor="middle">{second - fault_seconds.start} s</text>'

    for system, latencies in panel.lines.items():
        points = " ".join(
            f"{left + (second + 0.5) * second_width:.1f},{_level_y(top, _level(latency_ms)):.1f}"
            for second, latency_ms in enumerate(latencies)
        )
        yield f'<polyline class="line {system}" points="{points}"/>'


def _level(latency_ms):
    highest = len(LEVELS) - 1
    return highest if latency_ms is None else min(log10(max(latency_ms, 1)), highest)


def _level_y(top, level):
    return top + PLOT_HEIGHT * (1 - level / (len(LEVELS) - 1))
