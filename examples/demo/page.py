"""The report as one self-contained HTML page."""
from collections.abc import Callable
from html import escape

from report import Report, table
from scenario import Scenario, Task
from sides import Placement

COLOURS = ("#0b62a4", "#6b6b6b", "#b85c00")
STYLE = """
body { font: 16px/1.5 system-ui, sans-serif; color: #1b1f23; max-width: 62rem; margin: 2rem auto; padding: 0 1rem }
.scroll { overflow-x: auto }
table { border-collapse: collapse; width: 100% }
th, td { padding: .3rem .6rem; border-bottom: 1px solid #d8dde2; text-align: left }
.counts :is(td, th):not(:first-child) { text-align: right; font-variant-numeric: tabular-nums }
.counts tr:nth-child(3) { font-weight: 600 }
.tasks { font-size: 14px; white-space: nowrap }
svg { width: 100%; height: auto }
"""


def svg(title: str, height: int, parts: list[str]) -> str:
    return (f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 960 {height}" role="img" '
            'font-family="sans-serif" font-size="13">'
            f'<title>{title}</title><rect width="960" height="{height}" fill="#fff"/>\n' + "\n".join(parts) + "\n</svg>\n")


def label(x: float, y: float, text: object, anchor: str = "start") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}">{escape(str(text))}</text>'


def slow_band(scenario: Scenario, x: Callable[[float], float], top: int, bottom: int) -> list[str]:
    if not (slow := scenario.slowdown):
        return []
    left, right = x(slow.start_s), x(slow.end_s)
    return [f'<rect x="{left:.0f}" y="{top}" width="{right - left:.0f}" height="{bottom - top}" fill="#fbe3cf"/>',
            label((left + right) / 2, top + 16, f"server at {100 * slow.speed:g} % speed", "middle")]


def cut_chart(report: Report) -> str:
    """A row for each task, and a column for each sample of Tideline's results."""
    scenario, costs, tasks = report.scenario, report.costs, report.scenario.tasks
    left, top, height = 230, 52, 22
    width, bottom = (940 - left) * scenario.sample_s / scenario.duration_s, top + height * len(tasks) + 8

    def x(seconds: float) -> float:
        return left + width * seconds / scenario.sample_s

    def cell(end_s: float, y: int, percent: int | None, colour: str) -> str:
        box = f'<rect x="{x(end_s) - width + 0.5:.1f}" y="{y}" width="{width - 1:.1f}" height="{height - 2}"'
        return (f'{box} fill="#f4f6f8"/>{box} fill="{colour}" opacity="{(percent or 0) / 100}"/>'
                + label(x(end_s) - width / 2, y + 14, "-" if percent is None else percent, "middle"))

    title = "Share of each model that ran on its gateway, in % (- is no result)"
    parts = [*slow_band(scenario, x, 28, bottom + height + 2), label(left, 18, title), label(5, 44, "task"),
             label(135, 44, "gateway", "end"), label(220, 44, "uplink", "end"), label(5, bottom + 15, "load of the server, %")]
    parts += [label(x(second), bottom + height + 18, f"{second} s", "middle") for second in range(0, scenario.duration_s + 1, 20)]
    for line, task in enumerate(tasks):
        y = top + line * height + 15
        parts += [label(5, y, task.name), label(135, y, f"{costs.whole_ms(task.model, task.name) / 1000:.1f} s", "end"),
                  label(220, y, f"{task.uplink_mbit_s:g} Mbit/s", "end")]
    for sample in report.outcomes[0].samples:
        cells = [cell(sample.end_s, top + line * height, sample.gateway_percent.get(task.name), "#3cb474")
                 for line, task in enumerate(tasks) if scenario.arrival_s(task) < sample.end_s]
        parts.append(f'<g font-size="11">{"".join(cells)}{cell(sample.end_s, bottom, sample.server_percent, "#7db5e0")}</g>')
    return svg(title, bottom + height + 26, parts)


def timeline(report: Report) -> str:
    scenario = report.scenario
    step_s, most = scenario.sample_s, len(scenario.tasks) / scenario.period_s

    def x(seconds: float) -> float:
        return round(30 + 900 * seconds / scenario.duration_s, 1)

    def y(rate: float) -> float:
        return round(220 - 200 * rate / most, 1)

    parts = slow_band(scenario, x, 5, 220)
    parts += [label(x(second), 238, f"{second} s", "middle") for second in range(0, scenario.duration_s + 1, 10)]
    parts += [f'<path d="M30 {y(rate)}h900" stroke="#e3e6ea"/>' + label(22, y(rate) + 4, rate, "end")
              for rate in range(int(most) + 1)]
    for index, (outcome, colour) in enumerate(zip(report.outcomes, COLOURS, strict=True)):
        steps = [result.frame_s // step_s for result in report.timely(outcome)]
        points = " ".join(f"{x((step + 0.5) * step_s)},{y(steps.count(step) / step_s)}"
                          for step in range(int(scenario.duration_s / step_s)))
        stroke, left = f'stroke="{colour}" stroke-width="2.5"', 30 + 170 * index
        parts += [f'<polyline points="{points}" fill="none" {stroke}/><path d="M{left} 262h28" {stroke}/>',
                  label(left + 36, 266, outcome.side.name)]
    return svg("Results on time per second", 275, parts)


def describe(report: Report, task: Task, placement: Placement) -> str:
    model, cut = report.costs.models[task.model], placement.get(task.name)
    if cut is None:
        return "refused"
    if cut == len(model.blocks):
        return "on the gateway"
    where = f"cut at {100 * model.share_before(cut):.0f} %" if cut else "on the server"
    return f"{where}, sends {model.cut_bytes[cut] / 1000:.0f} kB"


def html_table(kind: str, headings: list[str], rows: list[list[str]]) -> str:
    def row(tag: str, cells: list[str]) -> str:
        return f"<tr>{''.join(f'<{tag}>{escape(cell)}</{tag}>' for cell in cells)}</tr>"

    body = "".join(row("td", each) for each in rows)
    return f'<div class="scroll"><table class="{kind}">{row("th", headings)}{body}</table></div>'


def page(report: Report) -> str:
    headings, *counts = table([report])
    tasks = [[task.name, task.model, *(describe(report, task, outcome.placements[-1]) for outcome in report.outcomes)]
             for task in report.scenario.tasks]
    return f"""<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>Tideline demo</title>
<style>{STYLE}</style>
<h1>Many gateways, one busy server</h1>
{html_table("counts", headings, counts)}
<ul>{"".join(f"<li>{escape(sentence)}</li>" for sentence in report.conditions())}</ul>
<h2>Tideline's cuts as the server slows down and fills</h2>
{cut_chart(report)}
<h2>Results on time, per second</h2>
{timeline(report)}
<h2>Where each task ran at the end</h2>
{html_table("tasks", ["task", "model", *headings[1:]], tasks)}
<p>The models are PP-OCR's, by the PaddleOCR authors (Apache-2.0).</p>
</html>
"""
