"""How soon the checks of `max_loss` notice a changed scene: records each option's boxes once, and replays them to drift_bench.

DATA holds OpenCV's vtest.avi and Megamind.avi and, each as NAME.onnx with its NAME.yaml at a score of 0.5, yolox_nano and ssdlite
(MobileNetV2, of TensorFlow's Object Detection API). Needs `tools/setup cases`. Prints a JSON line for each case, and a summary.
"""
import argparse
import json
import pathlib
import statistics

from budget import Budget, image_codec, variant_name
from harness import BINARY, tideline
from scene import SCORE_MIN, Box, Json, Scene, agreement, through_h264

BUDGETS = (("yolox_nano", 3), ("yolox_nano", 10), ("ssdlite", 10))
VIEWS = ("later", "dusk", "night", "mirrored", "turned")


def chosen_options(budget: Budget) -> list[Json]:
    """Each variant, and the smallest video."""
    videos = sorted((option for option in budget.options if "h264" in option["codec"]), key=lambda option: option["bytes"])
    return videos[:1] + [option for option in budget.options if not image_codec(option)]


def record(budget: Budget, option: Json, view: str) -> list[list[list[Box]]]:
    """The exact and the lossy boxes of each frame."""
    scene, codec = budget.scene, image_codec(option)
    lossy = scene.boxes(budget.files[variant_name(option)], view + codec,
                        lambda: through_h264(scene.frames(view), codec) if codec else scene.frames(view))
    return [scene.truth(view), lossy]


def replay(budget: Budget, option: Json, view: str) -> Json:
    after = record(budget, option, view)
    case = {"max_loss": budget.loss / 100, "threshold": SCORE_MIN, "before": record(budget, option, "later"), "after": after}
    runs = tideline(program=BINARY.with_name("drift_bench"), input=json.dumps(case)).json()
    return {"option": image_codec(option) or option["variant"], "view": view, "agreement": agreement(*after),
            "frames": sorted(run["frames"] for run in runs), "checks": sum(run["checks"] for run in runs),
            "withdrawals": sum(run["is_withdrawn"] for run in runs)}


def print_summary(rows: list[Json]) -> None:
    print("| Loss over all boxes | Runs | Step backs | Within 1,000 frames | Frames until then (median) | Checked |")
    print("|---" * 6 + "|")
    for name, low, high in ("Within the budget", -1, 1), ("Up to twice the budget", 1, 2), ("More", 2, 100):
        cases = [row for row in rows if low < 100 * (1 - row["agreement"]) / row["loss"] <= high]
        frames = [count for case in cases for count in case["frames"]]
        delays = sorted(count for case in cases for count in case["frames"][:case["withdrawals"]])
        spread = "".join(f"{delay:,}" for delay in delays)
        if len(delays) > 1:
            spread = f"{delays[0]:,} to {delays[-1]:,} ({statistics.median_high(delays):,})"
        if cases:
            print(f"| {name} | {len(frames)} | {len(delays)} | {sum(delay <= 1000 for delay in delays)} | {spread} | "
                  f"{100 * sum(case['checks'] for case in cases) / sum(frames):.1f} % |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data", type=pathlib.Path, metavar="DATA")
    parser.add_argument("--work", type=pathlib.Path, default="build/drift", help="folder for cached fits and boxes")
    arguments = parser.parse_args()
    rows = []
    for model, loss in BUDGETS:
        budget = Budget(Scene(model, arguments.data.resolve(), arguments.work.resolve()), loss)
        for option in chosen_options(budget):
            for view in VIEWS:
                rows.append({"model": model, "loss": loss} | replay(budget, option, view))
                print(json.dumps(rows[-1]), flush=True)
    print_summary(rows)


if __name__ == "__main__":
    main()
