"""From bench/results/site.jsonl to the tables in docs/performance.md, the list of all cells, and the README's chart."""
import json
import pathlib
import statistics
from collections.abc import Iterable
from typing import Any

# Not from scene.py: tools/tidy runs this file without numpy.
Json = dict[str, Any]

ROOT = pathlib.Path(__file__).resolve().parents[2]
RESULTS = ROOT / "bench/results/site.jsonl"
TITLES = {"yolox_nano": "YOLOX-nano", "ssdlite": "SSDLite", "resnet18": "ResNet-18"}
LOSING, SLOWER = 0.95, 1.05
CHARTED = (("yolox_nano", 3), ("ssdlite", 10))
SERIES = (("usual_hz", "best of local, int8 and JPEG", "#a8adb4"),
          ("expert_hz", "best single route, with tuned H.264", "#e69f00"),
          ("rate_hz", "Tideline", "#0072b2"))
REAL_CAPTION = """\
Real runs of `fleet up` for 30 s, on emulated nodes with half the cores and half the uplink. Their rates are doubled:

"""
REPLAY_CAPTION = """\
How soon the checks notice a change (the stage `replay`, which takes no times). It feeds them the boxes of seven options of both
detectors. The view stays, gets a twentieth of the light, turns to `Megamind.avi`, is mirrored, or gets half the light and noise;
its 200 frames repeat up to 5,000. The option gets all frames or a quarter. The checks were not tuned on SSDLite or that video:

"""
RECOVERY_CAPTION = """\
## A change of scene

A running camera gets a twentieth of the light, or turns to `Megamind.avi`. These single runs, on a loaded host, vary widely.
One with few lossy results says little about the checks.

"""


def read_rows() -> list[Json]:
    return [json.loads(line) for line in RESULTS.read_text().splitlines()] if RESULTS.exists() else []


def select(rows: list[Json], like: Json, *keys: str) -> list[Json]:
    return [row for row in rows if all(row[key] == like[key] for key in ("model", "loss", *keys))]


def geometric_mean(values: list[float]) -> float:
    """Of the cells in which both sides meet the deadline at all."""
    return statistics.geometric_mean(filter(None, values))


def title(row: Json) -> str:
    return f"{TITLES[row['model']]}, {100 - row['loss']} %"


def percent(share: float | None) -> str:
    return "" if share is None else f"{100 * share:.1f} %"


def is_narrow(cell: Json) -> bool:
    return cell["slowdown"] >= 8 and cell["mbit_s"] <= 2


def table(rows: Iterable[Json]) -> str:
    lines = list(rows)
    if not lines:
        return ""
    head, *body = ("| " + " | ".join(map(str, cells)) + " |\n" for cells in (lines[0], *(line.values() for line in lines)))
    return head + "|---" * len(lines[0]) + "|\n" + "".join(body) + "\n"


def summary(case: Json, cells: list[Json]) -> Json:
    def ratios(key: str, among: Iterable[Json]) -> list[float]:
        return [cell["rate_hz"] / cell[key] for cell in among if cell[key]]

    def narrow(key: str) -> str:
        values = ratios(key, filter(is_narrow, cells))
        return f"{geometric_mean(values):.2f} ({min(values):.2f} to {max(values):.2f})"
    expert, mix = ratios("expert_hz", cells), ratios("mix_hz", cells)
    latency = [cell["latency_ms"] / cell["rival_latency_ms"] for cell in cells if cell["latency_ms"]]
    return {"Model, agreement": title(case),
            "Over usual": narrow("usual_hz"),
            "Over expert": narrow("expert_hz"),
            f"Cells below {LOSING} (worst)": f"{sum(ratio < LOSING for ratio in expert)} of {len(cells)} ({min(expert):.2f})",
            "Over best mix (worst)": f"{geometric_mean(mix):.2f} ({min(mix):.2f})",
            "Latency (worst)": f"{geometric_mean(latency):.2f} ({max(latency):.2f})",
            "Lowest agreement": percent(min(cell["agreement"] for cell in cells)),
            "Preparation": f"{round(1e3 * case['preparation_s'] / case['whole_ms'], -1):,.0f}"}


def site_columns(row: Json) -> Json:
    return {"Model, agreement": title(row), "Slowdown": row["slowdown"], "Mbit/s": row["mbit_s"]}


def real_line(run: Json, cells: list[Json]) -> Json:
    (cell,) = select(cells, run, "slowdown", "mbit_s")
    return site_columns(run) | {"Calculated": f"{cell['rate_hz']:.1f}", "Sent": f"{run['offered_hz']:.1f}",
                                "In time": f"{run['rate_hz']:.1f}", "Over calculated": f"{run['rate_hz'] / cell['rate_hz']:.2f}",
                                "Agreement": percent(run["agreement"])}


def recovery_line(run: Json) -> Json:
    return {"Model, agreement": title(run), "Change": run["view"], "Agreement after it": percent(run["agreement"]),
            "Lossy results": sum(count for name, count in run["results"].items() if name != "exact"),
            "Frames until a step back": run["frames"] or f"none in {run['watched']:,}",
            "Worst remaining option": percent(run["remaining"])}


def replay_lines(rows: list[Json]) -> Iterable[Json]:
    for name, low, high in ("Within the budget", -1, 1), ("Up to twice the budget", 1, 2), ("More", 2, 100):
        cases = [row for row in rows if low < 100 * (1 - row["agreement"]) / row["loss"] <= high]
        frames = sorted(count for case in cases for count in case["frames"])
        delays = sorted(count for case in cases for count in case["frames"][:case["withdrawals"]])
        spread = "".join(f"{delay:,}" for delay in delays)
        if len(delays) > 1:
            spread = f"{delays[0]:,} to {delays[-1]:,} ({statistics.median_high(delays):,})"
        if cases:
            yield {"Loss over all boxes": name, "Runs": len(frames), "Step backs": len(delays),
                   "Within 1,000 frames": sum(delay <= 1000 for delay in delays), "Frames until then (median)": spread,
                   "Checked": percent(sum(case["checks"] for case in cases) / sum(frames))}


def cell_line(cell: Json) -> Json:
    checks = {"frames": cell["rate_hz"] < LOSING * cell["expert_hz"], "agreement": cell["agreement"] < 1 - cell["loss"] / 100,
              "latency": not cell["latency_ms"] or cell["latency_ms"] > SLOWER * cell["rival_latency_ms"]}
    return site_columns(cell) | {
        "Usual": f"{cell['usual_hz']:.1f} ({cell['usual']})", "Expert": f"{cell['expert_hz']:.1f} ({cell['expert']})",
        "Best mix": f"{cell['mix_hz']:.1f}", "Tideline": f"{cell['rate_hz']:.1f}",
        "Its routes": ", ".join(f"{rate:.0f} {name}" for name, rate in cell["routes"].items()),
        "Latency, ms": round(cell["latency_ms"]) if cell["latency_ms"] else "refused", "Rival's": round(cell["rival_latency_ms"]),
        "Loses in": ", ".join(name for name, loses in checks.items() if loses)}


def route_lines(case: Json) -> list[Json]:
    return [{"Model, agreement": title(case), "Side": side, "Route": route["name"], "Gateway, ms": f"{route['gateway_ms']:.1f}",
             "Bytes": round(route["bytes"]), "Server, ms": f"{route['server_ms']:.1f}", "Agreement": percent(route["agreement"]),
             "On people": percent(route.get("people"))} for side in ("tideline", "rivals") for route in case[side]]


def chart(cells: list[Json]) -> str:
    def text(x: float, y: float, words: str, size: int = 12, anchor: str = "middle") -> str:
        return f'<text x="{x}" y="{y:.0f}" font-size="{size}" text-anchor="{anchor}">{words}</text>'
    shown = [cell for cell in cells if is_narrow(cell) and (cell["model"], cell["loss"]) in CHARTED]
    scale = 110 / max(cell[key] for cell in shown for key, _, _ in SERIES)
    parts = [text(20, 26, "Frames a second within a deadline of 1 s, by uplink (calculated from profiles)", 15, "start")]
    for i, (_, name, colour) in enumerate(SERIES):
        parts += [f'<rect x="{20 + 260 * i}" y="40" width="12" height="12" fill="{colour}"/>',
                  text(38 + 260 * i, 50, name, 12, "start")]
    for number, cell in enumerate(shown):
        panel, group = divmod(number, 4)
        left, base = 20 + 380 * (panel % 2) + 88 * group, 215 + 185 * (panel // 2)
        if group == 0:
            parts.append(text(left, base - 130, f"{title(cell)} agreement, gateway {cell['slowdown']} times slower", 12, "start"))
        for i, (key, _, colour) in enumerate(SERIES):
            x, height = left + 24 * i, round(scale * cell[key])
            parts += [f'<rect x="{x}" y="{base - height}" width="22" height="{height}" fill="{colour}"/>',
                      text(x + 11, base - height - 4, f"{cell[key]:.0f}", 11)]
        parts.append(text(left + 35, base + 16, f"{cell['mbit_s']} Mbit/s"))
    return "\n".join(['<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 770 432" font-family="sans-serif" fill="#222">',
                      '<rect width="770" height="432" fill="#fff"/>', *parts, "</svg>\n"])


def render() -> tuple[str, dict[pathlib.Path, str]]:
    """The tables of docs/performance.md, and the other files. bench/record writes them."""
    rows = read_rows()
    cases, cells = ([row for row in rows if key in row] for key in ("rivals", "mix_hz"))
    tables = (table(summary(case, select(cells, case)) for case in cases)
              + REAL_CAPTION + table(real_line(row, cells) for row in rows if row["stage"] == "real")
              + REPLAY_CAPTION + table(replay_lines([row for row in rows if row["stage"] == "replay"])))
    listing = (
        "# A site with and without Tideline\n\nWritten by `bench/run site`; see the [method](../../docs/performance.md).\n\n"
        f"## Frames a second\n\n{table(map(cell_line, cells))}## Routes\n\nTimes are on the server's processor.\n\n"
        + table(line for case in cases for line in route_lines(case))
        + RECOVERY_CAPTION + table(recovery_line(row) for row in rows if row["stage"] == "recovery")[:-1])
    return tables, {ROOT / "docs/site.svg": chart(cells), RESULTS.with_suffix(".md"): listing}
