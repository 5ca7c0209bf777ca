"""trial.py FOLDER [MODEL...]: results per core of `tideline serve --max-loss`, ONNX Runtime and OpenVINO, as a Markdown table.

All sides share one core, and take turns of ten requests in a shuffled order. Processor time is counted. Tideline pays for HTTP
and for its checks; the peers are libraries. Half of the inputs calibrate the peers, and are sent to Tideline until it has fitted
its budget. Only the other half is timed, and judged against ONNX Runtime in float32. FOLDER is that of models.py.
"""
import argparse
import http.client
import io
import itertools
import json
import os
import re
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy
import peers
from harness import Service, Workspace, wait_for
from peers import Peer, Request
from PIL import Image

BUDGETS = {"resnet18": 0.03, "resnet50": 0.03, "deit": 0.03, "tuned": 0.03, "minilm": 0.01}
TITLES = {"resnet18": "ResNet-18", "resnet50": "ResNet-50", "deit": "DeiT-tiny", "tuned": "ResNet-18, fine-tuned",
          "minilm": "MiniLM"}
CALIBRATION, TURN, FIT_LIMIT_S = 64, 10, 1200
INSTRUCTION_SETS = ("avx2", "avx512f", "avx_vnni", "avx512_vnni", "avx512_bf16", "amx_int8", "asimddp", "i8mm", "bf16")
HEADER = ("| Model | Budget | Instruction sets | Over ONNX Runtime | Agreement | Passed on | Best peer within the budget "
          "| Over that peer |\n|---|--:|---|--:|--:|--:|---|--:|")


class Server:
    def __init__(self, service: Service, model: str) -> None:
        self.service, self.model = service, model
        self.link = http.client.HTTPConnection(re.findall(r"127.0.0.1:\d+", service.ready_line)[0])
        self.stages: list[str | None] = []

    def seconds(self) -> float:
        # Linux's clock for the processor time of another process.
        return time.clock_gettime(~self.service.pid << 3 | 2)

    def ask(self, request: Request) -> Any:
        headers = {}
        if isinstance(request, bytes):
            body = request
        else:
            inputs = [{"name": name, "shape": x.shape, "datatype": "INT64", "parameters": {"binary_data_size": x.nbytes}}
                      for name, x in request.items()]
            head = json.dumps({"inputs": inputs, "parameters": {"binary_data_output": True}}).encode()
            body, headers = head + b"".join(x.tobytes() for x in request.values()), {"Inference-Header-Content-Length": str(len(head))}
        self.link.request("POST", f"/v2/models/{self.model}/infer", body, headers)
        reply = self.link.getresponse()
        data = reply.read()
        if reply.status != 200:
            raise RuntimeError(data.decode())
        length = int(reply.getheader("Inference-Header-Content-Length", len(data)))
        result = json.loads(data[:length])
        self.stages.append(result["parameters"].get("variant"))
        if isinstance(request, bytes):
            return result["result"]["classes"][0]["class"]
        return numpy.frombuffer(data, numpy.float32, offset=length).reshape(result["outputs"][0]["shape"])[0]

    def turn(self, requests: Sequence[Request]) -> tuple[float, list[Any]]:
        self.link.close()
        began = self.seconds()
        answers = [self.ask(request) for request in requests]
        return self.seconds() - began, answers

    def settle(self, requests: Sequence[Request]) -> None:
        """Returns when its fit has ended, and is in use."""
        wait_for("the model", lambda: f"'{self.model}' version 1 takes" in self.service.output)
        self.turn(requests)
        outcome = wait_for(lambda: self.service.output, lambda: re.search("(is )?within the budget", self.service.output), FIT_LIMIT_S)
        if not outcome[1]:
            wait_for(lambda: self.service.output, lambda: "the new plan" in self.service.output)


def agreement(answers: list[Any], reference: list[Any]) -> float:
    def of_one(a: Any, b: Any) -> float:
        if isinstance(a, int):
            return a == b
        return float(numpy.mean((a * b).sum(1) / numpy.linalg.norm(a, axis=1) / numpy.linalg.norm(b, axis=1)))
    return float(numpy.mean(list(map(of_one, answers, reference))))


def read_request(path: Path) -> Request:
    return {file.stem: numpy.load(file) for file in sorted(path.iterdir())} if path.is_dir() else path.read_bytes()


def darkened(request: Request) -> Request:
    assert isinstance(request, bytes)
    Image.open(io.BytesIO(request)).point(lambda level: level * 0.15).save(file := io.BytesIO(), "JPEG", quality=95)
    return file.getvalue()


def measure(folder: Path, name: str, arguments: argparse.Namespace) -> str:
    model, budget, random = folder / f"{name}.onnx", BUDGETS[name], numpy.random.default_rng(1)
    files = sorted((folder / ("sentences" if name == "minilm" else "photos")).iterdir())
    requests = [read_request(files[i]) for i in random.permutation(len(files))]
    fitted, held_out = requests[:len(requests) // 2], requests[len(requests) // 2:]
    if arguments.dusk:
        held_out += map(darkened, list(held_out))
    with Workspace() as space:
        space.environment = os.environ | {"XDG_CACHE_HOME": str(space.folder)}
        service = space.new_command(f"serve --listen 127.0.0.1:0 --max-loss {100 * budget:g}% --device {arguments.device}",
                                    model.resolve(), ready="serving at").start()
        server = Server(service, name)
        server.settle(fitted)
        sides: dict[str, Peer | Server] = {peer: Peer(peer, model, fitted[:CALIBRATION]) for peer in arguments.peers}
        sides["tideline"] = server
        # An engine that compiles for each shape has then met the usual lengths.
        for side in sides.values():
            side.turn(fitted[:100 if name == "minilm" else 5])
        seconds = dict.fromkeys(sides, 0.0)
        answers: dict[str, list[Any]] = {side: [] for side in sides}
        server.stages, began = [], server.seconds()
        for turn in itertools.batched(held_out, TURN, strict=False):
            for each in random.permutation(list(sides)):
                spent, results = sides[each].turn(turn)
                seconds[each] += spent
                answers[each] += results
        # Its checks also run between its turns.
        seconds["tideline"] = server.seconds() - began
    agrees = {side: agreement(answers[side], answers["onnxruntime"]) for side in sides}
    best = min((peer for peer in arguments.peers if agrees[peer] >= 1 - budget), key=seconds.__getitem__)
    sets = ", ".join(flag for flag in INSTRUCTION_SETS if flag in Path("/proc/cpuinfo").read_text().split())
    passed = f"{100 * server.stages.count(None) / len(held_out):.0f} %"
    return (f"| {TITLES[name]} | {100 * budget:g} % | {sets} | {seconds['onnxruntime'] / seconds['tideline']:.2f} | "
            f"{100 * agrees['tideline']:.1f} % | {passed} | {best} | {seconds[best] / seconds['tideline']:.2f} |")


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("models", nargs="*", default=list(BUDGETS), choices=BUDGETS)
    parser.add_argument("--device", default="cpu")
    parser.add_argument("--peers", type=lambda text: ["onnxruntime", *filter(None, text.split(","))], default=list(peers.NAMES),
                        help="beside onnxruntime, separated by commas")
    parser.add_argument("--dusk", action="store_true", help="then send the held-out photographs again, at 15 %% of their brightness")
    arguments = parser.parse_args()
    os.environ["OPENVINO_TELEMETRY_OPTOUT"] = os.environ["NNCF_CI"] = "1"
    os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
    print(HEADER)
    for name in arguments.models:
        print(measure(arguments.folder, name, arguments))


if __name__ == "__main__":
    main()
