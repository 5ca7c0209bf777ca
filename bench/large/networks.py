"""Models for the benchmark and the tests: generated transformers, and trained ones from the hub."""
import json
import sys
from pathlib import Path
from typing import Any

import numpy
import onnx
from numpy.typing import NDArray
from onnx import TensorProto, helper

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "neurosurgeon"))

from export import SOURCES, Builder, Source, download, int64, read_safetensors, wav2vec2

VIT = Source("google/vit-base-patch16-224", "3f49326eb077187dfe1c2a2bb15fbd74e6ab91e3",
             {"model.safetensors": "1cea07110a4a47edc51420b2dda6f3b8b58e7256e8f44b4ea6aa9696162ccb5d"})
MINILM = Source("Xenova/all-MiniLM-L6-v2", "751bff37182d3f1213fa05d7196b954e230abad9",
                {"onnx/model.onnx": "759c3cd2b7fe7e93933ad23c4c9181b7396442a2ed746ec7c1d46192c469c46e"})
WHISPER = Source("Xenova/whisper-tiny", "5332fcc35e32a33b86612b9a57a89be7906102b1",
                 {"onnx/encoder_model.onnx": "39e81b6c86a5b2b4beda1bb3145486a769d594801f780a66cad1ae72c7ad2c5e"})


def fetch(source: Source, cache: Path) -> Path:
    folder = cache / str(source.repository).split("/")[1]
    file = folder / str(next(iter(source.sha256)))
    file.parent.mkdir(parents=True, exist_ok=True)
    download(source, folder)
    return file


def add_layer(net: Builder, name: str, x: str, heads: int) -> str:
    attended = net.attention(f"{name}.attention", net.norm(f"{name}.layernorm_before", x, 1e-12), heads, "proj")
    net.model.graph.node[-1].input[0] = x  # the residual bypasses the normalisation
    x = attended
    wide = net.gelu(net.linear(f"{name}.intermediate.dense", net.norm(f"{name}.layernorm_after", x, 1e-12)))
    return str(net.node("Add", name, x, net.linear(f"{name}.output.dense", wide)))


def save(net: Builder, path: Path, shape: list[int | str], result: str) -> Path:
    net.model.graph.input.append(helper.make_tensor_value_info("x", TensorProto.FLOAT, shape))
    net.model.graph.output.append(helper.make_tensor_value_info(result, TensorProto.FLOAT, None))
    path.write_bytes(net.model.SerializeToString())
    return path


def transformer(folder: Path, layers: int, width: int, seed: int = 0) -> Path:
    """48 x width^2 bytes a layer, all different, in weights.bin. The input is [1, tokens, width]."""
    random = numpy.random.default_rng(seed)
    pool = random.standard_normal(5 * width * width, numpy.float32) * numpy.float32(0.5 / width**0.5)

    def weight(name: str) -> NDArray[Any]:
        rows, columns = width * (4 if "intermediate" in name else 1), width * (4 if "output" in name else 1)
        values = pool[random.integers(width * width):]
        if name.endswith("bias"):
            return values[:rows]
        return values[:rows] + 1 if "layernorm" in name else values[:rows * columns].reshape(columns, rows).T

    whole, x = Builder(weight, "transformer."), "x"
    with (folder / "weights.bin").open("wb") as data:
        for i in range(layers):
            net = Builder(weight, "")
            x = add_layer(net, f"layer.{i}", x, width // 64)
            for tensor in net.model.graph.initializer:
                if len(tensor.dims) == 2:
                    offset = data.tell()
                    onnx.external_data_helper.set_external_data(tensor, "weights.bin", offset, data.write(tensor.raw_data))
                    tensor.ClearField("raw_data")
            whole.model.graph.node.extend(net.model.graph.node)
            whole.model.graph.initializer.extend(net.model.graph.initializer)
    return save(whole, folder / "model.onnx", [1, "tokens", width], x)


def speech(folder: Path, cache: Path) -> Path:
    """wav2vec2-base, whose first layers have few weights and large activations."""
    files = fetch(SOURCES["speech"], cache).parent
    model = wav2vec2(json.loads((files / "config.json").read_text()), read_safetensors(files / "model.safetensors"))
    onnx.save(model, str(folder / "model.onnx"))
    return folder / "model.onnx"


def vit(folder: Path, cache: Path) -> Path:
    stored = read_safetensors(fetch(VIT, cache))
    names = {"q_proj": "attention.query", "k_proj": "attention.key", "v_proj": "attention.value", "out_proj": "output.dense"}
    net = Builder(lambda name: stored(".".join(names.get(part, part) for part in name.split("."))), "")
    patches = "vit.embeddings.patch_embeddings.projection"
    x = net.node("Conv", "patches", "x", net.weight(f"{patches}.weight"), net.weight(f"{patches}.bias"), strides=[16, 16])
    x = net.node("Transpose", "tokens", net.node("Reshape", "flat", x, int64(1, 768, 196)), perm=[0, 2, 1])
    x = net.node("Concat", "with_class", net.weight("vit.embeddings.cls_token"), x, axis=1)
    x = net.node("Add", "embedded", x, net.weight("vit.embeddings.position_embeddings"))
    for i in range(12):
        x = add_layer(net, f"vit.encoder.layer.{i}", x, 12)
    x = net.node("Gather", "class", net.norm("vit.layernorm", x, 1e-12), numpy.array(0, numpy.int64), axis=1)
    return save(net, folder / "model.onnx", [1, 3, 224, 224], net.linear("classifier", x))
