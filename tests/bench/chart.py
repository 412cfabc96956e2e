"""Draws each server's throughput relative to Redis as an SVG chart."""
import html
from typing import NamedTuple, Optional

PANEL_WIDTH, LABEL_WIDTH, VALUE_WIDTH = 420, 70, 105
MARGIN, PLOT_TOP, BAR_HEIGHT, GROUP_GAP, CHARACTER_WIDTH = 16, 108, 16, 14, 6.5
# The chart has its own background, so it stays readable if the page's theme differs from the system's.
STYLE = """<style>
text { font: 12px sans-serif; fill: #1f2328 }
.title { font-size: 15px; font-weight: bold }
.heading { font-weight: bold }
.background { fill: #fff }
.redis { stroke: #59636e; stroke-width: 1.5; stroke-dasharray: 4 3 }
.series0 { fill: #0072b2 } .series1 { fill: #e69f00 } .series2 { fill: #999 }
.series3 { fill: #009e73 } .series4 { fill: #cc79a7 } .series5 { fill: #d55e00 }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 } .background { fill: #0d1117 } .redis { stroke: #9198a1 } .series0 { fill: #56b4e9 }
}
</style>"""


class Bar(NamedTuple):
    server: str
    command: str
    pipeline: int
    rate: float                    # requests per second
    ratio: Optional[float] = None  # to Redis in the same rounds; None: computed from Redis's median rate


def text(x, y, content, attributes=""):
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{html.escape(content)}</text>'


def rectangle(x, y, width, height, style):
    return f'<rect x="{x:.0f}" y="{y:.0f}" width="{width:.0f}" height="{height:.0f}" class="{style}"/>'


def document(width, height, title, series, content):
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
             f'viewBox="0 0 {width} {height}">', STYLE, rectangle(0, 0, width, height, "background"),
             text(MARGIN, 28, title, 'class="title"')]
    x, y = MARGIN, 56
    for number, server in enumerate(series):
        parts += [rectangle(x, y - 11, 13, 13, f"series{number}"), text(x + 19, y, server)]
        x += 40 + CHARACTER_WIDTH * len(server)
    return "\n".join(parts + content + ["</svg>\n"])


class Chart:
    def __init__(self):
        self.baseline = None      # the name of the server at 100%
        self.baseline_rates = {}  # by (command, pipeline)
        self.bars = []

    def ratio(self, bar):
        return bar.rate / self.baseline_rates[bar.command, bar.pipeline] if bar.ratio is None else bar.ratio

    def series(self):
        return list(dict.fromkeys(bar.server for bar in self.bars))

    def panel(self, pipeline, left):
        """Returns the panel's elements and its bottom edge."""
        axis, y = left + LABEL_WIDTH, PLOT_TOP
        scale = (PANEL_WIDTH - LABEL_WIDTH - VALUE_WIDTH) / max(1, *map(self.ratio, self.bars))
        heading = "No pipelining" if pipeline == 1 else f"Pipelines of {pipeline} requests"
        parts = [text(axis, PLOT_TOP - 16, heading, 'class="heading"')]
        for command in dict.fromkeys(bar.command for bar in self.bars):
            group = [bar for bar in self.bars if (bar.command, bar.pipeline) == (command, pipeline)]
            parts.append(text(axis - 8, y + BAR_HEIGHT * len(group) / 2 + 3, command, 'text-anchor="end"'))
            for bar in group:
                ratio = self.ratio(bar)
                parts += [rectangle(axis, y, max(1, ratio * scale), BAR_HEIGHT - 2,
                                    f"series{self.series().index(bar.server)}"),
                          text(axis + max(1, ratio) * scale + 6, y + 11, f"{ratio:.0%} ({bar.rate / 1000:,.0f}k/s)")]
                y += BAR_HEIGHT
            y += GROUP_GAP
        return parts + [f'<path d="M{axis + scale:.0f} {PLOT_TOP - 6}V{y - 8}" class="redis"/>'], y

    def svg(self):
        pipelines = sorted({bar.pipeline for bar in self.bars})
        panels = [self.panel(pipeline, MARGIN + PANEL_WIDTH * column) for column, pipeline in enumerate(pipelines)]
        width = 2 * MARGIN + PANEL_WIDTH * max(2, len(pipelines))
        height = max(bottom for _, bottom in panels) + MARGIN
        title = f"Throughput relative to {self.baseline} without persistence (dashed line); higher is better"
        return document(width, height, title, self.series(), [part for panel, _ in panels for part in panel])
