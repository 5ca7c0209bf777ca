#!/usr/bin/env python3
"""Today's `watch` uses the kept and the previous model of site-versions-1 (README.md). `--write FOLDER` writes such a sample."""
import pathlib
import re
import shutil
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "e2e"))

import model_update_test as updates

SAMPLE = pathlib.Path(__file__).resolve().parent / "site-versions-1"
KEPT = ("fleet.yaml", "cluster.yaml", "tideline-site.yaml", "sample.jpg", "models", "previous", "fleet.yaml.state.models")


def write_sample(target):
    work = updates.Updates()
    work.setUp()
    (work.folder / "home").mkdir()
    work.new_command("watch m.onnx --site home --events home/events.jsonl", work.camera(), *updates.QUICK,
                     ready="to add a machine").start()
    work.wait_for("a kept version", lambda: list(work.folder.glob("home/fleet.yaml.state.models/*/version.json")))
    work.put("m.onnx", updates.exported(swapped=True))
    work.tideline("watch m.onnx --site home")
    home = work.folder / "home"
    shutil.copytree(home, target, ignore=lambda folder, names: set(names) - set(KEPT) if folder == str(home) else ())
    work.doCleanups()


class ModelVersions(updates.Updates):
    def test_the_kept_version_starts_and_the_previous_one_returns(self):
        home = shutil.copytree(SAMPLE, self.folder / "home")
        fleet = re.sub(r"http://127[^\"\s]*", self.camera(), (home / "fleet.yaml").read_text())
        (home / "fleet.yaml").write_text(fleet.replace("events.jsonl", "../events.jsonl"))
        (home / "models/m.onnx").write_bytes(b"damaged")
        self.new_command("watch --site home", *updates.QUICK).start()
        self.wait_for_result(updates.SWAPPED)
        self.tideline("watch --site home --previous")
        self.wait_for_result(updates.FIRST)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
