"""Draws Hamok's throughput relative to Redis as an SVG bar chart, with one panel per pipeline depth."""
import html
from typing import NamedTuple

PANEL_WIDTH, LABEL_WIDTH, VALUE_WIDTH = 420, 70, 90
MARGIN, PLOT_TOP, BAR_HEIGHT, GROUP_GAP = 16, 108, 16, 14
# The chart has its own background, so it stays readable if the page's theme differs from the system's.
STYLE = """<style>
text { font: 12px sans-serif; fill: #1f2328 }
.title { font-size: 15px; font-weight: bold }
.heading { font-weight: bold }
.background { fill: #fff }
.redis { stroke: #59636e; stroke-width: 1.5; stroke-dasharray: 4 3 }
.nodes1 { fill: #0072b2 } .nodes3 { fill: #e69f00 } .nodes5 { fill: #009e73 }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 } .background { fill: #0d1117 } .redis { stroke: #9198a1 } .nodes1 { fill: #56b4e9 }
}
</style>"""


class Bar(NamedTuple):
    nodes: int
    command: str
    pipeline: int
    rate: float   # Hamok's requests per second
    ratio: float  # relative to Redis


def text(x, y, content, attributes=""):
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{html.escape(content)}</text>'


def rectangle(x, y, width, height, style):
    return f'<rect x="{x:.0f}" y="{y:.0f}" width="{width:.0f}" height="{height:.0f}" class="{style}"/>'


def legend(node_counts):
    parts, x, y = [], MARGIN, 56
    for nodes in node_counts:
        parts += [rectangle(x, y - 11, 13, 13, f"nodes{nodes}"),
                  text(x + 19, y, f"Hamok, {nodes} node{'s' if nodes > 1 else ''}")]
        x += 140
    return parts + [f'<path d="M{x} {y - 4}h22" class="redis"/>',
                    text(x + 28, y, "Redis without persistence (100%)")]


class Chart:
    def __init__(self, bars):
        self.bars = bars
        self.commands = list(dict.fromkeys(bar.command for bar in bars))
        self.node_counts = sorted({bar.nodes for bar in bars})
        self.group_height = BAR_HEIGHT * len(self.node_counts) + GROUP_GAP
        self.plot_height = self.group_height * len(self.commands)
        self.redis_width = (PANEL_WIDTH - LABEL_WIDTH - VALUE_WIDTH) / max(1, *(bar.ratio for bar in bars))

    def group_top(self, command):
        return PLOT_TOP + self.group_height * self.commands.index(command)

    def panel(self, pipeline, left):
        axis = left + LABEL_WIDTH
        heading = "No pipelining" if pipeline == 1 else f"Pipelines of {pipeline} requests"
        parts = [text(axis, PLOT_TOP - 16, heading, 'class="heading"')]
        for command in self.commands:
            middle = self.group_top(command) + (self.group_height - GROUP_GAP) / 2
            parts.append(text(axis - 8, middle + 3, command, 'text-anchor="end"'))
        for bar in self.bars:
            if bar.pipeline != pipeline:
                continue
            y = self.group_top(bar.command) + BAR_HEIGHT * self.node_counts.index(bar.nodes)
            parts += [rectangle(axis, y, bar.ratio * self.redis_width, BAR_HEIGHT - 2, f"nodes{bar.nodes}"),
                      text(axis + max(1, bar.ratio) * self.redis_width + 6, y + 11,
                           f"{bar.ratio:.0%} ({bar.rate / 1000:.0f}k/s)")]
        return parts + [f'<path d="M{axis + self.redis_width:.0f} {PLOT_TOP - 6}v{self.plot_height}" class="redis"/>']

    def svg(self):
        pipelines = sorted({bar.pipeline for bar in self.bars})
        width = 2 * MARGIN + PANEL_WIDTH * max(2, len(pipelines))
        height = PLOT_TOP + self.plot_height + MARGIN
        parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
                 f'viewBox="0 0 {width} {height}">', STYLE, rectangle(0, 0, width, height, "background"),
                 text(MARGIN, 28, "Throughput relative to Redis (higher is better)", 'class="title"'),
                 *legend(self.node_counts)]
        for column, pipeline in enumerate(pipelines):
            parts += self.panel(pipeline, MARGIN + PANEL_WIDTH * column)
        return "\n".join(parts + ["</svg>\n"])
