"""Renders labeled bar charts as SVG that is readable in light mode, dark mode and grayscale."""

from statistics import median
from xml.sax.saxutils import escape

from ..common.tables import format_number
from .labels import CASES, SYSTEMS

WIDTH, BAR_LEFT, BAR_WIDTH, LINE = 720, 130, 500, 20
STYLE = """
text { font: 13px system-ui, sans-serif; fill: #1f2328 } \
.title { font-size: 15px; font-weight: 600 } .group { font-weight: 600 }
.back { fill: #ffffff } .bar { fill: #9aa4b2 } .millrace { fill: #d9622b }
@media (prefers-color-scheme: dark) { text { fill: #e6edf3 } .back { fill: #0d1117 } \
.bar { fill: #6e7a89 } .millrace { fill: #f0824f } }
"""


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
    height = y + 14
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" '
        f'viewBox="0 0 {WIDTH} {height}" role="img" aria-label="{escape(title)}">',
        f"<style>{STYLE}</style>",
        f'<rect class="back" width="{WIDTH}" height="{height}" rx="6"/>',
    ]
    return "\n".join([*head, *shapes, "</svg>\n"])
