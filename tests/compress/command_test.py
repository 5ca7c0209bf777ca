"""`tideline compress`: its sources of samples, the loss limit, the report, and what it refuses."""
import signal
import subprocess
import unittest
import xml.etree.ElementTree

import numpy as np
import onnx
from harness import TIMEOUT_S
from onnx import helper, numpy_helper
from stripes import StripesCase, scores

LABELLED = "--data npy:train --test-data npy:test"


class Command(StripesCase):
    def tearDown(self):
        self.assertEqual(list((self.folder / "tmp").iterdir()), [])

    def test_agreement_is_measured_on_the_held_out_runs(self):
        report = self.compress("--method svd --set error=0.8 --input frames --out a.onnx")
        held_out = np.arange(200) // 10 % 4 == 3
        agreement = np.mean((self.classes("a.onnx") == self.classes("model.onnx"))[held_out])
        self.assertLess(agreement, 1)
        self.assertEqual((report["measure"], report["training_samples"], report["held_out_samples"]), ("top_class", 150, 50))
        self.assertAlmostEqual(report["after"]["accuracy"], agreement)

    def test_a_looser_limit_never_gives_a_larger_file(self):
        """On faint stripes, so that every level loses something."""
        faint = (self.pixels * 0.15 + np.random.default_rng(4).normal(109, 40, self.pixels.shape)).clip(0, 255).astype(np.uint8)
        (self.folder / "faint").mkdir()
        np.save(self.folder / "faint/x.npy", faint)
        original = scores(self.folder / "model.onnx", faint).argmax(axis=1)
        np.save(self.folder / "faint/y.npy", original)
        sizes = []
        for limit in (0.1, 0.2, 0.9):
            report = self.compress(f"--method prune --input frames --data npy:faint --max-loss {limit * 100}% --out b.onnx")
            loss = np.mean(scores(self.folder / "b.onnx", faint).argmax(axis=1) != original)
            self.assertLessEqual(loss, limit + 1e-9)
            self.assertEqual([trial["file_bytes"] for trial in report["trials"] if trial["chosen"]], [report["after"]["file_bytes"]])
            sizes.append(report["after"]["file_bytes"])
        self.assertEqual(sizes, sorted(sizes, reverse=True))
        self.assertLess(sizes[-1], sizes[0])

    def test_six_samples_confirm_neither_a_limit_nor_full_accuracy(self):
        report = self.compress("--method int8 --input frames --samples 24 --max-loss 1% --out few.onnx", 4)
        self.assertEqual((report["held_out_samples"], report["after"]["accuracy"], report["ok"]), (6, 1, False))
        self.assertLess(report["variant_accuracy"], 0.9)

    def test_a_missed_limit_gives_exit_code_4_and_the_best_result(self):
        report = self.compress(f"--method svd --set error=0.9 {LABELLED} --max-loss 0% --report c.html --out c.onnx", 4)
        self.assertFalse(report["ok"])
        self.assertAlmostEqual(report["after"]["accuracy"], np.mean(self.classes("c.onnx") == self.labels))
        page = xml.etree.ElementTree.parse(self.folder / "c.html")
        self.assertIn("The limit is missed", "".join(page.getroot().itertext()))
        self.assertIsNotNone(page.find(".//{*}svg"))

    def test_a_method_that_misses_its_share_of_the_limit_is_left_out(self):
        for methods in ("svd,prune", "prune,svd"):
            words = f"--method {methods} --set svd.error=0.9 {LABELLED} --samples 200 --max-loss 4%"
            report = self.compress(f"{words} --report l.html --out l.onnx")
            self.assertEqual([applied["method"] for applied in report["methods"]], ["prune"])
            self.assertIn("svd is left out", "".join(report["notes"]))

    def test_a_video_is_sampled_faster_than_it_plays(self):
        """It plays for more than an hour."""
        subprocess.run(["ffmpeg", "-v", "error", "-framerate", "1/20", "-i", "frames/%03d.png", "-vf", "scale=64:64", "-c:v", "mpeg4",
                        "-q:v", "2", "long.mp4"], cwd=self.folder, check=True, timeout=TIMEOUT_S)
        report = self.compress("--method int8 --input long.mp4 --samples 40 --out d.onnx")
        self.assertEqual(report["training_samples"] + report["held_out_samples"], 40)
        self.assertNotIn("the same class", "".join(report["notes"]))

    def test_outputs_that_are_no_classes_are_compared_as_numbers(self):
        model = onnx.load(self.folder / "model.onnx")
        model.graph.initializer.append(numpy_helper.from_array(np.array([1, 2, 2]), "shape"))
        model.graph.node.append(helper.make_node("Reshape", [model.graph.output[0].name, "shape"], ["map"]))
        model.graph.output[0].CopyFrom(helper.make_tensor_value_info("map", onnx.TensorProto.FLOAT, [1, 2, 2]))
        onnx.save(model, self.folder / "map.onnx", save_as_external_data=True, location="map.data")
        (self.folder / "map.yaml").write_text((self.folder / "model.yaml").read_text().split("output:")[0])
        done = self.tideline("compress map.onnx --config map.yaml --method int8 --input frames --test-input frames --out e.onnx -o csv")
        before, after = scores(self.folder / "map.onnx", self.pixels), scores(self.folder / "e.onnx", self.pixels)
        self.assertAlmostEqual(float(done.stdout.split(",")[-1]), 1 - np.linalg.norm(after - before) / np.linalg.norm(before), delta=1e-3)

    def test_the_same_seed_gives_the_same_file_and_unreadable_inputs_are_named(self):
        broken = self.folder / "frames/999.png"
        broken.write_bytes((self.folder / "frames/000.png").read_bytes()[:60])
        self.addCleanup(broken.unlink)
        files = []
        for seed in (1, 1, 2):
            report = self.compress(f"--method hash --set epochs=0.5 --input frames --seed {seed} --out f.onnx")
            files.append((self.folder / "f.onnx").read_bytes())
        self.assertIn("999.png", "".join(report["notes"]))
        self.assertEqual(files[0], files[1])
        self.assertNotEqual(files[0], files[2])

    def test_samples_that_are_not_finite_are_named(self):
        (self.folder / "arrays").mkdir()
        for number, image in enumerate(self.pixels[:12]):
            np.save(self.folder / f"arrays/{number:02}.npy", image[None, None] * np.float32(np.nan if number == 1 else 0.01))
        self.assertRegex(self.tideline("compress model.onnx --method int8 --input arrays --out n.onnx").stderr, r"01\.npy.*NaN")

    def test_an_interrupt_ends_training_and_writes_nothing(self):
        words = f"compress model.onnx --config model.yaml --method prune,hash --set hash.epochs=1000 {LABELLED} --out g.onnx"
        with self.spawn(words, stderr=subprocess.PIPE) as process:
            self.assertTrue(any("tried prune" in line for line in process.stderr))
            process.send_signal(signal.SIGINT)
            self.assertEqual(process.wait(TIMEOUT_S), 130)
        self.assertFalse((self.folder / "g.onnx").exists())

    def test_refusals_name_the_cause_and_keep_the_model(self):
        before = (self.folder / "model.onnx").read_bytes()
        (self.folder / "link.onnx").symlink_to("model.onnx")
        (self.folder / "text.mp4").write_text("no video")
        for words, cause in (("--input frames --out model.onnx", "would overwrite the input"),
                             ("--input frames --out link.onnx", "would overwrite the input"),
                             ("--input frames --report model.yaml --out h.onnx", "would overwrite the input"),
                             ("--input frames --out model.data", "an .onnx file"),
                             ("--input frames --out missing/h.onnx", "its folder"),
                             ("--out h.onnx", "needs samples"),
                             ("--input frames/000.png --out h.onnx", "at least 4"),
                             ("--input text.mp4 --out h.onnx", "text.mp4"),
                             ("--input rtsp://127.0.0.1:1/door --out h.onnx", "no camera"),
                             ("--input frames --max-loss 1 --out h.onnx", "such as 1%"),
                             ("--input frames --mean 0.5 --out h.onnx", "--mean and --std"),
                             ("--data npy:train --mean 0.5 --out h.onnx", "--mean and --std"),
                             (f"{LABELLED} --test-input frames --out h.onnx", "one held-out set"),
                             ("--input frames --set svd.error=0.1 --out h.onnx", "not in --method")):
            with self.subTest(words):
                self.assertIn(cause,
                              self.tideline(f"compress model.onnx --config model.yaml --method int8 {words}", exit_code=3).stderr)
        self.assertEqual((self.folder / "model.onnx").read_bytes(), before)
        self.assertFalse((self.folder / "h.onnx").exists())


if __name__ == "__main__":
    unittest.main()
