"""`watch` on a small board: the size of the default detector, edits, paused cameras and refused logins."""
import json
import os
import shlex
import shutil
import signal
import unittest

import onnx
import yaml
from harness import BINARY, free_port, own_loopback_address, write_json
from PIL import Image
from watch_test import QUICK, Commands, MockHub, reader_files

OFF = ("--dashboard", "off", *QUICK)


class DetectorSize(Commands):
    def create(self, *options, cells=-1):
        self.hub = self.enterContext(MockHub())
        self.environment |= reader_files.publish_default_detector(self.hub, cells) | {"XDG_CACHE_HOME": str(self.folder / "cache")}
        # The person fills whole cells at 640 and at 320 pixels.
        frame = Image.new("RGB", (640, 360), "grey")
        frame.paste("red", (128, 64, 192, 128))
        frame.save(self.folder / "photo.jpg")
        self.watch = self.start(BINARY, "watch", f"door={self.camera()}/mjpeg", *options, "--site", "home",
                                "--events", "events.jsonl", "--rate", "2", *OFF)

    def size(self):
        return yaml.safe_load((self.folder / "home/model.yaml").read_text())["input"]["size"]

    def wait_for_box(self, side):
        def has_box(event):
            return any([round(box[key]) for key in ("x1", "y1", "x2", "y2")] == [128, 64, 128 + side, 64 + side]
                       for box in event["answer"]["boxes"])

        self.wait_until(self.watch, lambda: any(map(has_box, self.events("events.jsonl")[-1:])))

    def test_it_follows_the_camera_and_then_the_owner(self):
        self.create()
        self.wait_for_box(32)
        self.assertEqual(self.size(), [640, 384])
        self.assertEqual(len(list(self.folder.glob("home/models/*.onnx.origin"))), 1)
        requests = len(self.hub.api.requests)
        self.assertIn("For distant objects", self.tideline("watch --site home --detector-size 320", *QUICK).stderr)
        self.wait_for_box(64)
        self.assertEqual((self.size(), len(self.hub.api.requests)), ([320, 192], requests))
        self.tideline("watch --site home --detector-size 320x192", exit_code=7)
        for words in "--detector-size 500", "yolov8n.onnx --detector-size 640":
            self.assertIn("--detector-size", self.tideline(f"watch --site home {words}", exit_code=2).stderr)

        host = own_loopback_address()
        invited = self.tideline(f"fleet invite home --listen {host}:{free_port(host)} --address {host}:7412 -o json").json()
        self.assertIn("--fetch-models hub", invited["command"])
        (self.folder / "token").write_text(invited["token"] + "\n")
        self.start(BINARY, *shlex.split(invited["command"])[1:], stdin=self.enterContext((self.folder / "token").open()))
        self.tideline(self.logged(self.watch, r"With a server.*: tideline (.*)\n"), *QUICK)
        self.wait_for_box(32)

    def test_a_camera_of_another_shape_gets_a_warning_and_a_remedy(self):
        def camera(name, *size):
            Image.new("RGB", size, "grey").save(self.folder / f"{name}.jpg")
            return f"{name}={self.new_camera('http', f'{name}.jpg').start().address}/mjpeg"

        self.create(camera("yard", 320, 240), camera("panorama", 640, 180))
        self.wait_for_box(32)
        self.assertRegex(self.log.read_text(), r"yard has another shape .* 80 % .*\n.*--site home --detector-size 640x480\n")
        self.assertEqual(self.log.read_text().count("another shape"), 1)
        added = self.tideline("watch --site home", camera("hall", 360, 640), *QUICK).stderr
        self.assertRegex(added, r"hall has another shape .* 60 % .*\n.*--site home --detector-size 640x640\n")
        resized = self.tideline("watch --site home --detector-size 640x640", camera("stairs", 360, 640), *QUICK).stderr
        self.assertNotIn("another shape", resized)
        self.assertEqual(self.size(), [640, 640])

    def test_a_slow_machine_gets_a_smaller_one(self):
        node = self.new_node("gateway").start()
        write_json(self.folder / "slow.yaml", {"version": 2, "nodes": [
            {"name": "gateway", "tier": "edge", "address": node.address, "slowdown": 1000}]})
        self.create("--cluster", "slow.yaml")
        self.wait_until(self.watch, lambda: self.events("events.jsonl"))
        self.assertIn("because at 640 x 384 it takes", self.log.read_text())
        self.assertLess(self.size()[0], 640)

    def test_an_export_that_cannot_be_resized_stays_as_it_is(self):
        self.create(cells=400)
        self.wait_for_box(32)
        self.assertIn("using the detector's original size", self.log.read_text())
        (model,) = self.folder.glob("home/models/*.onnx")
        before = model.read_bytes()
        self.assertIn("does not run at 320 x 192", self.tideline("watch --site home --detector-size 320", exit_code=3).stderr)
        self.assertEqual((self.size(), model.read_bytes()), ([640, 640], before))


class PausedCameras(Commands):
    def tasks(self):
        status = self.tideline("fleet status home -o json").json()
        return [task["name"] for task in status["tasks"]], status["paused"]

    def test_a_paused_camera_is_disconnected_and_keeps_its_zones(self):
        door = self.new_camera("http", "--log", "photo.jpg").start()
        watch = self.start(BINARY, "watch", "yolov8n.onnx", f"door={door.address}/mjpeg", f"yard={self.camera()}/mjpeg",
                           "--site", "home", "--events", "events.jsonl", "--rate", "2", "--deadline", "30s", *OFF)
        self.wait_for_person(watch, {"door", "yard"})
        # A sink may name a zone that only the paused camera has.
        self.tideline("watch door --site home --zone step=0,0,1,0,1,1,0,1 --events",
                      json.dumps({"file": "visits.jsonl", "visits": True, "zones": ["step"]}), *QUICK)

        def wait_for_visits(*types):
            self.wait_until(watch, lambda: tuple(event["visit"]["type"] for event in self.events("visits.jsonl")) == types)

        wait_for_visits("enter")
        before, processes = (self.folder / "home/fleet.yaml").read_text(), len(self.children(watch))
        self.assertIn("--unset pause", self.tideline("watch door --site home --pause").stderr)
        self.assertEqual(self.tasks(), (["yard"], ["door"]))
        self.assertIn("door is paused", self.tideline("fleet status home").stdout)
        self.wait_until(watch, lambda: len(self.children(watch)) < processes)
        wait_for_visits("enter", "leave")

        connections = door.lines.count("/mjpeg")
        self.tideline("watch --site home --pause")
        self.tideline("fleet down home")
        self.finish(watch)
        self.tideline("doctor home --no-links")
        self.tideline("fleet plan home", *QUICK)
        watch = self.start(BINARY, "watch", "--site", "home", *OFF)
        self.wait_until(watch, lambda: self.tideline("fleet status home", exit_code=None).returncode == 0)
        self.assertEqual((self.tasks(), door.lines.count("/mjpeg")), (([], ["door", "yard"]), connections))

        self.tideline("watch --site home --unset pause", *QUICK)
        wait_for_visits("enter", "leave", "enter")
        self.assertEqual((self.folder / "home/fleet.yaml").read_text(), before)

    def test_what_cannot_be_paused_is_refused(self):
        self.assertIn("existing site", self.tideline("watch yolov8n.onnx clip.mp4 --pause", exit_code=2).stderr)
        write_json(self.folder / "fleet.yaml", {"version": 1, "models": [{"name": "m", "file": "yolov8n.onnx"}], "tasks": [
            {"name": "t", "model": "m", "rate": "1/s", "deadline": "1s", "frames": {"command": "true"}, "paused": True}]})
        self.assertIn("can be paused", self.tideline("config validate fleet.yaml", exit_code=3).output)


class Edits(Commands):
    def create(self, *options):
        self.door = self.new_camera("http", "--log", "photo.jpg").start()
        self.watch = self.start(BINARY, "watch", "yolov8n.onnx", f"door={self.door.address}/mjpeg", "--site", "home", "--rate", "2",
                                "--events", "home/events.jsonl", "--deadline", "30s", *options, *OFF)
        self.wait_for_results()

    def wait_for_results(self):
        count = len(self.events("home/events.jsonl"))
        self.wait_until(self.watch, lambda: len(self.events("home/events.jsonl")) > count + 2)

    def test_untouched_cameras_and_sinks_notice_nothing(self):
        broker, seen = self.new_broker().start(), self.folder / "seen"
        seen.touch()
        self.start("sh", "-c", 'exec mosquitto_sub "$@" -t "#" -F %t > seen', "sh", *broker.client)
        self.create("--changes", "--home-assistant", broker.address, "--events", "{command: 'echo >> starts; cat > /dev/null'}")
        self.wait_until(self.watch, lambda: "/picture\n" in seen.read_text())

        def observed():
            self.wait_for_results()
            topics = [topic for topic in seen.read_text().split() if "yard" not in topic and "account" not in topic]
            return topics, self.door.lines.count("/mjpeg"), (self.folder / "starts").read_text()

        before = observed()
        self.tideline(f"watch yard={self.camera()}/mjpeg --site home")
        self.wait_until(self.watch, lambda: "yard/picture" in seen.read_text())
        self.tideline("watch --site home --events other.jsonl --events", json.dumps({"mqtt": broker.address, "classes": ["car"]}))
        self.tideline("fleet remove home yard")
        self.assertEqual(observed(), before)
        self.wait_until(self.watch, lambda: self.call("mosquitto_sub", *broker.client, "-C", 1, "-t",
                                                      "tideline/sites/+/yard/status").stdout == "offline\n")

    def test_an_unchecked_edit_never_reaches_the_folder(self):
        self.create()
        fleet = self.folder / "home/fleet.yaml"
        before = fleet.read_text()
        self.watch.send_signal(signal.SIGSTOP)
        edit = self.start(BINARY, "watch", "--site", "home", "--events", "missing/events.jsonl")
        self.logged(edit, "(waiting for the running site)")
        self.assertEqual(fleet.read_text(), before)
        self.watch.kill()
        self.finish(edit, 5)
        self.assertIn("stays as it was", self.tideline("watch --site home --events missing/events.jsonl", exit_code=3).stderr)
        self.assertEqual((fleet.read_text(), list(self.folder.glob("home/.edit*"))), (before, []))

    def test_root_hands_over_only_the_named_folder(self):
        if os.geteuid() != 0:
            print("NOT TESTED: becoming a site's owner needs root")
            self.skipTest("not root")
        self.folder.chmod(0o755)
        (self.folder / "home").mkdir()
        os.chown(self.folder / "home", 64001, 64001)
        self.temporary.chmod(0o1777)
        self.create()
        net = self.folder / "admin/net"
        net.mkdir(parents=True)
        net.parent.chmod(0o700)
        onnx.save(onnx.load(str(self.folder / "yolov8n.onnx")), str(net / "model.onnx"), save_as_external_data=True,
                  location="weights", size_threshold=100)
        (net.parent / "private").write_text("token\n")
        (net / "link").symlink_to("../private")
        (net / "up").symlink_to("..")
        for labels in "../private", "link", "up/private":
            (net / "model.yaml").write_text(f"output: {{labels: {labels}}}\n")
            self.assertIn("root does not copy it", self.tideline("watch admin/net --site home", exit_code=6).stderr)
        (net / "model.yaml").unlink()
        (self.folder / "home/planted").symlink_to(net)
        self.assertIn("controls a part of its path", self.tideline("watch home/planted --site home", exit_code=6).stderr)
        (self.folder / "home/planted").unlink()

        hook = json.dumps({"post": self.door.address, "token_file": "admin/private", "classes": ["car"]})
        self.tideline("watch admin/net --site home --events", hook)
        self.tideline("watch admin/net --site home --events", hook, exit_code=7)
        shutil.rmtree(net.parent)
        self.tideline("watch --site home --changes")
        self.assertTrue((self.folder / "home/models/net/weights").exists())
        self.assertEqual({path.lstat().st_uid for path in (self.folder / "home").rglob("*")}, {64001})


class RefusedLogins(Commands):
    def test_a_login_is_tried_twice_and_again_after_a_reload(self):
        camera = self.new_camera("http", "--log", "--user", "viewer", "photo.jpg").start("--password", "other")
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "models": [{"name": "m", "file": "yolov8n.onnx", "input": "photo.jpg"}], "events": [{"file": "events.jsonl"}],
            "tasks": [{"name": "door", "model": "m", "rate": "1/s", "deadline": "30s",
                       "frames": camera.address.replace("://", "://viewer:stored@") + "/mjpeg"}]})
        fleet = self.start(BINARY, "fleet", "up", "fleet.yaml", *OFF)
        self.wait_until(fleet, lambda: camera.lines.count("refused") >= 2)
        self.wait_until(fleet, lambda: "every 35 minutes" in self.tideline("fleet status fleet.yaml -o json", exit_code=None).stdout)
        camera.stop()
        self.assertEqual(camera.lines.count("refused"), 2)
        camera.start("--password", "stored", "--port", camera.address.rpartition(":")[2])
        self.tideline("fleet reload fleet.yaml")
        self.wait_for_person(fleet, {"door"})


if __name__ == "__main__":
    unittest.main()
