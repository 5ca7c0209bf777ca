"""`tideline watch` on cameras and videos, and the site that it saves."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
import urllib.request

from harness import BINARY, Case, frozen_costs, wait_for

TESTS = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(TESTS / name) for name in ("chaos", "guides", "hub")]

import reader_files  # noqa: E402
from mock_hub import MockHub  # noqa: E402

TIMEOUT_S = 120
PASSWORD = "s3cr@t"
QUICK = ("--profile-time", "0.2")


class Commands(Case):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.use_folder()
        self.temporary = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.log = pathlib.Path(self.enterContext(tempfile.NamedTemporaryFile()).name)
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("HF_")}
        self.environment["TMPDIR"] = str(self.temporary)
        reader_files.write_detector(self.folder / "yolov8n.onnx")
        reader_files.write_photo(self.folder / "photo.jpg")

    def start(self, *words, stdin=subprocess.DEVNULL, **variables):
        with self.log.open("a") as log:
            return self.spawn(program=words, env=self.environment | variables, stdin=stdin, stderr=log)

    def finish(self, process, exit_code=0):
        output, _ = process.communicate(timeout=TIMEOUT_S)
        self.assertEqual(process.returncode, exit_code, self.log.read_text())
        return output

    def camera(self, *options):
        return self.new_camera("http", *options, "photo.jpg").start().address

    def wait_until(self, process, condition):
        def holds():
            self.assertIsNone(process.poll(), self.log.read_text())
            return condition()

        return wait_for(self.log.read_text, holds, TIMEOUT_S)

    def logged(self, process, pattern):
        return self.wait_until(process, lambda: re.search(pattern, self.log.read_text()))[1]

    def events(self, name):
        path = self.folder / name
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def wait_for_person(self, process, tasks, name="events.jsonl"):
        """From each of the tasks."""
        self.wait_until(process, lambda: {event["task"] for event in self.events(name)} == tasks)
        self.assert_person(self.events(name))

    def assert_person(self, events):
        self.assertTrue(events, self.log.read_text())
        for event in events:
            boxes = [(box["label"], *(round(box[key]) for key in ("x1", "y1", "x2", "y2"))) for box in event["answer"]["boxes"]]
            self.assertEqual(boxes, [("person", *reader_files.PERSON)])

    @staticmethod
    def children(process):
        """Their folders in /proc."""
        found = []
        for status in pathlib.Path("/proc").glob("[0-9]*/status"):
            with contextlib.suppress(OSError):
                if f"\nPPid:\t{process.pid}\n" in status.read_text():
                    found.append(status.parent)
        return found


class Watch(Commands):
    def test_cameras_and_the_saved_site(self):
        hub = self.enterContext(MockHub())
        commit = hub.publish("acme/people", {"yolov8n.onnx": (self.folder / "yolov8n.onnx").read_bytes()})
        self.environment |= {"HF_ENDPOINT": hub.url, "XDG_CACHE_HOME": str(self.folder / "cache")}
        door = self.camera("--user", "viewer", "--password", PASSWORD).replace("://", f"://viewer:{PASSWORD}@") + "/mjpeg"
        yard = f"{self.camera()}/snapshot.jpg?pwd=s3cr3t"
        command = (BINARY, "watch", "hf:acme/people", door, yard, "--answers", "events.jsonl", "--save", "site", *QUICK,
                   "--dashboard", "127.0.0.1:0")
        watch = self.start(*command)
        self.wait_for_person(watch, {"camera1", "camera2"})
        dashboard = self.logged(watch, r"dashboard.* at (http://\S+)")
        browser = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with browser.open(dashboard, timeout=TIMEOUT_S) as page:
            self.assertIn(b"<html", page.read())
        children = self.children(watch)
        watch.send_signal(signal.SIGINT)
        self.assertEqual(self.finish(watch), "")
        self.assertGreaterEqual(len(children), 3)
        self.assertEqual([child for child in children if child.exists()], [])
        self.assertEqual(list(self.temporary.iterdir()), [])
        self.assertEqual({path.name for path in self.folder.iterdir()},
                         {"yolov8n.onnx", "photo.jpg", "cache", "events.jsonl", "site"})

        files = [path for path in (self.folder / "site").rglob("*") if path.is_file()]
        saved = {path.name: path.read_bytes() for path in files}
        self.assertEqual(set(saved), {"cluster.yaml", "fleet.yaml", "model.yaml", "sample.jpg", "secrets.env",
                                      "site-id.txt", "tideline-site.yaml", "yolov8n.onnx", "yolov8n.onnx.origin"})
        self.assertEqual({path.stat().st_mode & 0o777 for path in files}, {0o600})
        self.assertEqual([name for name, content in saved.items() if b"s3cr" in content], ["secrets.env"])
        self.assertNotIn("s3cr", self.log.read_text())
        self.assertIn(f"hf:acme/people/yolov8n.onnx@{commit}".encode(), saved["fleet.yaml"])
        self.finish(self.start(*command), 3)
        self.assertIn("site/fleet.yaml already exists", self.log.read_text())
        self.assertEqual({path.name: path.read_bytes() for path in files}, saved)

        # As in earlier releases: with a node and variables of the user's.
        address = self.new_node("gateway").start().address
        (self.folder / "site/cluster.yaml").write_text(saved["cluster.yaml"].decode().replace("127.0.0.1:7411", address))
        (self.folder / "site/secrets.env").write_text("CAMERA1_PASSWORD=outdated\n")
        (self.folder / "events.jsonl").unlink()
        fleet = self.start(BINARY, "fleet", "up", "site/fleet.yaml", "--dashboard", "off", *QUICK, HF_HUB_OFFLINE="1",
                           CAMERA1_PASSWORD=PASSWORD, CAMERA2_URL=yard)
        self.wait_for_person(fleet, {"camera1", "camera2"})

    def write_video(self, name):
        subprocess.run(["ffmpeg", "-v", "error", "-loop", "1", "-framerate", "5", "-i", "photo.jpg", "-frames:v", "5",
                        "-q:v", "2", "-c:v", "mjpeg", name], cwd=self.folder, check=True, timeout=TIMEOUT_S)

    def test_it_ends_with_its_video(self):
        self.write_video("a clip.avi")
        watch = self.start(BINARY, "watch", "yolov8n.onnx", "a clip.avi", "--events", "-", "--dashboard", "off", *QUICK)
        events = [json.loads(line) for line in self.finish(watch).splitlines()]
        self.assert_person(events)
        self.assertEqual({event["task"] for event in events}, {"a_clip"})
        self.assertIn("its video has ended after 5 frames", self.log.read_text())
        self.assertEqual(list(self.temporary.iterdir()), [])

    def test_it_fails_when_the_reader_of_its_video_cannot_start(self) -> None:
        self.write_video("clip.avi")
        # This installation loses its camera program after the sample frame.
        program = shutil.copy(BINARY, self.folder)
        reader = self.folder / "tideline-camera"
        reader.write_text(f'#!/bin/sh\nrm "$0"\nexec "{BINARY}-camera"\n')
        reader.chmod(0o700)
        self.finish(self.start(program, "watch", "yolov8n.onnx", "clip.avi", "--dashboard", "off", *QUICK), 5)
        self.assertRegex(self.log.read_text(), "cannot read the video of task clip: .*there is no tideline-camera")

    def test_the_summary_counts_frames_and_lost_events(self):
        video = "vid\u00e9o ${x}.avi"
        self.write_video(video)
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        self.finish(self.start(BINARY, "watch", "yolov8n.onnx", video, "--events", f"http://127.0.0.1:{closed.getsockname()[1]}/",
                               "--events", "{command: cat > seen.jsonl}", "--dashboard", "off", *QUICK), 5)
        log = self.log.read_text()
        count = len((self.folder / "seen.jsonl").read_text().splitlines())
        self.assertRegex(log, rf"frames of vid_o___x_: {count} processed \(\d+ late\), \d+ dropped, \d+ failed")
        self.assertIn(f"events to cat: {count} delivered", log)
        self.assertIn(f": 0 delivered, {count} lost", log)

    def test_it_ends_when_its_only_reader_does(self):
        watch = self.start(BINARY, "watch", "yolov8n.onnx", self.camera() + "/mjpeg", "--events", "-", "--dashboard", "off",
                           *QUICK)
        self.assert_person([json.loads(watch.stdout.readline())])
        watch.stdout.close()
        self.assertIn(watch.wait(TIMEOUT_S), (0, 5))

    def test_the_configuration_beside_the_model_is_read(self):
        self.write_video("clip.avi")
        (self.folder / "yolov8n.yaml").write_text("misspelt: 1\n")
        self.finish(self.start(BINARY, "watch", "yolov8n.onnx", "clip.avi", "--dashboard", "off", *QUICK), 3)
        self.assertRegex(self.log.read_text(), r"yolov8n\.yaml.*misspelt")

    def test_an_impossible_rate_is_lowered_and_a_dead_node_returns(self):
        camera = self.camera() + "/mjpeg"
        sources = [camera] * 4 * os.cpu_count()
        watch = self.start(BINARY, "watch", "yolov8n.onnx", *sources, "--rate", "1000", "--events", "events.jsonl", *QUICK,
                           "--dashboard", "off")
        self.assertLess(float(self.logged(watch, r"([\d.]+) frames/s per source.*sustains no more")), 1000)
        self.wait_for_person(watch, {f"camera{number + 1}" for number in range(len(sources))})
        (node,) = [child for child in self.children(watch) if b"\0node\0" in (child / "cmdline").read_bytes()]
        os.kill(int(node.name), signal.SIGKILL)
        self.logged(watch, "(node 'gateway' exited).*restarted")
        before = len(self.events("events.jsonl"))
        self.wait_until(watch,
                        lambda: len({event["task"] for event in self.events("events.jsonl")[before + 50:]}) == len(sources))
        watch.send_signal(signal.SIGINT)
        self.finish(watch)
        self.assertEqual(list(self.temporary.iterdir()), [])

    def test_wrong_arguments_are_named_without_their_secrets(self):
        for arguments, message in (
                (["yolov8n.onnx", "photo.jpg"], "'photo.jpg' is no camera"),
                (["yolov8n.onnx", "missing.mp4"], "no existing video file"),
                (["yolov8n.onnx", "rtps://me:s3cret@127.0.0.1/live"], "'rtps://127.0.0.1/live' is no camera"),
                (["rtsp://me:s3cret@127.0.0.1/live", "yolov8n.onnx"], "the model comes first"),
                (["yolov8n.onnx", "rtsp://me:${TIDELINE_UNSET}@127.0.0.1/live"], "TIDELINE_UNSET, which is not set"),
                (["missing.onnx", "/dev/video0"], "missing.onnx"),
                (["yolov8n.onnx", "/dev/video0", "--save", "photo.jpg"], "photo.jpg already exists")):
            with self.subTest(message):
                self.log.write_text("")
                self.finish(self.start(BINARY, "watch", *arguments), 3)
                self.assertIn(message, self.log.read_text())
                self.assertNotIn("s3cret", self.log.read_text())


if __name__ == "__main__":
    unittest.main()
