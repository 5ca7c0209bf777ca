"""The benchmarks of bench/record: their commands, and how the lines that they print become tables."""
import dataclasses
import itertools
import json
from collections.abc import Callable

from report import site_tables, table

Row = dict[str, str]
SHOWN_CODECS = ("raw", "raw+lz4", "raw+zstd", "fp16", "int8", "int8+zstd")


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


def summaries(lines: list[str]) -> str:
    """The sentences that follow tables and lists."""
    return "".join(f"- {line}\n" for line in lines if line.endswith(".") and line[0] not in "|-") + "\n"


def tls_table(lines: list[str]) -> str:
    def spread(runs: tuple[dict[str, float], ...], key: str, digits: int) -> str:
        return " to ".join(f"{pick(run[key] for run in runs):,.{digits}f}" for pick in (min, max))
    return table({"Request": f"{runs[0]['up_bytes'] / 1e3:,.0f} kB", "OpenSSL, us": spread(runs, "raw_us", 0),
                  "Tideline, us": spread(runs, "hop_us", 0), "Ratio": spread(runs, "ratio", 2)}
                 for runs in zip(*(json.loads(line)["rows"] for line in lines)))


def split_table(lines: list[str]) -> str:
    rows = printed_rows(lines)
    return table({"Model": tensor["model"], "Unsplit, 602 kB tensor": tensor["unsplit"], "Split, tensor": tensor["over unsplit"],
                  "Unsplit, 196 kB photo": photo["unsplit"], "Split, photo": photo["over unsplit"]}
                 for tensor, photo in zip(rows, rows[len(rows) // 2:]))


def codec_table(lines: list[str]) -> str:
    return table({"Codec": f"`{row[0]}`", "Size": row[1], "Encode, MB/s": f"{int(row[2]):,}", "Decode, MB/s": f"{int(row[4]):,}"}
                 for row in map(str.split, lines) if row and row[0] in SHOWN_CODECS)


def planning_table(lines: list[str]) -> str:
    return table({"Planner and problem": row["name"], "Time": f"{row['value']:.3g} ms"} for row in map(json.loads, lines))


@dataclasses.dataclass(frozen=True)
class Benchmark:
    commands: list[str]  # for bash, in the root of the repository
    caption: str = ""
    tables: Callable[[list[str]], str] = printed_tables
    needs_idle: bool = True  # false: it counts bytes, and measures no time


CAMERA = '"$PYTHON" bench/camera/cost.py --header --rounds 3 --seconds 6'
STARTUP = '"$PYTHON" bench/camera/startup.py --header --rounds 2 --seconds 6'
LARGE = '"$PYTHON" bench/large/goals.py --exit-zero --only'
DETECTOR = '--model "$YOLOX_NANO" --format yolox --side 416'
BENCHMARKS = {
    "site": Benchmark(['"$PYTHON" bench/site/trial.py --scene "$SITE_SCENE" --model "$YOLOX_NANO" '
                       '--side ${SITE_SIDES:-tideline inferred hybrid} --trace ${SITE_TRACES:-constant steady fading driving} '
                       '--repeat "${SITE_RUNS:-3}"'],
                      "Medians of the valid runs, and one cold start.",
                      lambda lines: "![Frames on time with and without Tideline](site.svg)\n\n" + site_tables(lines)),
    "six": Benchmark(['"$PYTHON" bench/site/trial.py --scene "$SITE_SCENE" --model "$YOLOX_NANO" --cameras 6 --kbit 100 '
                      '--margin 0.1 --crf 29 --side tideline hybrid --trace ${SITE_TRACES:-steady fading driving} '
                      '--repeat "${SITE_RUNS:-3}"'],
                     "Medians of the valid runs, and one cold start.", site_tables),
    "fifty": Benchmark(["MINUTES=2 bench/fleet/cameras"],
                       "Memory and descriptors at the start, middle and end of one run. The gateway's row leaves out its 50 "
                       "camera processes; `cameras` is the test server.",
                       lambda lines: printed_tables(lines) + summaries(lines)),
    "admitted": Benchmark([f'"$BIN/bench_admission" {part}' for part in ("quality 30 10", "lateness 200", "relations 100")],
                          "Simulated random sites: 30 against a longer search, 200 for lateness, and 100 with more resources.",
                          summaries),
    "splitting": Benchmark([f'"$BIN/bench_splitting" {part}' for part in ("rivals", "arrivals")],
                           "200 fleets against the rivals, and the first 40 for arrivals.", needs_idle=False),
    "fleet-plans": Benchmark(['"$BIN/bench_splitting" time'], "Whole plans with the advice for all refusals."),
    "adapt": Benchmark(["bench/adapt/goals"], "One run."),
    "links": Benchmark([f"bench/adapt/links --faults {some}"
                        for some in ("none narrow silent one-way", "flapping fading delay loss")],
                       "Mean latency in ms (late requests of 130); one run, four faults at a time. The ratio is the mean of both "
                       "commands over the client."),
    "camera": Benchmark([f"{CAMERA} {DETECTOR}", CAMERA, f"{CAMERA} --node-reads", f"{CAMERA} --size 640x360 --fps 25"],
                        "Medians of up to three alternating rounds of 6 s. YOLOX-nano takes 416 x 416 pixels."),
    "large": Benchmark([f"{LARGE} generated segment trained tight"], "The models of 6 and 2.2 GB are generated transformers."),
    "loading": Benchmark([f"{LARGE} loading lengths"], "The predictions come from one profile of five lengths."),
    "hop": Benchmark(['"$BIN/split_bench" hop'],
                     "Medians of at least 500 requests, in turns of 20. Both sides poll for 50 us before they sleep."),
    "tls": Benchmark(['for run in 1 2 3; do "$BIN/hop" --tls --json --share 0.3 || exit; done'],
                     "Both sides poll, and write four records at a time.", tls_table),
    "split": Benchmark(['"$BIN/split_bench" loopback'], "One run.", split_table),
    "serve": Benchmark(['bench/serve/run --binary "$BIN/tideline"'],
                       "Pairs are `serve` / uvicorn, as medians of three rounds. The peer is a bare ASGI function with uvloop, "
                       "httptools and orjson, and validates nothing. Each row has its fastest setting; in brackets is its least "
                       "processor time at any setting."),
    "codecs": Benchmark(['"$BIN/codec_bench" --small'], "Lower quartile of the times of 60 rounds.", codec_table),
    "planning": Benchmark(['"$BIN/bench_plan"'], "Medians of 301 calls.", planning_table),
    "idle": Benchmark(["bench/adapt/costs --only idle"], "One run of 200 s."),
    "scale": Benchmark(["bench/fleet/scale"], "One run, with all nodes on the same machine."),
    "month": Benchmark(['"$PYTHON" bench/month/quiet_site "$YOLOX_NANO" "$ROOM_SCENE" '
                        '--visits 4-20,20-46,48-70,72-88,90-120,122-137'], "One run, with two visits for each camera.",
                       needs_idle=False),
    "tasks": Benchmark(["bench/adapt/costs --only start --only memory --only windows"], "One run."),
    "startup": Benchmark([f"{STARTUP} {DETECTOR} --rate 2", f"{STARTUP} --node-reads"],
                         "Two rounds; YOLOX-nano at 2 frames a second, and the trivial model at 5. The baseline's first event "
                         "includes ffmpeg's default probing of the stream, which can be shortened."),
    "admission": Benchmark(['"$BIN/bench_admission" scaling']),
    "delivery": Benchmark(["bench/fleet/delivery"], "Rates are medians of three rounds; writes are from `/proc/PID/io`."),
    "shaped": Benchmark(['"$BIN/split_bench" shaped'], "Medians of 10 requests."),
    "predicted": Benchmark(['"$BIN/split_bench" plans']),
}
