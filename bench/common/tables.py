"""Statistics, and their formatting as Markdown."""

from statistics import median

from harness.installed import KAFKA_VERSION

KAFKA = f"Kafka {KAFKA_VERSION}"


def percentile(values, percent):
    return sorted(values)[len(values) * percent // 100] if values else 0.0


def ratios(values, baseline):
    """Divides two dictionaries {round: value}, in the rounds that both have."""
    return {number: values[number] / baseline[number] for number in values if baseline.get(number)}


def format_number(value):
    if value >= 100:
        return f"{value:,.0f}"
    return f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def spread(values, style=None):
    """Formats values as `median (min to max)`. `style` is a format specification."""
    if not (values := list(values)):
        return "-"
    middle, low, high = (
        format(value, style) if style else format_number(value)
        for value in (median(values), min(values), max(values))
    )
    return middle if len(values) == 1 else f"{middle} ({low} to {high})"


def table(header, rows):
    lines = [f"| {' | '.join(map(str, cells))} |" for cells in (header, *rows)]
    return "\n".join([lines[0], "|---" * len(header) + "|", *lines[1:]])


def print_result(name, value):
    print(f"{name:48} {value}", flush=True)


def print_results(case, results):
    """Prints each of {name: number} on a line that begins with the case."""
    for name, value in results.items():
        text = f"{value:,}" if isinstance(value, int) else format_number(value)
        print(f"{case}: {name:44} {text}", flush=True)
