#!/usr/bin/env python3
"""Draws the charts of docs/reference/performance.md from its tables."""

from collections.abc import Iterator
from html import escape
from math import log10
from pathlib import Path

PAGE = Path(__file__).resolve().parent.parent / "docs/reference/performance.md"
RATE, CPU = "records/s", "CPU µs per record"
# In pixels. UNIT is the length of a bar at which Klamm equals Kafka.
WIDTH, TOP, ROW, UNIT = 870, 64, 28, 100
# The latency chart: its origin, a factor of ten, and the highest rate.
LEFT, BOTTOM, DECADE, SPAN = 80, 290, 60, 660
SYSTEMS = {"Klamm": "#1a66b3", "Kafka": "#c25a00"}


def medians(page: str, section: str, measure: str) -> dict[str, list[float]]:
    """Klamm's and Kafka's, for each load that has this measure."""
    table = page.split(f"<!-- {section}:")[1].split("<!-- end of")[0]
    by_load = {}
    for row in table.splitlines():
        load, found, cells = row.removeprefix("| ").partition(f": {measure} |")
        if found:
            figures = [cell.split()[0] for cell in cells.split("|")[:2]]
            by_load[load] = [float(figure.replace(",", "")) for figure in figures]
    return by_load


def ratios(page: str, measure: str) -> dict[str, float]:
    """Klamm's median divided by Kafka's, for each load that has this measure."""
    by_load = medians(page, "one-node", measure)
    return {load: klamm / kafka for load, (klamm, kafka) in by_load.items()}


def text(x: float, y: float, words: str, anchor: str = "start") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}">{escape(words)}</text>'


def panel(x: int, title: str, values: list[float]) -> Iterator[str]:
    yield text(x, TOP - 12, title)
    for row, value in enumerate(values):
        y, length = TOP + row * ROW, round(value * UNIT)
        yield f'<rect x="{x}" y="{y}" width="{length}" height="20" fill="#9cc7f0"/>'
        yield text(x + 5, y + 15, f"{value:.2f}")
    bottom = TOP + len(values) * ROW
    yield f'<path d="M{x + UNIT} {TOP - 4}V{bottom}" stroke="#222"/>'
    yield text(x + UNIT, bottom + 16, "Kafka = 1", "middle")


def frame(height: int, title: str) -> Iterator[str]:
    size = f'width="{WIDTH}" height="{height}"'
    font = 'font-family="sans-serif" font-size="13"'
    yield f'<svg xmlns="http://www.w3.org/2000/svg" {size} {font} fill="#222">'
    # An opaque background keeps the chart legible on dark pages.
    yield f'<rect {size} rx="6" fill="#fff"/>'
    yield text(16, 24, title)


def chart(page: str) -> Iterator[str]:
    rates, cpu = ratios(page, RATE), ratios(page, CPU)
    title = "Klamm relative to Apache Kafka: one node, medians"
    yield from frame(TOP + len(rates) * ROW + 30, title)
    for row, load in enumerate(rates):
        yield text(310, TOP + row * ROW + 15, load, "end")
    yield from panel(320, "Throughput (higher is better)", list(rates.values()))
    yield from panel(560, "CPU per record (lower is better)", [cpu[k] for k in rates])
    yield "</svg>\n"


def latency_chart(page: str) -> Iterator[str]:
    rates = medians(page, "latency", RATE)
    latencies = medians(page, "latency", "read, p99, ms")
    rate_max = round(max(max(pair) for pair in rates.values()))
    yield from frame(BOTTOM + 50, "Time from producer to consumer, p99")
    for power in range(5):
        level = BOTTOM - power * DECADE
        yield f'<path d="M{LEFT} {level}h{SPAN}" stroke="#ddd"/>'
        yield text(LEFT - 8, level + 4, f"{10**power:,} ms", "end")
    for rate in range(0, rate_max + 1, 25_000):
        yield text(LEFT + rate / rate_max * SPAN, BOTTOM + 18, f"{rate:,}", "middle")
    yield text(LEFT + SPAN / 2, BOTTOM + 38, "Records of 1 KiB per second", "middle")
    for column, (system, colour) in enumerate(SYSTEMS.items()):
        points = []
        for load in rates:
            x = round(LEFT + rates[load][column] / rate_max * SPAN)
            y = round(BOTTOM - log10(latencies[load][column]) * DECADE)
            points.append(f"{x},{y}")
            yield f'<circle cx="{x}" cy="{y}" r="4" fill="{colour}"/>'
        yield f'<polyline points="{" ".join(points)}" stroke="{colour}" fill="none"/>'
        yield f'<g fill="{colour}">{text(SPAN + 70 * column, 24, f"● {system}")}</g>'
    yield "</svg>\n"


if __name__ == "__main__":
    for name, draw in [("performance.svg", chart), ("latency.svg", latency_chart)]:
        svg = "\n".join(draw(PAGE.read_text(encoding="utf-8")))
        PAGE.with_name(name).write_text(svg, encoding="utf-8")
