"""The benchmarks of bench/record: their commands, and how the lines that they print become tables."""
import dataclasses
import itertools
from collections.abc import Callable

from report import site_tables, table

Row = dict[str, str]
PERFORMANCE, METHODS = "docs/performance.md", "bench/README.md"


def printed_rows(lines: list[str]) -> list[Row]:
    """Of all Markdown tables, without the columns about goals."""
    cells = [[cell.strip(" *") for cell in line[1:-1].split("|")] for line in lines if line.startswith("|")]
    rows = []
    for row, following in itertools.pairwise([*cells, [""]]):
        if following[0] == "---":
            head = row
        elif row[0] != "---":
            rows.append({name: cell.removesuffix(" MISSED") for name, cell in zip(head, row, strict=True)
                         if name not in ("goal", "met")})
    return rows


def printed_tables(lines: list[str]) -> str:
    """Successive tables with the same columns are joined."""
    return "".join(table(rows) for _, rows in itertools.groupby(printed_rows(lines), list))


def split_table(lines: list[str]) -> str:
    rows = printed_rows(lines)
    return table({"Model": tensor["model"], "Unsplit, 602 kB tensor": tensor["unsplit"], "Split, tensor": tensor["over unsplit"],
                  "Unsplit, 196 kB photo": photo["unsplit"], "Split, photo": photo["over unsplit"]}
                 for tensor, photo in zip(rows, rows[len(rows) // 2:]))


def phase_text(cell: str) -> str:
    speed, _, duration = cell.partition(" for ")
    return f"{duration} at {100 * float(speed):g} % speed"


def main_result(lines: list[str]) -> str:
    """Each phase of `neighbour` at its highest load."""
    rows = [row for row in printed_rows(lines) if "Load" in row]
    return table({"phase of the server": phase_text(row["Server's speed"]), "fleet": row["Fleet"],
                  "`serve`, given deadline and rate": row["`serve`"],
                  "plain `serve`": row["`serve` without flags"], "queue of whole models": row["Rival"]}
                 for row in rows if row["Load"] == rows[-1]["Load"])


def capacity_result(lines: list[str]) -> str:
    return table({"model": row["Model"], "budget": row["Budget"], "agreement": row["Agreement"],
                  "over ONNX Runtime": row["Over ONNX Runtime"], "over the best peer": row["Over that peer"]}
                 for row in printed_rows(lines) if row["Model"] in {"ResNet-18", "ResNet-50", "MiniLM"})


@dataclasses.dataclass(frozen=True)
class Benchmark:
    commands: list[str]  # for bash, in the root of the repository
    caption: str = ""
    tables: Callable[[list[str]], str] = printed_tables
    needs_idle: bool = True  # false: it counts bytes, and measures no time
    page: str = PERFORMANCE


CAMERA = '"$PYTHON" bench/camera/cost.py --header --rounds 3 --seconds 6'
CORES = '"$PYTHON" bench/cores/goals.py --previous "$TIDELINE_PREVIOUS" --yolox "$YOLOX_NANO"'
DETECTOR = '--model "$YOLOX_NANO" --format yolox --side 416'
BENCHMARKS = {
    "site": Benchmark(['"$PYTHON" bench/site/trial.py --scene "$SITE_SCENE" --model "$YOLOX_NANO" '
                       '--side ${SITE_SIDES:-tideline inferred hybrid} --trace ${SITE_TRACES:-constant steady fading driving} '
                       '--repeat "${SITE_RUNS:-3}"'],
                      "Medians of the valid runs, and one cold start.",
                      lambda lines: "![Frames on time with and without Tideline](site.svg)\n\n" + site_tables(lines)),
    "capacity": Benchmark(["bench/capacity/run"], "One run on 250 held-out inputs for each model."),
    "capacity-openvino": Benchmark(["tools/setup openvino >&2 && TIDELINE_DEVICES=$PWD/build/third_party/devices "
                                    "bench/capacity/run resnet18 resnet50 deit --device openvino"], "With `--device openvino`."),
    "six": Benchmark(['"$PYTHON" bench/site/trial.py --scene "$SITE_SCENE" --model "$YOLOX_NANO" --cameras 6 --kbit 100 '
                      '--margin 0.1 --crf 29 --no-cold --side tideline hybrid --trace ${SITE_TRACES:-steady fading driving} '
                      '--repeat "${SITE_RUNS:-3}"'],
                     "Medians of the valid runs.", site_tables),
    "splitting": Benchmark([f'"$BIN/bench_splitting" {part}' for part in ("rivals", "arrivals")],
                           "200 fleets against the rivals, and the first 40 for arrivals.", needs_idle=False,
                           page="docs/papers/splitting.md"),
    "fleet-plans": Benchmark(['"$BIN/bench_splitting" time'], "Whole plans with the advice for all refusals.",
                             page=METHODS),
    "neighbour": Benchmark(['"$PYTHON" bench/fleet/neighbour --phases 1:8,0.7:16,0.5:20,1:20'],
                           "Shares of the wanted results; the first table has the medians of three runs."),
    "other-sites": Benchmark(['"$PYTHON" bench/fleet/other_sites'], "One run of 15 s; in brackets, without further cuts.",
                             page=METHODS),
    "slow-server": Benchmark(['"$PYTHON" bench/fleet/slow_server'], "One run of three minutes, with three fleets at a time.",
                             page=METHODS),
    "links": Benchmark([f"bench/adapt/links --faults {some}"
                        for some in ("none narrow silent one-way", "flapping fading delay loss")],
                       "Mean latency in ms (late requests of 130); one run, four faults at a time. The ratio is the mean of both "
                       "commands over the client."),
    "camera": Benchmark([f"{CAMERA} {DETECTOR}", CAMERA, f"{CAMERA} --node-reads", f"{CAMERA} --size 640x360 --fps 25"],
                        "Medians of up to three alternating rounds of 6 s; a ratio is the median of the rounds' ratios. "
                        "YOLOX-nano takes 416 x 416 pixels."),
    "cores": Benchmark([f"{CORES} --rows lone predicted"],
                       "Medians of 11 turns with their quartiles, and of five predictions with their range."),
    "cores-camera": Benchmark([f"{CORES} --rows camera"], "One run of 10 s.", page=METHODS),
    "cores-load": Benchmark([f"{CORES} --rows rate tail"], "Medians of 32 turns and of three runs, with their quartiles.",
                            page=METHODS),
    "hop": Benchmark(['"$BIN/split_bench" hop'],
                     "Medians of at least 500 requests, in turns of 20. Both sides poll for 50 us before they sleep.",
                     page=METHODS),
    "split": Benchmark(['"$BIN/split_bench" loopback'], "One run.", split_table),
    "scale": Benchmark(["bench/fleet/scale"], "One run, with all nodes on the same machine."),
    "month": Benchmark(['"$PYTHON" bench/month/quiet_site "$YOLOX_NANO" "$ROOM_SCENE" '
                        '--visits 4-20,20-46,48-70,72-88,90-120,122-137'], "One run, with two visits for each camera.",
                       needs_idle=False, page=METHODS),
    "predicted": Benchmark(['"$BIN/split_bench" plans']),
}
# The README's markers, each with the benchmark that it summarises.
README_RESULTS = {"main result": ("neighbour", main_result), "capacity result": ("capacity", capacity_result)}
