"""The report as one self-contained HTML page."""
from html import escape

from report import Report, describe
from scenario import Phase, Task
from sides import Placement

COLOURS = ("#0b62a4", "#6b6b6b", "#b85c00")
STEP_S = 5
STYLE = """
body { font: 16px/1.5 system-ui, sans-serif; color: #1b1f23; max-width: 62rem; margin: 2rem auto; padding: 0 1rem }
.scroll { overflow-x: auto }
table { border-collapse: collapse; width: 100% }
th, td { padding: .3rem .6rem; border-bottom: 1px solid #d8dde2; text-align: left }
.counts :is(td, th):not(:first-child) { text-align: right; font-variant-numeric: tabular-nums }
.counts tr:nth-child(3) { font-weight: 600 }
.tasks { font-size: 14px }
.tasks td:first-child { white-space: nowrap }
.refused { color: #a32020 }
.bar { height: .45rem; background: #9cc7e8 }
.bar div { height: 100%; background: #1a7f4b }
svg { width: 100%; font-size: 13px }
"""


def timeline(report: Report) -> str:
    tasks, end_s = report.scenario.tasks, report.whole.ends_s
    steps = [Phase("", begin, min(begin + STEP_S, end_s)) for begin in range(0, end_s, STEP_S)]

    def x(seconds: float) -> float:
        return round(30 + 920 * seconds / end_s, 1)

    def y(rate: float) -> float:
        return round(260 - 225 * rate / len(tasks), 1)

    parts = []
    for phase in report.scenario.phases:
        left, fill = x(phase.begins_s), "#f6f8fa" if phase.fading_mbit_s is None else "#fdf3e4"
        parts.append(f'<rect x="{left}" width="{x(phase.ends_s) - left - 2:.1f}" height="260" fill="{fill}"/>'
                     f'<text x="{left + 6}" y="18">{escape(phase.name)}</text><text x="{left}" y="278">{phase.begins_s} s</text>')
    parts += [f'<text x="22" y="{y(rate) + 4}" text-anchor="end">{rate}</text>' for rate in range(0, len(tasks) + 1, 2)]
    lines = [("wanted", 'stroke="#1b1f23" stroke-dasharray="3 4"', [report.wanted(tasks, step) for step in steps])]
    lines += [(outcome.side, f'stroke="{colour}" stroke-width="2.5"', [report.on_time(outcome, tasks, step) for step in steps])
              for outcome, colour in zip(report.outcomes, COLOURS, strict=True)]
    for index, (name, stroke, counts) in enumerate(lines):
        points = " ".join(f"{x((step.begins_s + step.ends_s) / 2)},{y(count / (step.ends_s - step.begins_s))}"
                          for step, count in zip(steps, counts, strict=True))
        left = (30, 160, 300, 560)[index]
        parts.append(f'<polyline points="{points}" fill="none" {stroke}/><path d="M{left} 302h28" {stroke}/>'
                     f'<text x="{left + 36}" y="306">{escape(name)}</text>')
    return f'<svg viewBox="0 0 960 315" role="img" aria-label="Results on time per second">{"".join(parts)}</svg>'


def placement_cell(report: Report, task: Task, placement: Placement) -> str:
    text = escape(describe(report.costs, task, placement))
    if placement.cut is None:
        return f'<td class="refused" title="{escape(placement.why_not)}">{text}</td>'
    share = report.costs.models[task.model].share_before(placement.cut)
    return f'<td>{text}<div class="bar"><div style="width: {share:.1%}"></div></div></td>'


def row(tag: str, cells: list[str], more: str = "") -> str:
    return f"<tr>{''.join(f'<{tag}>{escape(cell)}</{tag}>' for cell in cells)}{more}</tr>"


def bullets(sentences: list[str]) -> str:
    return f"<ul>{''.join(f'<li>{escape(sentence)}</li>' for sentence in sentences)}</ul>".replace("`", "")


def page(report: Report) -> str:
    headings, *counts = report.table()
    verdict, *details = report.gain()
    tasks = [row("td", [task.name, task.model + (", private" if task.is_private else ""), task.gateway],
                 "".join(placement_cell(report, task, outcome.placements[task.name]) for outcome in report.outcomes))
             for task in report.scenario.tasks]
    return f"""<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>Tideline demo</title>
<style>{STYLE}</style>
<h1>A site with and without Tideline</h1>
<p><strong>{escape(verdict)}</strong></p>
{bullets(report.conditions())}
<h2>Results on time, per second</h2>
{timeline(report)}
<div class="scroll"><table class="counts">{row("th", headings)}{"".join(row("td", each) for each in counts)}</table></div>
{bullets([*details, report.agreement()])}
<h2>Where each task ran before the fade</h2>
<p>Tasks are in the order of their arrival. A bar divides the model's work between gateway (green) and server (blue).</p>
<div class="scroll"><table class="tasks">{row("th", ["task", "model", "gateway", *headings[2:]])}{"".join(tasks)}</table></div>
<h2>Why Tideline placed them there</h2>
{bullets(report.cuts())}
<p>The models are PP-OCR's, by the PaddleOCR authors (Apache-2.0).</p>
</html>
"""
