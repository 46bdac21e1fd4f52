"""Renders labeled bar charts as SVG that is readable in light mode, dark mode and grayscale."""

from math import log
from statistics import median
from typing import NamedTuple
from xml.sax.saxutils import escape

from ..common.tables import format_number
from .labels import CASES, SYSTEMS

WIDTH, BAR_LEFT, BAR_WIDTH, LINE = 720, 130, 500, 20
# The position of the ratio 1 in a ratio chart, and the length of the longest bar.
RATIO_AXIS, RATIO_WIDTH = 540, 115
STYLE = """
text { font: 13px system-ui, sans-serif; fill: #1f2328 } \
.title { font-size: 15px; font-weight: 600 } .group { font-weight: 600 }
.back { fill: #ffffff } .bar { fill: #9aa4b2 } .millrace { fill: #d9622b } \
.loss { fill: #2f7ed8 }
@media (prefers-color-scheme: dark) { text { fill: #e6edf3 } .back { fill: #0d1117 } \
.bar { fill: #6e7a89 } .millrace { fill: #f0824f } .loss { fill: #58a6ff } }
"""


class Ratio(NamedTuple):
    """Millrace's figure divided by Kafka's, and whether Millrace's is the better one."""

    value: float
    is_win: bool


def bar_chart(title, cases):
    """Returns a chart of the medians in {case: {system: {round: value}}}."""
    largest = max(median(rounds.values()) for case in cases.values() for rounds in case.values())
    shapes, y = [f'<text class="title" x="16" y="28">{escape(title)}</text>'], 34
    for case, by_system in cases.items():
        y += LINE + 4
        shapes.append(f'<text class="group" x="16" y="{y}">{escape(CASES[case])}</text>')
        for system, rounds in by_system.items():
            y += LINE
            value = median(rounds.values())
            width = max(1, round(value / (largest or 1) * BAR_WIDTH))
            shapes += [
                f'<text x="{BAR_LEFT - 8}" y="{y}" text-anchor="end">{SYSTEMS[system]}</text>',
                f'<rect class="bar {system}" x="{BAR_LEFT}" y="{y - 12}" width="{width}" '
                'height="15" rx="2"/>',
                f'<text x="{BAR_LEFT + width + 6}" y="{y}">{format_number(value)}</text>',
            ]
        y += 6
    return svg(title, shapes, height=y + 14)


def ratio_chart(ratios):
    """Returns a chart of {label: Ratio}, with Millrace's wins to the right and losses to the left.

    The scale is logarithmic, so that a win and a loss by the same factor have the same length.
    """
    title = "Ratio of Millrace to Apache Kafka with its defaults"
    shapes = [
        f'<text class="title" x="16" y="28">{title}</text>',
        '<text x="16" y="52">Logarithmic scale. The line marks equal results.</text>',
        f'<text class="group" x="{RATIO_AXIS - 10}" y="52" text-anchor="end">Kafka is better</text>',
        f'<text class="group" x="{RATIO_AXIS + 10}" y="52">Millrace is better</text>',
    ]

    longest = max((abs(log(ratio.value)) for ratio in ratios.values()), default=0)
    y = 56
    for label, ratio in ratios.items():
        y += LINE + 6
        width = max(1, round(abs(log(ratio.value)) / (longest or 1) * RATIO_WIDTH))
        if ratio.is_win:
            style, left = "millrace", RATIO_AXIS
            position = f'x="{left + width + 6}"'
        else:
            style, left = "loss", RATIO_AXIS - width
            position = f'x="{left - 6}" text-anchor="end"'
        shapes += [
            f'<text x="16" y="{y}">{escape(label)}</text>',
            f'<rect class="{style}" x="{left}" y="{y - 12}" width="{width}" height="15"/>',
            f'<text {position} y="{y}">{format_number(ratio.value)}&#215;</text>',
        ]

    shapes.append(f'<rect class="bar" x="{RATIO_AXIS}" y="40" width="1" height="{y - 30}"/>')
    return svg(title, shapes, height=y + 22)


def svg(title, shapes, height):
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" '
        f'viewBox="0 0 {WIDTH} {height}" role="img" aria-label="{escape(title)}">',
        f"<style>{STYLE}</style>",
        f'<rect class="back" width="{WIDTH}" height="{height}" rx="6"/>',
    ]
    return "\n".join([*head, *shapes, "</svg>\n"])
