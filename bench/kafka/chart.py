"""Renders labeled bar charts as SVG that is readable in light mode, dark mode and grayscale."""

from xml.sax.saxutils import escape

WIDTH, BAR_LEFT, BAR_WIDTH, LINE = 720, 130, 500, 20
STYLE = """
text { font: 13px system-ui, sans-serif; fill: #1f2328 } .title { font-size: 15px; font-weight: 600 } .group { font-weight: 600 }
.back { fill: #ffffff } .bar { fill: #9aa4b2 } .millrace { fill: #d9622b }
@media (prefers-color-scheme: dark) { text { fill: #e6edf3 } .back { fill: #0d1117 } .bar { fill: #6e7a89 } .millrace { fill: #f0824f } }
"""


def bars(title, groups, number):
    """Returns the SVG. `groups` is a list of (name, bars), and a bar is (CSS class, label, value)."""
    largest = max(value for _, entries in groups for _, _, value in entries) or 1
    shapes, y = [f'<text class="title" x="16" y="28">{escape(title)}</text>'], 34
    for name, entries in groups:
        y += LINE + 4
        shapes.append(f'<text class="group" x="16" y="{y}">{escape(name)}</text>')
        for kind, label, value in entries:
            y += LINE
            width = max(1, round(value / largest * BAR_WIDTH))
            shapes.append(
                f'<text x="{BAR_LEFT - 8}" y="{y}" text-anchor="end">{escape(label)}</text>'
            )
            shapes.append(
                f'<rect class="bar {kind}" x="{BAR_LEFT}" y="{y - 12}" width="{width}" height="15" rx="2"/>'
            )
            shapes.append(f'<text x="{BAR_LEFT + width + 6}" y="{y}">{number(value)}</text>')
        y += 6
    height = y + 14
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" role="img" aria-label="{escape(title)}">'
    return "\n".join(
        [
            head,
            f"<style>{STYLE}</style>",
            f'<rect class="back" width="{WIDTH}" height="{height}" rx="6"/>',
            *shapes,
            "</svg>\n",
        ]
    )
