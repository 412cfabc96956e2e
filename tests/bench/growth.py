"""What a command costs while the data grows from 1,000 to 10 million elements.

Processor time of storages/ alone (bench_storages.c, "large"). Caches that no longer hold the data make
steps; a command that looks at all elements would cost ten times as much with each step."""
import html
import math
import re
import subprocess

from figures import FAILURES

SIZES = [1_000, 10_000, 100_000, 1_000_000, 10_000_000]
TIMEOUT_S = 600
WIDTH, HEIGHT, LEFT, TOP = 760, 480, 70, 20
COLOURS = ["#1f77b4", "#ff7f0e", "#2ca02c", "#d62728", "#9467bd", "#8c564b", "#e377c2", "#7f7f7f", "#17becf"]


def measure(program, size):
    """Title: nanoseconds a command."""
    done = subprocess.run([program, str(size), "large"], capture_output=True, text=True, check=True,
                          timeout=TIMEOUT_S)
    lines = re.findall(r"^large: ([A-Z]+(?: of one)?) +(\d+) ns, +[\d.]+ MB", done.stdout, re.M)
    return {title: max(1, int(ns)) for title, ns in lines if title != "FLUSHALL"}


def plot(figures):
    """An SVG's text, both axes logarithmic; `figures`: size: title: ns."""
    sizes = sorted(figures)
    titles = list(figures[sizes[0]])
    highest = math.ceil(math.log10(max(ns for row in figures.values() for ns in row.values())))

    def x(size):
        return LEFT + WIDTH * math.log10(size / sizes[0]) / math.log10(sizes[-1] / sizes[0])

    def y(ns):
        return TOP + HEIGHT * (1 - math.log10(ns / 10) / (highest - 1))

    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{LEFT + WIDTH + 260}" height="{TOP + HEIGHT + 40}" '
             'font-family="sans-serif" font-size="13">', '<rect width="100%" height="100%" fill="white"/>']
    for power in range(1, highest + 1):
        at = y(10 ** power)
        parts.append(f'<path d="M{LEFT} {at:.1f}h{WIDTH}" stroke="#ccc"/><text x="5" y="{at + 4:.1f}">'
                     f"{10 ** power:,} ns</text>")
    for size in sizes:
        parts.append(f'<text x="{x(size) - 20:.1f}" y="{TOP + HEIGHT + 20}">{size:,}</text>')
    for number, title in enumerate(titles):
        colour = COLOURS[number % len(COLOURS)]
        points = " ".join(f"{x(size):.1f},{y(figures[size][title]):.1f}" for size in sizes)
        parts.append(f'<polyline points="{points}" fill="none" stroke="{colour}" stroke-width="2"/>'
                     f'<text x="{LEFT + WIDTH + 10}" y="{TOP + 20 + 20 * number}" fill="{colour}">'
                     f"{html.escape(title)}</text>")
    return "\n".join(parts + ["</svg>\n"])


def measure_growth(options, report):
    figures = {}
    try:
        for size in SIZES:
            if size > options.elements:
                break
            figures[size] = measure(options.storages, size)
            print(f"growth: {size:,}: " + ", ".join(f"{title} {ns}" for title, ns in figures[size].items()),
                  flush=True)
    except (*FAILURES, subprocess.CalledProcessError) as error:
        report.void(f"growth: {error!r}")
    if len(figures) < 2:
        return
    sizes = list(figures)
    report.table("Processor time of a command in storages/, ns", ["elements", *(f"{size:,}" for size in sizes)],
                 [[title, *(str(figures[size][title]) for size in sizes)] for title in figures[sizes[0]]])
    if options.plot:
        with open(options.plot, "w", encoding="utf-8") as file:
            file.write(plot(figures))
