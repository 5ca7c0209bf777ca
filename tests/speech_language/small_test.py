"""The graphs of bench/neurosurgeon with small random weights: split, planned and configured by `init`. Judged by onnxruntime."""
import json
import pathlib
import string
import sys
import tempfile
import unittest
import zlib

import numpy as np

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "bench/neurosurgeon"))

import workloads
from export import write_model
from harness import Failure, tideline
from measure import Experiment

WIDTH = 16
CHARACTERS = ["<pad>", "|", "'", "N", "Y", "E"]
PIECES = ["[PAD]", "[UNK]", "[CLS]", "[SEP]", *string.ascii_lowercase, *(f"##{c}" for c in string.ascii_lowercase)]
CONFIGS = {
    "speech": {"model_type": "wav2vec2", "architectures": ["Wav2Vec2ForCTC"], "pad_token_id": 0, "vocab_size": len(CHARACTERS),
               "conv_stride": [40, 8], "layer_norm_eps": 1e-5, "num_conv_pos_embedding_groups": 2, "num_hidden_layers": 2,
               "num_attention_heads": 2},
    "language": {"model_type": "distilbert", "n_layers": 2, "n_heads": 2, "id2label": {"0": "NEGATIVE", "1": "POSITIVE"}}}
SHAPES = {"conv_layers.0.conv.weight": (WIDTH, 1, 40), "conv_layers.1.conv.weight": (WIDTH, WIDTH, 8), "weight_g": (1, 1, 4),
          "weight_v": (WIDTH, WIDTH // 2, 4), "lm_head.weight": (len(CHARACTERS), WIDTH), "lm_head.bias": (len(CHARACTERS),),
          "word_embeddings.weight": (len(PIECES), WIDTH), "position_embeddings.weight": (128, WIDTH),
          "pre_classifier.weight": (WIDTH, WIDTH), "pre_classifier.bias": (WIDTH,), "classifier.weight": (2, WIDTH),
          "classifier.bias": (2,), "norm.weight": (WIDTH,), "bias": (WIDTH,), "weight": (WIDTH, WIDTH)}
CUTS = {"speech": "encoder.layers.0.final_layer_norm", "language": "transformer.layer.0.output_layer_norm"}


def random_weight(name):
    shape = next(shape for ending, shape in SHAPES.items() if name.lower().endswith(ending))
    mean, spread = (1, 0.1) if name.lower().endswith("norm.weight") else (0, 0.02 if name.endswith("bias") else 0.2)
    return np.random.default_rng(zlib.crc32(name.encode())).normal(mean, spread, shape).astype(np.float32)


class Small(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write(self, name, value):
        (self.folder / name).write_text(json.dumps(value))

    def experiment(self, kind):
        self.write("config.json", CONFIGS[kind])
        self.write("vocab.json", {token: i for i, token in enumerate(CHARACTERS)})
        (self.folder / "vocab.txt").write_text("\n".join(PIECES))
        write_model(kind, self.folder, random_weight)
        return Experiment(kind, self.folder, self.folder, [CUTS[kind]])

    def init(self, *options):
        report = tideline("init", self.folder / "model.onnx", "--out", self.folder / "found.yaml", "--force", *options,
                          "-o", "json").json()
        return report, tideline("config", "validate", self.folder / "found.yaml", "-o", "json").json()["config"]

    def test_split_speech_model_equals_onnxruntime(self):
        self.assertEqual(self.experiment("speech").results(seconds=2)[1], 12)

    def test_split_language_model_equals_onnxruntime(self):
        self.assertEqual(self.experiment("language").results(seconds=2)[1], 20)

    def test_the_chosen_placement_has_the_least_prediction(self):
        timings = self.experiment("language").latency(["Wi-Fi"], requests=1, profile_seconds=0.2)
        self.assertLessEqual({"server", f"after {CUTS['language']}", "phone"}, {timing.placement for timing in timings})
        self.assertEqual([timing for timing in timings if timing.is_chosen], [min(timings, key=lambda t: t.predicted_ms)])

    def test_init_transcribes_like_onnxruntime(self):
        work = self.experiment("speech").workload("clips", 10, 1)
        self.write("preprocessor_config.json", {"sampling_rate": 16000})
        (name, logits), = workloads.reference_logits(self.folder, work).items()
        report, _ = self.init("--input", work.inputs / name)
        text = workloads.transcript(self.folder, logits)[0]
        self.assertLessEqual(set(" 'NY"), set(text))
        self.assertEqual(report["answer"]["text"], text)
        self.assertEqual({entry["setting"] for entry in report["settings"] if entry["sure"]}, {"rate", "steps", "labels"})

    def test_init_names_what_ctc_cannot_decode(self):
        self.experiment("speech")
        with self.assertRaisesRegex(Failure, "give a recording"):
            self.init()
        clip = workloads.RECORDINGS / "cards/001.wav"
        for change, vocabulary, note in (({"pad_token_id": 2}, range(6), "it is class 2"), ({}, range(5), "found 5"),
                                         ({}, [0, 1, 2, 3, 4, 4], "found 0"), ({}, [0, 1, 2, 3, 4, 6], "found 0")):
            self.write("config.json", CONFIGS["speech"] | change)
            self.write("vocab.json", dict(zip(CHARACTERS, vocabulary)))
            report, config = self.init("--input", clip)
            self.assertIn(note, " ".join(report["notes"]))
            self.assertIsNone(config["output"])

    def test_init_leaves_the_length_of_sentences_open(self):
        work = self.experiment("language").workload("sentences", 0)
        report, config = self.init()
        self.assertEqual(report["what"], "a classifier of 2 classes")
        self.assertFalse(config["shapes"])
        with self.assertRaisesRegex(Failure, "without --input"):
            self.init("--input", work.inputs / "00/input_ids.npy")

    def test_word_errors(self):
        for text, errors in (("A B C", 0), ("A C", 1), ("X A B C", 1), ("A X C", 1), ("", 3), ("B C A", 2)):
            self.assertEqual(workloads.word_errors("A B C", text), errors, text)

    def test_reproduction_of_the_taggers(self):
        report = tideline("reproduce", "neurosurgeon", "--models", "senna-pos,senna-ner,senna-chk", "--out", self.folder,
                          "-o", "json").json()
        self.assertEqual([finding["statement"] for finding in report["findings"] if not finding["holds"]], [])
        lines = (self.folder / "neurosurgeon-throughput.csv").read_text().splitlines()
        self.assertEqual(len(lines), 1 + len(report["throughput"]))


if __name__ == "__main__":
    unittest.main()
