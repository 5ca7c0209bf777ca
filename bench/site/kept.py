"""Uplink bytes of one camera with `--keep-on-source`: the same bottleneck, to a server of this release and to one of 1.0.0.

    bench/site/kept.py --model yolox_nano.onnx --scene vtest.avi --previous "$(tools/released-program a4bb1722)/tideline"

It has the needs, the clip and the link of uplink.py. Following is off.
"""
import argparse
import json
import sys
from pathlib import Path

from clips import FITTED, FRAMES, JUDGED, Clip
from harness import BINARY
from report import table
from setting import Json
from uplink import ClipRun, enter_own_network

KEPT = ("--keep-on-source", "input")
# As planned, the gateway keeps up with the first layers and their coding, but not with the model.
SLOWDOWN = 16


def measure(program: Path, server: Path, clip: Clip) -> Json:
    with ClipRun(program, clip, clip.folder / "kept", SLOWDOWN) as run:
        run.start_nodes(server)
        run.run(1, *KEPT)
        run.options_file().write_text(json.dumps(json.loads(run.options_file().read_text()) | {"following": []}))
        run.events.clear()
        run.run(FRAMES, *KEPT)
    if [event.get("variant") for event in run.events] != ["bottleneck"] * FRAMES:
        sys.exit(f"{run.folder}: expected {FRAMES} results of a bottleneck; see log.txt")
    strict = clip.scores([run.events[number]["answer"]["boxes"] for number in JUDGED])["strict"]
    return {"IP bytes a frame": round(run.carried(FITTED - 1, FRAMES - 1) / len(JUDGED)), "Strict agreement": f"{100 * strict:.1f} %"}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "--model", "--scene", "--previous":
        parser.add_argument(name, type=Path, required=True)
    parser.add_argument("--work", type=Path, default="build/uplink")
    options = parser.parse_args()
    enter_own_network()
    clip, program = Clip(options.scene, options.model.resolve(), options.work.resolve()), BINARY
    servers = {"This release": program, "1.0.0": options.previous.resolve()}
    print(table({"Server": name} | measure(program, server, clip) for name, server in servers.items()), end="")


if __name__ == "__main__":
    main()
