"""The report as one self-contained HTML page."""
from html import escape

from report import Report, gateway_percent, server_percent, table
from scenario import Task
from sides import Placement

COLOURS = ("#0b62a4", "#6b6b6b", "#b85c00")
PERIODS_PER_STEP = 2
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


def cut_chart(report: Report) -> str:
    """A row for each task, and a column for Tideline's plan after each arrival."""
    scenario, costs, tasks = report.scenario, report.costs, report.scenario.tasks
    left, top, height = 230, 52, 22
    width, bottom = (955 - left) / len(scenario.steps), top + height * len(tasks) + 8

    def cell(x: float, y: float, percent: int | None, colour: str) -> str:
        box = f'<rect x="{x:.0f}" y="{y}" height="{height - 2}"'
        return (f'{box} width="{width - 3:.0f}" fill="#eef1f4"/>'
                f'{box} width="{(width - 3) * (percent or 0) / 100:.0f}" fill="{colour}"/>'
                + label(x + width / 2 - 1, y + 15, "-" if percent is None else percent, "middle"))

    title = "Share of each model that runs on its gateway as tasks arrive, in % (- is refused)"
    parts = [label(left, 18, title), label(5, 44, "task"), label(135, 44, "gateway", "end"), label(220, 44, "uplink", "end"),
             label(5, bottom + 15, "planned load of the server, %")]
    for line, task in enumerate(tasks):
        y = top + line * height + 15
        parts += [label(5, y, task.name), label(135, y, f"{costs.whole_ms(task.model, task.name) / 1000:.1f} s", "end"),
                  label(220, y, f"{task.uplink_mbit_s:g} Mbit/s", "end")]
    for column, (present, placement) in enumerate(zip(scenario.steps, report.outcomes[0].placements[:-1], strict=True)):
        x = left + column * width
        parts += [label(x + width / 2, 44, f"{len(present)} tasks at {scenario.arrival_s(present[-1]):g} s", "middle"),
                  cell(x, bottom, server_percent(scenario, costs, placement), "#9cc7e8")]
        parts += [cell(x, top + line * height, gateway_percent(costs, task, placement), "#7fcfa2")
                  for line, task in enumerate(present)]
    return svg(title, bottom + height + 5, parts)


def timeline(report: Report) -> str:
    scenario = report.scenario
    step_s, most = PERIODS_PER_STEP * scenario.period_s, len(scenario.tasks) / scenario.period_s

    def x(seconds: float) -> float:
        return round(30 + 900 * seconds / scenario.duration_s, 1)

    def y(rate: float) -> float:
        return round(220 - 200 * rate / most, 1)

    parts = [label(x(second), 238, f"{second} s", "middle") for second in range(0, scenario.duration_s + 1, 10)]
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
    where = f"cut at {gateway_percent(report.costs, task, placement)} %" if cut else "on the server"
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
<h2>Tideline's cuts as the server fills</h2>
{cut_chart(report)}
<h2>Results on time, per second</h2>
{timeline(report)}
<h2>Where each task ran at the end</h2>
{html_table("tasks", ["task", "model", *headings[1:]], tasks)}
<p>The models are PP-OCR's, by the PaddleOCR authors (Apache-2.0).</p>
</html>
"""
