"""Writes benchmark results into docs/reference/performance.md and its chart (--update-manual).

The page has a block for each part in COLUMNS, between <!-- part --> and <!-- END -->."""
import pathlib

from chart import Chart

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/reference/performance.md"
CHART = PAGE.with_name("throughput.svg")
COLUMNS = {
    "throughput": ["Nodes", "Command", "Pipeline", "Redis req/s", "Hamok req/s", "Ratio",
                   "Redis CPU µs", "Hamok CPU µs", "Ratio"],
    "failover": ["Failovers", "Median", "Fastest", "Slowest"],
    "transfer": ["Cause", "Median ms", "Longest ms"],
    "snapshot": ["Nodes", "Command", "Normally, ms", "During the snapshot, ms", "Ratio"],
    "memory": ["Data", "Redis", "Hamok", "Ratio"],
    "field-memory": ["Data", "Redis 8.8", "Hamok", "Ratio"],
    "restart": ["Redis", "Hamok", "Ratio"],
}
# Columns that are shown without quartiles, to keep the page readable.
MEDIAN_ONLY = {"throughput": {3, 4, 6, 7}, "memory": {1, 2}, "field-memory": {1, 2}}


def table(part, rows):
    short = MEDIAN_ONLY.get(part, set())
    cells = [[cell.split(" (")[0] if column in short else cell for column, cell in enumerate(row)] for row in rows]
    head, *body = ["| " + " | ".join(row) + " |" for row in [COLUMNS[part], *cells]]
    return "\n".join([head, "|---" * len(COLUMNS[part]) + "|", *body])


def with_block(page, name, content):
    marker = f"<!-- {name} -->\n"
    start = page.index(marker) + len(marker)
    return f"{page[:start]}\n{content}\n\n{page[page.index('<!-- END -->', start):]}"


def update(rows_by_part, bars, machine):
    """Replaces the blocks of the parts that were measured, and the chart if there are bars."""
    page = with_block(PAGE.read_text(encoding="utf-8"), "machine", f"Measured on {machine}.")
    for part, rows in rows_by_part.items():
        if part in COLUMNS and rows:
            page = with_block(page, part, table(part, rows))
    PAGE.write_text(page, encoding="utf-8")
    if bars:
        CHART.write_text(Chart(bars).svg(), encoding="utf-8")
