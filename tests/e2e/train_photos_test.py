"""From class folders to served labels: jobs that start from a model's YAML, and heads that are trained on several nodes."""
import json
import shutil
import unittest

import numpy as np
import onnx
from harness import Case, Proxy, write_json
from onnx import helper, numpy_helper
from PIL import Image

# In the order of the model's outputs, which is not that of the names.
LEVELS = {"night": 60, "day": 200, "dusk": 130}
CONFIG = {"version": 1, "input": {"size": [8, 8], "mean": 0.45, "std": 0.225},
          "output": {"steps": [{"softmax": {}}, {"topk": {"k": 2}}], "labels": list(LEVELS)}}


def write_classifier(path, **options):
    """Chooses the level that is nearest to the mean of the normalised image."""
    centres, signs = (np.array(list(LEVELS.values())) / 255 - 0.45) / 0.225, np.array([1, -1])
    weights = {"w": np.ones((2, 3, 4, 4)) / 48 * signs[:, None, None, None], "v": np.outer(signs, 2 * centres), "b": -centres**2}
    steps = (("Conv", "x w", "conv"), ("Relu", "conv", "map"), ("GlobalAveragePool", "map", "pool"), ("Flatten", "pool", "row"),
             ("Gemm", "row v b", "y"))
    x, y = (helper.make_tensor_value_info(name, 1, shape) for name, shape in (("x", ["N", 3, 8, 8]), ("y", ["N", 3])))
    graph = helper.make_graph([helper.make_node(kind, inputs.split(), [name], name) for kind, inputs, name in steps], "g", [x], [y],
                              [numpy_helper.from_array(value.astype("f"), name) for name, value in weights.items()])
    onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)]), str(path), **options)
    write_json(path.with_suffix(".yaml"), CONFIG)


def write_photos(folder, count, names=LEVELS):
    random = np.random.default_rng(count)
    for name in names:
        (folder / name).mkdir(parents=True)
        for i in range(count):
            Image.fromarray(random.normal(LEVELS[name], 8, (8, 8, 3)).astype("uint8")).save(folder / name / f"{i}.png")


class Photos(Case):
    def setUp(self):
        self.use_folder()
        write_classifier(self.folder / "model.onnx")
        write_photos(self.folder / "photos", 5)

    def write_job(self, rate=1e-5, **keys):
        write_json(self.folder / "job.yaml", {"version": 1, "model": "model.onnx", "optimiser": {"name": "sgd", "rate": rate},
                                              "rounds": 2, "data": {"train": "images:photos", "test": "images:photos"}, **keys})

    def assert_serves_labels(self, line):
        """Returns the scores."""
        shutil.rmtree(self.folder / "saved", ignore_errors=True)
        self.tideline(f"run {line} --input photos -n 15 --warmup 0 --save-output saved")
        best = [json.loads((self.folder / f"saved/{name}/0.png/answer.json").read_text())["classes"][0] for name in LEVELS]
        self.assertEqual([each["label"] for each in best], list(LEVELS))
        return [each["score"] for each in best]


class JobOnPhotos(Photos):
    def test_the_models_yaml_and_weights_reach_the_result(self):
        write_classifier(self.folder / "model.onnx", save_as_external_data=True, location="model.onnx.data", size_threshold=100)
        self.write_job()
        outcome = self.tideline("train job.yaml -o json").json()["outcome"]
        self.assertEqual((outcome["before"], outcome["after"], outcome["warnings"]), (1, 1, []))
        self.assert_serves_labels("trained/model.onnx")
        self.assert_serves_labels("trained/trained.onnx")

    def test_a_checkpoint_keeps_its_preprocessing_and_classes(self):
        self.write_job(checkpoint={"folder": "kept"})
        first = self.tideline("train job.yaml -o json").json()
        write_json(self.folder / "model.yaml", {"input": {"size": [8, 8], "mean": 0.1, "orientation": "exif"}})
        self.write_job(checkpoint={"folder": "kept"}, rounds=3)
        self.assertEqual(self.tideline("train job.yaml --resume -o json").json()["job"]["data"], first["job"]["data"])

    def test_a_ruined_model_is_reported_with_and_without_test_data(self):
        for test in ({"test": "images:photos"}, {}):
            self.write_job(rate=1000, rounds=4, data={"train": "images:photos", **test})
            done = self.tideline("train job.yaml")
            self.assertIn("accuracy 100.00 % before training and 33.33 % after", done.stdout)
            self.assertIn("made the model worse", done.stderr)
            self.assertIn("predicts one class", done.stderr)

    def test_an_input_section_that_does_not_fit_the_model_is_not_used(self):
        write_json(self.folder / "model.yaml", {**CONFIG, "input": {"size": [8, 8], "channels": "grey"}})
        self.write_job(data={"train": "images:photos", "input": CONFIG["input"]})
        self.assertIn("model.yaml is not used", self.tideline("train job.yaml").stderr)
        self.assert_serves_labels("trained/model.onnx")

    def test_validation_also_ignores_an_input_section_that_does_not_fit(self):
        write_json(self.folder / "model.yaml", {**CONFIG, "input": {"size": [8, 8], "channels": "grey"}})
        self.write_job(data={"train": "images:photos", "input": {"size": [8, 8], "mean": [0.4, 0.5, 0.4]}})
        self.tideline("config validate job.yaml")

    def test_noise_that_training_did_not_apply_is_not_confirmed_for_the_new_weights(self):
        noise = {"after": "map", "mechanism": "laplace", "epsilon": 1000, "clip": 100}
        write_json(self.folder / "model.yaml", {**CONFIG, "noise": noise})
        plan = "plan trained/model.onnx --input photos/day/0.png --profile-time 0.02s"
        self.write_job(rate=0.01)
        self.tideline("train job.yaml")
        self.assertIn("is for other weights", self.tideline(plan, exit_code=3).stderr)
        self.write_job(rate=0.01, noise=noise)
        self.tideline("train job.yaml")
        self.tideline(plan)

    def test_a_resumed_job_says_that_its_initial_weights_were_replaced(self):
        self.write_job(checkpoint={"folder": "kept"})
        self.assertNotIn("not to round 0", self.tideline("train job.yaml --out .").stderr)
        self.write_job(checkpoint={"folder": "kept"}, rounds=3)
        self.assertIn("not to round 0", self.tideline("train job.yaml --out . --resume").stderr)

    def test_a_model_without_output_steps_still_returns_scores_with_an_exit(self):
        model = onnx.load(self.folder / "model.onnx")
        model.graph.output.append(helper.make_tensor_value_info("row", 1, ["N", 2]))
        onnx.save(model, self.folder / "model.onnx")
        write_json(self.folder / "model.yaml", {"input": CONFIG["input"], "output": {"tensor": "y"}})
        self.write_job()
        self.tideline("train job.yaml --add-exit map")
        self.tideline("run trained/model.onnx --input photos/dusk/0.png -n 1 --warmup 0 --save-output saved")
        self.assertEqual([np.load(file).argmax() for file in self.folder.glob("saved/*.npy")], [list(LEVELS).index("dusk")])

    def test_exits_keep_the_labels_and_the_original(self):
        def files(ending):
            return [(self.folder / f"model.{kind}{ending}").read_bytes() for kind in ("onnx", "yaml")]

        original = files("")
        self.write_job(rate=0.1, rounds=100)
        self.assertIn("model.onnx.previous", self.tideline("train job.yaml --add-exit map --out .").stderr)
        self.assertEqual(files(".previous"), original)
        self.assert_serves_labels("model.onnx")
        second = files("")
        config = self.folder / "model.yaml"
        config.write_text(config.read_text() + "gates: [{exit: exit1, probability: 0.7}]\n")
        self.write_job()
        self.tideline("train job.yaml --out .")
        self.assertEqual((files(".first"), files(".previous")[0]), (original, second[0]))
        # A softmax of probabilities would stay below 0.58.
        self.assertGreater(min(self.assert_serves_labels("model.onnx")), 0.7)
        self.assertEqual(json.loads((self.folder / "saved/day/0.png/answer.json").read_text())["exit"], "exit1")


class HeadOnNodes(Photos):
    def setUp(self):
        super().setUp()
        write_photos(self.folder / "a/own", 40, ["day", "night"])
        write_photos(self.folder / "b/own", 5, ["dusk", "night"])
        (self.folder / "c").mkdir()
        self.nodes = {name: self.new_node(name, "--train", name, store=f"store-{name}").start() for name in "abc"}
        self.nodes["server"] = self.new_node("server").start()
        nodes = [{"name": name, "tier": "edge", "address": node.address} for name, node in self.nodes.items()]
        write_json(self.folder / "cluster.yaml", {"version": 2, "nodes": nodes})

    def test_uneven_folders_give_the_classes_and_statistics_of_all(self):
        command = "train model.onnx --new-head own --cluster cluster.yaml -o json"
        self.assertIn("quorum of 3 is not met", self.tideline(command + " --quorum 1", exit_code=3).stderr)
        made = self.tideline(command).json()
        self.assertEqual([(node["train"], node["correct"]) for node in made["nodes"]], [(64, 16), (8, 2), (0, 0), (0, 0)])
        self.assertLess(made["update_bytes"], 300)
        self.assert_serves_labels("trained/model.onnx")

        self.assertEqual(self.tideline(command + " --test-data photos").json()["accuracy"], 1)
        for folder in self.folder.glob("[ab]/own/*"):
            shutil.copytree(folder, self.folder / "all" / folder.name / folder.parts[-3])
        self.tideline("train model.onnx --new-head all --test-data photos --out central")
        federated, central = ({each.name: numpy_helper.to_array(each)
                               for each in onnx.load(str(self.folder / name / "model.onnx")).graph.initializer}
                              for name in ("trained", "central"))
        for name in ("head_mean", "head_scale"):
            np.testing.assert_allclose(federated[name], central[name], rtol=1e-5)

    def test_a_blocked_port_is_named(self):
        """Only the node's own port is forwarded."""
        proxy = Proxy(self.nodes["a"].address, "127.0.0.2")
        self.addCleanup(proxy.close)
        write_json(self.folder / "cluster.yaml", {"nodes": [{"name": "a", "tier": "edge", "address": proxy.address}]})
        done = self.tideline("train model.onnx --new-head own --cluster cluster.yaml", exit_code=None)
        self.assertRegex(done.stderr, r"cannot reach port \d+ of 127.0.0.2: .* firewall")

    def test_nodes_that_were_off_or_empty_join_a_job(self):
        self.nodes["b"].stop()
        self.write_job(workers=list("abc"), strategy={"name": "fedavg"}, deadlines={"quorum": 0.3}, rounds=10_000_000,
                       data={"train": "images:own"})
        job = self.spawn("train job.yaml --cluster cluster.yaml -o json", log="job.log")
        log = self.folder / "job.log"
        self.wait_for("the start", lambda: log.read_text().count("starting without") == 2)
        self.nodes["b"].start()
        (self.folder / "photos").rename(self.folder / "c/own")
        self.wait_for("both nodes", lambda: log.read_text().count("has joined") == 2)
        job.terminate()
        self.assertEqual(json.load(job.stdout)["samples_by_worker"], [80, 10, 15])


if __name__ == "__main__":
    unittest.main()
