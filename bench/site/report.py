"""From the JSON lines of trial.py to the tables and the chart of docs/performance.md. Needs only the standard library."""
import json
import statistics
from collections.abc import Iterable

from setting import Json

SIDES = {"video": ("script with H.264", "#a8adb4"), "hybrid": ("script with H.264 and local runs", "#e69f00"),
         "inferred": ("Tideline without following", "#56b4e9"), "tideline": ("Tideline", "#0072b2")}
BASELINE = "hybrid"
Cells = dict[tuple[str, str], list[Json]]  # the valid runs by trace and side


def table(rows: Iterable[Json]) -> str:
    lines = list(rows)
    if not lines:
        return ""
    head, *body = ("| " + " | ".join(map(str, cells)) + " |\n" for cells in (lines[0], *(line.values() for line in lines)))
    return head + "|---" * len(lines[0]) + "|\n" + "".join(body) + "\n"


def cells_of(lines: list[str]) -> Cells:
    cells: Cells = {}
    for run in map(json.loads, lines):
        cells.setdefault((run["trace"], run["side"]), []).extend([run] if run["is_valid"] else [])
    return cells


def median(runs: list[Json], key: str) -> float | None:
    values = [run[key] for run in runs if run[key] is not None]
    return statistics.median(values) if values else None


def shown(value: float | None, form: str) -> str:
    return "-" if value is None else format(value, form)


def warm_row(cells: Cells, trace: str, side: str) -> Json:
    runs = [run | {"gap": max(run["by_camera"]) - min(run["by_camera"])} for run in cells[trace, side]]
    on_time, baseline = median(runs, "on_time"), median(cells.get((trace, BASELINE), []), "on_time")
    missed = (1 - on_time) / (1 - baseline) if on_time is not None and baseline is not None and baseline < 1 else None
    return {"Trace": trace, "Side": SIDES[side][0], "Valid runs": len(runs), "On time": shown(on_time, ".2f"),
            "Agreement": shown(median(runs, "agreement"), ".3f"),
            "On time, over the script": shown(on_time / baseline if on_time is not None and baseline else None, ".2f"),
            "Missed, over the script": shown(missed, ".2f"),
            "Longest silence, s": shown(median(runs, "silence_s"), ".1f"),
            "Best less worst camera": shown(median(runs, "gap"), ".2f"),
            "Link used": shown(median(runs, "link_use"), ".2f")}


def cold_row(trace: str, runs: list[Json]) -> Json:
    return {"Cold start": trace, "Valid runs": len(runs), "Until settled, s": shown(median(runs, "seconds"), ".0f"),
            "Until the full rate, s": shown(median(runs, "full_rate_s"), ".0f"), "On time": shown(median(runs, "on_time"), ".2f"),
            "Longest silence, s": shown(median(runs, "silence_s"), ".1f"),
            "Uplink, kB": shown(median(runs, "uplink_kb"), ",.0f")}


def site_tables(lines: list[str]) -> str:
    cells = cells_of(lines)
    return (table(warm_row(cells, trace, side) for trace, side in cells if side in SIDES)
            + table(cold_row(trace, runs) for (trace, side), runs in cells.items() if side == "cold"))


def site_chart(lines: list[str]) -> str:
    def text(x: float, y: float, words: str, size: int = 12, anchor: str = "middle") -> str:
        return f'<text x="{x:.0f}" y="{y:.0f}" font-size="{size}" text-anchor="{anchor}">{words}</text>'
    width, base, full_height, bar = 770, 240, 160, 40
    cells = cells_of(lines)
    traces = list(dict.fromkeys(trace for trace, side in cells if side in SIDES))
    sides = {side: look for side, look in SIDES.items() if any(side == run for _, run in cells)}
    parts = [text(20, 26, "Frames within their deadline, by the uplink's trace", 15, "start")]
    left = 20
    for name, colour in sides.values():
        parts += [f'<rect x="{left}" y="40" width="12" height="12" fill="{colour}"/>', text(left + 18, 50, name, 12, "start")]
        left += 44 + 7 * len(name)
    for group, trace in enumerate(traces):
        centre = width * (group + 0.5) / len(traces)
        parts.append(text(centre, base + 16, trace))
        for i, (side, (_, colour)) in enumerate(sides.items()):
            if (share := median(cells.get((trace, side), []), "on_time")) is not None:
                x, height = round(centre + bar * (i - len(sides) / 2)), round(full_height * share)
                parts += [f'<rect x="{x}" y="{base - height}" width="{bar - 2}" height="{height}" fill="{colour}"/>',
                          text(x + bar / 2, base - height - 4, f"{100 * share:.0f} %", 11)]
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} 270" font-family="sans-serif" fill="#222">',
                      f'<rect width="{width}" height="270" fill="#fff"/>', *parts, "</svg>\n"])
