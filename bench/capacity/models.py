"""models.py PHOTOS OUT: writes the models and inputs of trial.py, from trained weights of the model hub.

  resnet18, resnet50   timm's a1_in1k weights
  deit                 timm's DeiT-tiny, a vision transformer
  tuned                ResNet-18 with a new last layer, fitted to the classes of PHOTOS
  minilm               Xenova/all-MiniLM-L6-v2, unchanged
  photos/              the photographs at 224 x 224 pixels, so that no side has to resize them
  sentences/           500 tokenised sentences of Python's help texts
"""
import re
import shutil
import sys
from pathlib import Path
from pydoc_data.topics import topics
from typing import Any

import numpy
import onnx
import onnxruntime
from huggingface_hub import hf_hub_download
from onnx import helper, numpy_helper
from peers import image_tensor
from PIL import Image, ImageOps
from safetensors.numpy import load_file
from sklearn.linear_model import LogisticRegression
from tokenizers import Tokenizer

SIDE = 224
CONFIG = f"""version: 1
input: {{size: [{SIDE}, {SIDE}], resize: crop, mean: [0.485, 0.456, 0.406], std: [0.229, 0.224, 0.225]}}
output: {{steps: [softmax, {{topk: {{k: 5}}}}]}}
"""


class Network:
    """A graph under construction, over the weights of one of timm's models."""

    def __init__(self, name: str) -> None:
        self.trained = load_file(hf_hub_download(f"timm/{name}", "model.safetensors"))
        self.nodes: list[onnx.NodeProto] = []
        self.weights: list[onnx.TensorProto] = []

    def op(self, kind: str, *inputs: Any, **attributes: Any) -> str:
        """An input is a tensor's name, or the value of a new weight."""
        name = f"{kind}_{len(self.nodes)}"
        names = [each if isinstance(each, str) else f"{name}.{i}" for i, each in enumerate(inputs)]
        self.weights += [numpy_helper.from_array(numpy.asarray(value), own) for value, own in zip(inputs, names)
                         if not isinstance(value, str)]
        self.nodes.append(helper.make_node(kind, names, [name], name, **attributes))
        return name

    def conv(self, x: str, layer: str, norm: str, stride: int) -> str:
        """With its batch normalisation folded in."""
        kernel = self.trained[f"{layer}.weight"]
        gain = self.trained[f"{norm}.weight"] / numpy.sqrt(self.trained[f"{norm}.running_var"] + numpy.float32(1e-5))
        bias = self.trained[f"{norm}.bias"] - gain * self.trained[f"{norm}.running_mean"]
        return self.op("Conv", x, kernel * gain[:, None, None, None], bias, strides=[stride] * 2, pads=[kernel.shape[2] // 2] * 4)

    def linear(self, x: str, layer: str) -> str:
        return self.op("Add", self.op("MatMul", x, self.trained[f"{layer}.weight"].T), self.trained[f"{layer}.bias"])

    def norm(self, x: str, layer: str) -> str:
        return self.op("LayerNormalization", x, self.trained[f"{layer}.weight"], self.trained[f"{layer}.bias"], epsilon=1e-6)

    def model(self, output: str, width: int) -> onnx.ModelProto:
        graph = helper.make_graph([*self.nodes, helper.make_node("Identity", [output], ["logits"])], "classifier",
                                  [helper.make_tensor_value_info("input", onnx.TensorProto.FLOAT, [1, 3, SIDE, SIDE])],
                                  [helper.make_tensor_value_info("logits", onnx.TensorProto.FLOAT, [1, width])], self.weights)
        return helper.make_model(graph, opset_imports=[helper.make_opsetid("", 20)], ir_version=9)


def resnet_features(net: Network) -> str:
    x = net.op("MaxPool", net.op("Relu", net.conv("input", "conv1", "bn1", 2)), kernel_shape=[3, 3], strides=[2, 2], pads=[1] * 4)
    for block in sorted({key[:8] for key in net.trained if key.startswith("layer")}):
        stride = 2 if block.endswith(".0") and block != "layer1.0" else 1
        depth, y = 3 if f"{block}.conv3.weight" in net.trained else 2, x
        for i in range(1, depth + 1):
            y = net.conv(y, f"{block}.conv{i}", f"{block}.bn{i}", stride if i == depth - 1 else 1)
            y = net.op("Relu", y) if i < depth else y
        if f"{block}.downsample.0.weight" in net.trained:
            x = net.conv(x, f"{block}.downsample.0", f"{block}.downsample.1", stride)
        x = net.op("Relu", net.op("Add", y, x))
    return net.op("Flatten", net.op("GlobalAveragePool", x))


def resnet(name: str) -> onnx.ModelProto:
    net = Network(f"{name}.a1_in1k")
    return net.model(net.op("Gemm", resnet_features(net), net.trained["fc.weight"], net.trained["fc.bias"], transB=1), 1000)


def deit() -> onnx.ModelProto:
    net, width, heads = Network("deit_tiny_patch16_224.fb_in1k"), 192, 3
    x = net.op("Conv", "input", net.trained["patch_embed.proj.weight"], net.trained["patch_embed.proj.bias"], strides=[16, 16])
    x = net.op("Transpose", net.op("Reshape", x, [1, width, -1]), perm=[0, 2, 1])
    x = net.op("Add", net.op("Concat", net.trained["cls_token"], x, axis=1), net.trained["pos_embed"])
    for block in (f"blocks.{i}" for i in range(12)):
        qkv = net.op("Reshape", net.linear(net.norm(x, f"{block}.norm1"), f"{block}.attn.qkv"), [1, -1, 3, heads, width // heads])
        q, k, v = (net.op("Transpose", net.op("Gather", qkv, i, axis=2), perm=order)
                   for i, order in enumerate(([0, 2, 1, 3], [0, 2, 3, 1], [0, 2, 1, 3])))
        scores = net.op("Softmax", net.op("Mul", net.op("MatMul", q, k), numpy.float32((width // heads) ** -0.5)))
        mixed = net.op("Reshape", net.op("Transpose", net.op("MatMul", scores, v), perm=[0, 2, 1, 3]), [1, -1, width])
        x = net.op("Add", x, net.linear(mixed, f"{block}.attn.proj"))
        hidden = net.op("Gelu", net.linear(net.norm(x, f"{block}.norm2"), f"{block}.mlp.fc1"))
        x = net.op("Add", x, net.linear(hidden, f"{block}.mlp.fc2"))
    return net.model(net.linear(net.op("Gather", net.norm(x, "norm"), 0, axis=1), "head"), 1000)


def tuned(photos: list[Path]) -> onnx.ModelProto:
    """It learns from every fourth photograph, so most are new to it."""
    net = Network("resnet18.a1_in1k")
    features = resnet_features(net)
    trunk = onnxruntime.InferenceSession(net.model(features, 512).SerializeToString())
    rows = numpy.concatenate([trunk.run(None, {"input": image_tensor(path.read_bytes())})[0] for path in photos[::4]])
    head = LogisticRegression(max_iter=1000).fit(rows, [path.name.split("-")[0] for path in photos[::4]])
    return net.model(net.op("Gemm", features, numpy.float32(head.coef_), numpy.float32(head.intercept_), transB=1), len(head.coef_))


def write_sentences(out: Path) -> None:
    tokenizer = Tokenizer.from_file(hf_hub_download("Xenova/all-MiniLM-L6-v2", "tokenizer.json")).compile()
    text = " ".join(" ".join(topics.values()).split())
    sentences = sorted(set(re.findall(r"(?<=\. )[A-Z][A-Za-z ,;'()-]{30,240}\.(?= )", text)))
    for number, i in enumerate(numpy.random.default_rng(1).permutation(len(sentences))[:500]):
        coded = tokenizer.encode(sentences[i])
        ids = numpy.array([coded.ids[:sum(coded.attention_mask)]], numpy.int64)
        (folder := out / f"{number:03}").mkdir(parents=True)
        for name, value in {"input_ids": ids, "attention_mask": numpy.ones_like(ids), "token_type_ids": 0 * ids}.items():
            numpy.save(folder / f"{name}.npy", value)


def main(source: Path, out: Path) -> None:
    (out / "photos").mkdir(parents=True, exist_ok=True)
    for file in source.glob("*/*.jpg"):
        picture = ImageOps.fit(Image.open(file).convert("RGB"), (SIDE, SIDE), Image.Resampling.BILINEAR)
        picture.save(out / "photos" / f"{file.parent.name}-{file.name}", quality=95)
    for name, model in {"resnet18": resnet("resnet18"), "resnet50": resnet("resnet50"), "deit": deit(),
                        "tuned": tuned(sorted((out / "photos").iterdir()))}.items():
        onnx.save(model, out / f"{name}.onnx")
        (out / f"{name}.yaml").write_text(CONFIG)
    shutil.copyfile(hf_hub_download("Xenova/all-MiniLM-L6-v2", "onnx/model.onnx"), out / "minilm.onnx")
    write_sentences(out / "sentences")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(Path(sys.argv[1]), Path(sys.argv[2]))
