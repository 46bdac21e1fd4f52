"""Renders the opening page of docs/performance, with the rows of SUMMARY as a chart and a table.

The prose is in overview.template. Its conclusions, and the figures that it quotes from other pages,
are written by hand.
"""

from pathlib import Path
from statistics import median

from ..common.tables import format_number, ratios, table
from .chart import Ratio, ratio_chart
from .labels import HIGHER_IS_BETTER, SUMMARY, SYSTEMS

TEMPLATE = Path(__file__).with_name("overview.template")
COLUMNS = ("kafka", "kafka-synced", "millrace")


def table_row(label, by_system, ratio):
    winner = "millrace" if ratio.is_win else "kafka"
    cells = {
        system: format_number(median(rounds.values())) if rounds else "-"
        for system, rounds in by_system.items()
    }
    cells[winner] = f"**{cells[winner]}**"
    return [label, *cells.values(), format_number(ratio.value)]


def write_overview(directory, data):
    bars, rows = {}, []
    for case, measure, label, unit in SUMMARY:
        measured = data["figures"].get(case, {})
        by_system = {system: measured.get(system, {}).get(measure, {}) for system in COLUMNS}
        if by_round := ratios(by_system["millrace"], by_system["kafka"]):
            value = median(by_round.values())
            is_win = value > 1 if measure in HIGHER_IS_BETTER else value < 1
            bars[label] = Ratio(value, is_win)
            rows.append(table_row(f"{label}, {unit}", by_system, bars[label]))

    fields = data | {
        "table": table(["", *map(SYSTEMS.get, COLUMNS), "Millrace to Kafka"], rows),
        "note": f"\n\n> {data['note']}" if "note" in data else "",
    }
    (directory / "summary.svg").write_text(ratio_chart(bars))
    (directory / "README.md").write_text(TEMPLATE.read_text().format_map(fields))
