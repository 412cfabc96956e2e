"""Writes benchmark results into docs/reference/performance.md, its chart and other pages (--update-manual).

The page has a block for each part in COLUMNS and each name in OWN_BLOCKS, between <!-- part --> and <!-- END -->."""
import pathlib
import re
import statistics

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGE, README = ROOT / "docs/reference/performance.md", ROOT / "README.md"
CHART = PAGE.with_name("throughput.svg")
# Parts that format their blocks themselves, with Report.block().
OWN_BLOCKS = {"workloads": ["workloads", "workloads-leader"], "standalone": ["standalone", "standalone-pipelines"],
              "broad": ["broad", "broad-memory"],
              **{part: [part] for part in ("agent", "agent-memory", "agent-pauses", "cloud", "etcd", "everysec",
                                           "libraries", "migration", "peers", "read-modes", "restart", "restore",
                                           "shards", "witness")}}
# A further block of the part, on another page.
SUMMARIES = {"workloads": (README, "workloads-summary"),
             "libraries": (ROOT / "docs/start/agent.md", "libraries-summary")}
# A table, and the line that names its version and machine if they are not those of the block `machine`.
BLOCK = re.compile(r"<!-- ([\w-]+) -->\n\n(\|.*?)(?:\n\n\*(Hamok [^\n]*)\.\*)?\n\n<!-- END -->", re.DOTALL)
COLUMNS = {
    "failover": ["Failovers", "Median", "Fastest", "Slowest"],
    "transfer": ["Cause", "Median ms", "Longest ms"],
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


def with_tables(page, tables, machine):
    """Replaces some tables. The method names the machine line of most tables, and each other table has its own."""
    default = re.search(r"<!-- machine -->\n\n(.*)\.\n", page)[1]
    blocks = {name: (content, own or default) for name, content, own in BLOCK.findall(page)}
    blocks.update((name, (content, machine)) for name, content in tables.items())
    default = statistics.mode(line for _, line in blocks.values())
    for name, (content, line) in blocks.items():
        page = with_block(page, name, content if line == default else f"{content}\n\n*{line}.*")
    return with_block(page, "machine", f"{default}.")


def missing_blocks(parts):
    """The file and the name of each block that the parts need and cannot find."""
    blocks = [(PAGE, name) for part in parts for name in OWN_BLOCKS.get(part, [part] if part in COLUMNS else [])]
    blocks += [SUMMARIES[part] for part in parts if part in SUMMARIES]
    return [(path, name) for path, name in blocks if f"<!-- {name} -->\n" not in path.read_text(encoding="utf-8")]


def update(part, report, machine):
    """Replaces the blocks of a part that was measured, and the chart if the part contributes to it."""
    blocks = {name: report.blocks[name] for name in OWN_BLOCKS.get(part, []) if name in report.blocks}
    if part in COLUMNS and report.last_rows:
        blocks[part] = table(part, report.last_rows)
    if not blocks:
        return
    PAGE.write_text(with_tables(PAGE.read_text(encoding="utf-8"), blocks, machine), encoding="utf-8")
    if part in SUMMARIES:
        path, name = SUMMARIES[part]
        path.write_text(with_block(path.read_text(encoding="utf-8"), name, report.blocks[name]), encoding="utf-8")
    if part in ("peers", "etcd") and report.chart.baseline:
        CHART.write_text(report.chart.svg(), encoding="utf-8")
