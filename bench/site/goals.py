"""Frames a second within a deadline on a site with a slow gateway and a narrow uplink: Tideline against hand-written scripts.

  bench/site/goals.py DATA [grid] [real] [recovery] [replay] [report] [--only MODEL[:LOSS]]

DATA holds OpenCV's vtest.avi and Megamind.avi and, each as NAME.onnx with its NAME.yaml at a score of 0.5: yolox_nano, ssdlite
(MobileNetV2, of TensorFlow's Object Detection API) and resnet18 (bench/models/export_resnet18). The method is in
docs/performance.md.

Each stage replaces its rows in bench/results/site.jsonl; `report` writes the tables and the chart from that file. `real` and
`recovery` always run, and need an idle machine. Everything else is cached under --work. To repeat a step, delete MODEL/loss-N
(the fit), or its profiles.json and `admitted` (times), or `admitted` alone (the planner).
"""
import argparse
import itertools
import json
import pathlib
import subprocess

import grid
import live
import replay
import report
from product import Budget, Site
from scene import NETWORKS, Json, Scene

LOSSES = (3, 10)
STAGES = ("grid", "real", "recovery", "replay", "report")
# They need less than one real core.
REAL_CELLS = {("yolox_nano", 3): [Site(8, 0.5), Site(20, 0.25), Site(20, 1)],
              ("ssdlite", 10): [Site(8, 0.25), Site(20, 0.5), Site(20, 1)]}
RECOVERY_SITES = {("yolox_nano", 3): Site(8, 0.25, 2)}
REPLAYED = (("yolox_nano", 3), ("yolox_nano", 10), ("ssdlite", 10))


def measure(stage: str, scene: Scene, loss: int) -> list[Json]:
    key = scene.name, loss
    if stage == "grid":
        return grid.rows(Budget(scene, loss))
    if stage == "real":
        return [live.confirm(Budget(scene, loss), site) for site in REAL_CELLS.get(key, [])]
    if stage == "replay":
        return replay.rows(Budget(scene, loss)) if key in REPLAYED else []
    return [live.recover(Budget(scene, loss), RECOVERY_SITES[key], view) for view in ("night", "turned") if key in RECOVERY_SITES]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data", type=pathlib.Path)
    parser.add_argument("stages", nargs="*", default=STAGES)
    parser.add_argument("--only", default="")
    parser.add_argument("--work", type=pathlib.Path, default=report.ROOT / "build/site")
    arguments = parser.parse_args()
    if not set(arguments.stages) <= set(STAGES):
        parser.error(f"the stages are {', '.join(STAGES)}")
    scenes = [Scene(name, arguments.data.resolve(), arguments.work.resolve()) for name in NETWORKS]
    for stage, scene, loss in itertools.product(arguments.stages, scenes, LOSSES):
        if stage == "report" or not f"{scene.name}:{loss}".startswith(arguments.only):
            continue
        key = {"stage": stage, "model": scene.name, "loss": loss}
        rows = [key | row for row in measure(stage, scene, loss)]
        rows = [row for row in report.read_rows() if not key.items() <= row.items()] + rows
        rows.sort(key=lambda row: (row["stage"], list(NETWORKS).index(row["model"]), row["loss"]))
        rounded = json.loads(json.dumps(rows), parse_float=lambda text: round(float(text), 4))
        report.RESULTS.write_text("".join(json.dumps(row) + "\n" for row in rounded))
    if "report" in arguments.stages:
        subprocess.run([report.ROOT / "bench/record"], check=True)
        print(report.render()[0])


if __name__ == "__main__":
    main()
