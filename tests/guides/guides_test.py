#!/usr/bin/env -S python3 -B
"""The README and the tutorials work as written, and each page shows what its commands print.

reader.py states what is substituted. With --record, the commands plan with measured times and their output is written into the
pages, which are then checked. Record on an idle machine, with the files of docs/reference/limits.md in the variables of
REAL_FILES. Further arguments select tests, and the regular expression in PAGES selects pages of Openings.
"""
import contextlib
import json
import os
import pathlib
import re
import sys
import tempfile
import unittest

import reader_files
import transcripts
from harness import ROOT, frozen_costs
from PIL import Image
from reader import PROGRAMS, Reader, code_blocks

FIRST_MODEL = "docs/start/first-model.md"
FIRST_CAMERA = "docs/start/first-camera.md"
ALERTS = "docs/guides/alerts.md"
SERVING = "docs/guides/serving.md"
SITES = "docs/guides/sites.md"
FLEETS = "docs/guides/fleets.md"
NEED_TRAINING = {"docs/guides/training.md", "docs/guides/privacy.md"}
TUTORIALS = {FIRST_MODEL, FIRST_CAMERA, SITES, ALERTS}
# The other sections of such a page have their own tests.
OPENING_SECTIONS = {SERVING: "Post an image", FLEETS: "Power budgets"}
REAL_FILES = ("YOLOX_NANO", "ROOM_SCENE", "SITE_SCENE")
is_recording = False


@contextlib.contextmanager
def new_reader(kind=Reader):
    with (contextlib.nullcontext() if is_recording else frozen_costs(), tempfile.TemporaryDirectory() as folder,
          kind(pathlib.Path(folder), is_recording) as reader):
        yield reader


class Guides(unittest.TestCase):
    def setUp(self):
        self.reader = self.enterContext(new_reader())
        self.folder = self.reader.folder
        self.reader.bring("yolox_nano.onnx")

    def command(self, pattern):
        """The last one that matches."""
        found = [command for command in self.reader.commands if re.search(pattern, command.text)]
        self.assertTrue(found, f"the page has no command like {pattern}")
        return found[-1]

    def assert_person(self, boxes, corners=("x1", "y1", "x2", "y2")):
        self.assertEqual([box["label"] for box in boxes], ["person"])
        if not is_recording:
            self.assertEqual(tuple(round(boxes[0][key]) for key in corners), reader_files.PERSON)

    def assert_photo(self, path):
        with Image.open(path) as image:
            self.assertEqual(image.size, reader_files.PHOTO_SIZE)

    def test_readme(self):
        self.reader.enter_checkout()
        self.reader.install()
        self.reader.follow("README.md")
        self.assert_person(json.loads(self.command("^curl").stdout.read_text())["result"]["boxes"])

    def test_remote_server_files_parse(self):
        """The page's last cluster is the remote one. The model is read after both files, so its absence is the first error."""
        self.reader.install()
        for language, body in code_blocks("docs/guides/clusters.md"):
            if language == "yaml":
                (self.folder / body.split()[1]).write_text(body.replace("server.example.org", "127.0.0.2"))
        self.reader.run("(tideline fleet plan fleet.yaml 2>&1 || true) | grep 'detector.*No such file'")

    def test_tutorials(self):
        """Each page continues with the files and nodes of those before it."""
        self.reader.install()
        self.first_model()
        self.reader.start_camera("viewer", "your password")
        self.first_camera()
        self.reader.run("rm -r home")
        self.reader.follow(SITES, only_recorded=True)
        self.reader.follow(FLEETS, only_recorded=True, section="Start a fleet")
        self.reader.run("rm -r fleet.yaml.state*")
        self.reader.start_broker("192.0.2.40")
        self.mqtt()
        self.recorders()

    def first_model(self):
        self.reader.follow(FIRST_MODEL)
        self.assert_photo(self.folder / "photo.found.jpg")
        self.assert_person(json.loads((self.folder / "results/answer.json").read_text())["boxes"])
        self.assertIn("person", (self.folder / "run.html").read_text())
        plan, run, serve, server = (self.command(f"^tideline {words}") for words in ("plan", "run", "serve", "node --name server"))
        self.assertTrue(run.text.startswith(plan.lines()[-1].strip()))
        route = re.search(r"split after \S+ from gateway to server", plan.lines()[0])[0]
        self.assertIn(route, run.lines()[0])
        self.assertIn(route, serve.stderr.read_text())
        self.reader.stop(server)
        reply = self.reader.run(self.command("^curl").text)
        self.assert_person(json.loads(reply.stdout.read_text())["result"]["boxes"])
        self.reader.stop(serve)
        self.reader.type(server.text + " &")

    def first_camera(self):
        self.reader.start_hub()
        self.reader.follow(FIRST_CAMERA)
        events = self.command("^tideline watch .*--events").events()
        self.assertEqual(events[0]["task"], "door")
        for event in events:
            self.assert_person(event["answer"]["boxes"])

    def mqtt(self):
        def after(command):
            if command.text.startswith("tideline fleet up"):
                self.reader.wait_for("an alert", self.command("^mosquitto_sub .*alerts/").lines)
                self.reader.wait_for("a snapshot", lambda: list(self.folder.glob("snapshots/*.jpg")))

        self.reader.follow(ALERTS, after, section="Events and MQTT")
        # The person never leaves, so there is one alert, which may be delivered more than once.
        alerts = [json.loads(line) for line in self.command("^mosquitto_sub .*alerts/").lines()]
        self.assertEqual(len({alert["id"] for alert in alerts}), 1)
        self.assert_person(alerts[0]["answer"]["boxes"])
        self.assert_photo(next(self.folder.glob("snapshots/*.jpg")))
        state = self.command("^mosquitto_sub .*/state")
        self.assertEqual(json.loads(state.lines()[0]), {"count": 1, "seen": "person", "classes": {"person": 1}})
        subscribe = "mosquitto_sub -h 192.0.2.40 -t 'homeassistant/sensor/+/count/config' -C 1"
        discovery = self.reader.run(self.reader.localise(subscribe))
        self.assertIn(json.loads(discovery.lines()[0])["state_topic"], state.text.split())

    def recorders(self):
        def after(command):
            if command.text.startswith("curl "):
                (url,) = re.findall(r"api_url: (\S+)", "".join(body for _, body in code_blocks(SERVING)))
                self.reader.run(f"curl --fail -F image=@photo.jpg -F api_key= '{url.replace('192.0.2.10', '127.0.0.1')}'")

        self.reader.follow(SERVING, after, section="Recorders")
        for command in (self.command("^curl .*detection$"), self.command("^curl .*api_key")):
            response = json.loads(command.stdout.read_text())
            self.assert_person(response["predictions"], ("x_min", "y_min", "x_max", "y_max"))


class OneMachineReader(Reader):
    """127.0.0.1 becomes an address of this process. Unless it records, applications run for a second, and requests have a minute."""

    def localise(self, text):
        text = text.replace("127.0.0.1", f"{self.network}1")
        if self.is_recording:
            return text
        return re.sub(r"(deadline |timeout[ =])1", r"\g<1>60", re.sub(r"--seconds \d+", "--seconds 1", text))

    def as_on_the_page(self, output):
        address = f"{self.network}1"
        padding = " " * (len(address) - len("127.0.0.1"))
        return output.replace(address, "127.0.0.1").replace(f"address{padding}", "address")


class SharedServer(unittest.TestCase):
    def test_each_service_installs_cuts_on_its_own_gateway_and_answers_correctly(self):
        reader = self.enterContext(new_reader(OneMachineReader))
        reader.enter_checkout()
        reader.install()
        reader.follow(SERVING, section="Share a server")
        for number in 1, 2, 3:
            self.assertIn(f"may take 'split g{number} 0-", (reader.folder / f"g{number}.log").read_text())
        counts = [line.split(": ")[1] for command in reader.commands if "app.py" in command.text for line in command.lines()]
        if not is_recording:
            self.assertEqual(counts, [f"{rate} of {rate} on time" for rate in (1, 2, 1) for _ in range(3)])


class Openings(unittest.TestCase):
    def test_other_pages_show_what_their_commands_print(self):
        """Each page is followed in a new checkout, with the files that its commands name."""
        for path in sorted(ROOT.glob("docs/**/*.md")):
            page = str(path.relative_to(ROOT))
            found = transcripts.blocks(path.read_text())
            commands = [line for block in found if block.options is not None for line, _ in block.commands()]
            lacks_program = page in NEED_TRAINING and not (PROGRAMS / "tideline-train").exists()
            if commands and page not in TUTORIALS and not lacks_program and re.search(os.environ.get("PAGES", ""), page):
                with self.subTest(page), new_reader() as reader:
                    reader.enter_checkout()
                    reader.install()
                    words = " ".join(commands).split()
                    for name in {re.sub(r".*=|^(idx|npy):", "", word) for word in words} & reader_files.WRITERS.keys() - {"photo.jpg"}:
                        reader.bring(name)
                    reader.follow(page, only_recorded=True, section=OPENING_SECTIONS.get(page))

    def test_blocks_wait_for_their_background_commands(self):
        """A pasted block runs without a pause. It must wait visibly, or end where the text tells the reader to wait."""
        for path in [ROOT / "README.md", *ROOT.glob("docs/**/*.md"), *ROOT.glob("examples/**/*.md")]:
            with self.subTest(str(path.relative_to(ROOT))):
                self.assertEqual([line for block in transcripts.blocks(path.read_text()) for line in block.missing_waits()], [])


class Transcripts(unittest.TestCase):
    TABLE = "task  latency  upload\n* door  9.90 ms  24 B\n1 task on time\n"

    def stale(self, shown, output, *options):
        return transcripts.stale_lines(shown, output, set(options))

    def test_numbers_units_plurals_and_further_lines_do_not_count(self):
        self.assertEqual(self.stale(self.TABLE, "a warning\ntask latency upload\ndoor 1.2 s 4.8 kB\n2 tasks on time\n"), [])

    def test_the_version_of_the_demos_build_matches(self):
        self.assertEqual(self.stale("gateway  1.1.0\n", "gateway  1.1.0 (unoptimised)\n"), [])

    def test_a_renamed_column_counts(self):
        self.assertEqual(self.stale(self.TABLE, self.TABLE.replace("upload", "traffic")), ["task  latency  upload"])

    def test_a_verdict_may_differ_only_if_it_is_measured(self):
        shown, output = "Split: 8 ms faster than everything on server.", "Do not split: everything on gateway is best."
        self.assertEqual(self.stale(shown, output, "measured"), [])
        self.assertEqual(self.stale(shown, output), [shown])

    def test_exact_output_has_the_same_numbers(self):
        self.assertEqual(self.stale(self.TABLE, self.TABLE, "exact"), [])
        self.assertTrue(self.stale(self.TABLE, self.TABLE.replace("24", "25"), "exact"))

    def test_output_that_was_never_recorded_is_stale(self):
        self.assertTrue(self.stale("", self.TABLE))

    def test_events_are_folded_and_compared_by_their_keys(self):
        event = json.dumps({f"key_{letter}": {"inner": 1} for letter in "abcdefghij"}, separators=(",", ":"))
        shown = transcripts.excerpt(f"{event}\n{event}\n{event}\n")
        self.assertEqual(transcripts.unfolded_lines(shown), [event, "..."])
        self.assertLessEqual(max(map(len, shown.splitlines())), transcripts.WIDTH)
        self.assertEqual(self.stale(shown, event.replace("1", '"one","late":true')), [])
        self.assertEqual(self.stale(shown, event.replace("inner", "other", 1)), [event])

    def test_a_command_after_a_background_command_must_be_a_wait(self):
        for following, is_missing in (("status", True), ("curl --retry 9 URL", True), ("other &", False),
                                      ("curl --retry 9 --retry-connrefused URL", False),
                                      ("until [ -e up.yaml ]; do sleep 1; done", False)):
            for text in (f"```sh\nup &  # a comment\n\n{following}\n```",
                         f"```console\n$ up \\\n  &\n$ {following}\noutput\n```"):
                self.assertEqual(transcripts.blocks(text)[0].missing_waits(), [following] * is_missing, text)

    def test_a_misplaced_comment_or_unknown_option_is_refused(self):
        for comment in ("<!-- recorded -->\n", "<!-- recorded: stdrr -->"):
            with self.assertRaises(AssertionError):
                transcripts.blocks(f"# Page\n{comment}\n```console\n$ true\n```\n")


if __name__ == "__main__":
    if "--record" in sys.argv:
        sys.argv.remove("--record")
        if not all(os.path.isfile(os.environ.get(name, "")) for name in REAL_FILES):
            sys.exit(f"--record needs files in {', '.join(REAL_FILES)}; see CONTRIBUTING.md")
        is_recording = True
        if not unittest.main(exit=False).result.wasSuccessful():
            sys.exit(1)
        is_recording = False
    unittest.main()
