"""Writes benchmark results into docs/reference/performance.md and its chart (--update-manual).

The page has a block for each part in COLUMNS and each name in OWN_BLOCKS, between <!-- part --> and <!-- END -->."""
import pathlib

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/reference/performance.md"
CHART, RECALL_CHART = PAGE.with_name("throughput.svg"), PAGE.with_name("vectors.svg")
# Parts that format their blocks themselves, with Report.block().
OWN_BLOCKS = {"workloads": ["workloads", "workloads-cpu"], "cloud": ["cloud", "cloud-devices"],
              "witness": ["witness", "witness-cluster"], "standalone": ["standalone", "standalone-pipelines"],
              **{part: [part] for part in ("peers", "etcd", "latency", "restart", "memory", "vectors", "shards",
                                           "migration")}}
COLUMNS = {
    "failover": ["Failovers", "Median", "Fastest", "Slowest"],
    "transfer": ["Cause", "Median ms", "Longest ms"],
    "snapshot": ["Nodes", "Command", "Normally, ms", "During the snapshot, ms", "Ratio"],
    "string-memory": ["Keys", "Key bytes", "Value bytes", "Redis 8.8", "Valkey 9.1", "Hamok", "Ratio to Valkey"],
    "modules": ["Case", "Baseline", "Measured", "Ratio"],
    "search": ["Case", "Baseline", "Measured", "Ratio"],
}
# Parts whose blocks state the number of keys. For the others, the page's text does.
ANY_KEYS = {"migration", "standalone"}


def table(part, rows):
    head, *body = ["| " + " | ".join(row) + " |" for row in [COLUMNS[part], *rows]]
    return "\n".join([head, "|---" * len(COLUMNS[part]) + "|", *body])


def with_block(page, name, content):
    marker = f"<!-- {name} -->\n"
    start = page.index(marker) + len(marker)
    return f"{page[:start]}\n{content}\n\n{page[page.index('<!-- END -->', start):]}"


def missing_blocks(parts):
    page = PAGE.read_text(encoding="utf-8")
    names = [name for part in parts for name in OWN_BLOCKS.get(part, [part] if part in COLUMNS else [])]
    return [name for name in names if f"<!-- {name} -->\n" not in page]


def update(part, report, machine):
    """Replaces the blocks of a part that was measured, and the chart if the part contributes to it."""
    blocks = {name: report.blocks[name] for name in OWN_BLOCKS.get(part, []) if name in report.blocks}
    if part in COLUMNS and report.last_rows:
        blocks[part] = table(part, report.last_rows)
    if not blocks:
        return
    page = PAGE.read_text(encoding="utf-8")
    for name, content in {"machine": f"{machine}.", **blocks}.items():
        page = with_block(page, name, content)
    PAGE.write_text(page, encoding="utf-8")
    if part in ("peers", "etcd") and report.chart.baseline:
        CHART.write_text(report.chart.svg(), encoding="utf-8")
    if part == "vectors":
        RECALL_CHART.write_text(report.recall_chart, encoding="utf-8")
