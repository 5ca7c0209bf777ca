"""Large models: memory, load time and predictions by input length. Prints a Markdown table; exit code 1 if a goal is missed.

`generated` needs 13 GB of disk and 8 GB of memory. The trained models are downloaded once (850 MB).
"""
import argparse
import json
import os
import shutil
import statistics
import sys
import tempfile
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import networks
import numpy
import rig
from harness import BINARY, free_port

Row = tuple[str, float, float]  # what, measured, goal
STOCK = """import pathlib, sys, time, numpy, onnxruntime
options = onnxruntime.SessionOptions()
options.intra_op_num_threads = 1
began = time.process_time()
session = onnxruntime.InferenceSession(sys.argv[1], options)
print(time.process_time() - began)
session.run(None, {file.stem: numpy.load(file) for file in pathlib.Path(sys.argv[2]).iterdir()})"""


def split(name: str, model: Path, shape: tuple[int, ...], nodes: int, megabytes: int, folder: Path) -> Iterator[Row]:
    x = numpy.random.default_rng(0).uniform(-1, 1, shape).astype(numpy.float32)
    with rig.cluster(folder, nodes, f"{megabytes}MB") as running:
        caller = rig.run(model, x, folder, "--verify")
        caller.json()
    yield f"{name}: peak MB of a node, limited to {megabytes}", max(node.wait().megabytes for node in running), megabytes
    yield f"{name}: peak MB of the caller, with `--verify`", caller.megabytes, 500
    yield f"{name}: relative error against onnxruntime", rig.error_of_run(model, x, folder), 1e-4


def generated(folder: Path, _: Path) -> Iterator[Row]:
    return split("6 GB on four nodes", networks.transformer(folder, 30, 2048), (1, 16, 2048), 4, 2000, folder)


def segment(folder: Path, _: Path) -> Iterator[Row]:
    return split("one segment of 2.2 GB", networks.transformer(folder, 11, 2048), (1, 16, 2048), 1, 2500, folder)


def trained(folder: Path, cache: Path) -> Iterator[Row]:
    return split("ViT-B/16 (346 MB) on four nodes", networks.vit(folder, cache), (1, 3, 224, 224), 4, 173, folder)


def tight(folder: Path, cache: Path) -> Iterator[Row]:
    model = networks.speech(folder, cache)
    yield from split("wav2vec2 (378 MB) on four nodes", model, (1, 32000), 4, 200, folder)
    with rig.cluster(folder, 4, "180MB"):
        refused = rig.run(model, numpy.load(folder / "input.npy"), folder, "--verify")
    if "memory limits" not in refused.errors:
        raise RuntimeError(f"not refused: {refused.errors}")
    yield "wav2vec2 on nodes that are just too small: processor seconds to refuse", refused.seconds, 10
    yield "wav2vec2 on nodes that are just too small: peak MB of the caller", refused.megabytes, 500


def write_text(folder: Path, tokens: int) -> Path:
    folder.mkdir(parents=True)
    ids = numpy.random.default_rng(tokens).integers(1000, 20000, (1, tokens))
    for name, value in {"input_ids": ids, "attention_mask": ids * 0 + 1, "token_type_ids": ids * 0}.items():
        numpy.save(folder / name, value)
    return folder


def serve_once(repository: Path, sample: Path | None = None) -> rig.Ended:
    port = free_port(rig.HOST)
    server = rig.Metered(BINARY, "serve", "--models", repository, "--listen", f"{rig.HOST}:{port}", "--threads", 1)
    server.wait_until_ready(port, "/v2/models/net/ready")
    if sample:
        values = {file.stem: numpy.load(file) for file in sample.iterdir()}
        inputs = [{"name": name, "shape": x.shape, "datatype": "FP32" if x.dtype.kind == "f" else "INT64", "data": x.ravel().tolist()}
                  for name, x in values.items()]
        body = json.dumps({"inputs": inputs, "parameters": {"binary_data_output": True}}).encode()
        request = urllib.request.Request(f"http://{rig.HOST}:{port}/v2/models/net/infer", body, {"Content-Type": "application/json"})
        with urllib.request.urlopen(request) as reply:
            reply.read()
    return server.stop()


def loading(folder: Path, cache: Path) -> Iterator[Row]:
    (folder / "sound").mkdir()
    numpy.save(folder / "sound/input_features", numpy.ones((1, 80, 3000), numpy.float32))
    (folder / "models/net/1").mkdir(parents=True)
    for name, source, sample in (("MiniLM", networks.MINILM, write_text(folder / "text", 24)),
                                 ("Whisper's encoder", networks.WHISPER, folder / "sound")):
        model = shutil.copyfile(networks.fetch(source, cache), folder / "models/net/1/model.onnx")
        stock = [rig.Metered(sys.executable, "-c", STOCK, model, sample).wait() for _ in range(3)]
        served = [serve_once(folder / "models") for _ in range(3)]
        with rig.cluster(folder, 2, "2GB"):
            for command in (["inspect"], ["plan", "--cluster", str(folder / "site.yaml"), "--measure-here", "--profile-time", "3"]):
                ended = rig.measure(*command, model, "--input", sample, "-o", "json")
                ended.json()
                yield f"{name}: peak memory of `{command[0]}` over Python's", ended.megabytes / stock[0].megabytes, 1.1
        asked = serve_once(folder / "models", sample)
        yield f"{name}: peak memory of `serve` with one request over Python's", asked.megabytes / stock[0].megabytes, 1.1
        ratio = statistics.median(own.seconds for own in served) / statistics.median(other.json() for other in stock)
        yield f"{name}: processor time of `serve`, start to exit, over onnxruntime's load", ratio, 1.3


def lengths(folder: Path, cache: Path) -> Iterator[Row]:
    model, profile = networks.fetch(networks.MINILM, cache), folder / "profile.json"
    for tokens in (6, 20, 60, 130, 250):
        write_text(folder / f"profiled/{tokens}", tokens)
    rig.measure("profile", model, "--input", folder / "profiled", "--time", "5s", "--out", profile, "-o", "json").json()
    shapes = [f"--shape={name}=1,?" for name in ("input_ids", "attention_mask", "token_type_ids")]
    with rig.cluster(folder, 1, "2GB"):
        for tokens in (6, 12, 40, 90, 180, 250):
            report = rig.measure("run", model, "--cluster", folder / "site.yaml", "--profile", profile, *shapes, "--input",
                                 write_text(folder / str(tokens), tokens), "-n", 30, "-o", "json").json()
            error = report["predicted_ms"] / report["latency_ms"]["median"] - 1
            yield f"MiniLM, {tokens} tokens: error of the predicted latency, %", 100 * abs(error), 20


def main() -> int:
    parts = {part.__name__: part for part in (generated, segment, trained, tight, loading, lengths)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--cache", type=Path, default=os.environ.get("LARGE_CACHE", "build/third_party/large"),
                        help="folder for the downloads (or $LARGE_CACHE)")
    parser.add_argument("--exit-zero", action="store_true", help="also if a goal is missed")
    arguments = parser.parse_args()
    print("| measure | result | goal |\n|---|---|---|")
    missed = False
    for name in arguments.only:
        with tempfile.TemporaryDirectory() as folder:
            for what, value, goal in parts[name](Path(folder), arguments.cache):
                print(f"| {what} | {value:.4g}{'' if value <= goal else ' MISSED'} | {goal:g} |", flush=True)
                missed |= not value <= goal
    return int(missed and not arguments.exit_zero)


if __name__ == "__main__":
    sys.exit(main())
