"""`zoo --weights` against torchvision: random states of every variant, and two of timm's trained networks from the hub (61 MB)."""
import json
import os
import struct
import unittest

import numpy as np
import onnx
import torch
import torchvision
from harness import THIRD_PARTY, Case
from PIL import Image

PHOTOS = THIRD_PARTY / "photos"
TRAINED = "hf:timm/resnet18.a1_in1k@491b427b45c94c7fb0e78b5474cc919aff584bbf"
TRAINED_MOBILENET = "hf:timm/mobilenetv2_100.ra_in1k@5afa12513b048c79b9147a5d210e9bdc50035481"
DAISY, PALACE = 985, 698
VARIANTS = {"alexnet": "alexnet", "squeezenet1_0": "squeezenet", "squeezenet1_1": "squeezenet", "mobilenet_v2": "mobilenet-v2",
            "resnet18": "resnet18", "resnet50": "resnet50",
            **{f"shufflenet_v2_x{width}": "shufflenet-v2" for width in ("0_5", "1_0", "1_5", "2_0")}}
torch.set_num_threads(1)
torch.set_grad_enabled(False)


def save_state(net, path):
    header, end = {}, 0
    arrays = {name: tensor.numpy() for name, tensor in net.state_dict().items()}
    for name, array in arrays.items():
        header[name] = {"dtype": "F32" if array.dtype == np.float32 else "I64", "shape": array.shape,
                        "data_offsets": [end, end := end + array.nbytes]}
    text = json.dumps(header).encode()
    path.write_bytes(b"".join([struct.pack("<Q", len(text)), text, *(array.tobytes() for array in arrays.values())]))


def load_state(path):
    data = path.read_bytes()
    start = 8 + struct.unpack_from("<Q", data)[0]
    return {name: torch.tensor(np.frombuffer(memoryview(data)[start:][slice(*entry["data_offsets"])],
                                             {"F32": "<f4", "I64": "<i8"}[entry["dtype"]]).reshape(entry["shape"]))
            for name, entry in json.loads(data[8:start]).items() if name != "__metadata__"}


def random_network(variant):
    """With torchvision's own initial weights, the input would hardly reach the logits."""
    torch.manual_seed(1)
    net = getattr(torchvision.models, variant)(num_classes=17)
    for layer in net.modules():
        if isinstance(layer, torch.nn.BatchNorm2d):
            layer.weight.uniform_(0.5, 1)
            layer.momentum = 1
        elif hasattr(layer, "weight"):
            torch.nn.init.kaiming_uniform_(layer.weight)
        if getattr(layer, "bias", None) is not None:
            layer.bias.uniform_(-0.1, 0.3)
    net(torch.randn(1, 3, 224, 224))
    return net.eval()


def mobilenet_with(timm_state):
    """torchvision's network, with timm's layers assigned in the order in which they run."""
    first, *others = sorted({name[:len("blocks.0.0")] for name in timm_state if name.startswith("blocks.")})
    names = ["conv_stem", "bn1", *(f"{first}.{part}" for part in ("conv_dw", "bn1", "conv_pw", "bn2")),
             *(f"{block}.{part}" for block in others for part in ("conv_pw", "bn1", "conv_dw", "bn2", "conv_pwl", "bn3")),
             "conv_head", "bn2", "classifier"]
    net = torchvision.models.mobilenet_v2().eval()
    for name, layer in zip(names, (layer for layer in net.modules() if hasattr(layer, "weight")), strict=True):
        layer.load_state_dict({key: timm_state[f"{name}.{key}"] for key in layer.state_dict()})
    return net


class Torchvision(Case):
    def setUp(self):
        self.use_folder()
        self.environment = os.environ | {"XDG_CACHE_HOME": str(self.folder / "cache")}

    def compare_logits(self, net):
        model = onnx.load(str(self.folder / "net.onnx"))
        model.graph.output[0].name = model.graph.node.pop().input[0]
        onnx.save(model, str(self.folder / "logits.onnx"))
        image = torch.randn(1, 3, 224, 224)
        np.save(self.folder / "image.npy", image.numpy())
        self.tideline("run logits.onnx --input image.npy -n 1 --warmup 0 --save-output saved")
        expected = net(image).numpy()
        np.testing.assert_allclose(np.load(self.folder / "saved/output0.npy"), expected, rtol=0, atol=1e-4)
        self.assertGreater(np.abs(net(-image).numpy() - expected).max(), 1e-2)

    def test_every_variant_has_the_logits_of_pytorch(self):
        for variant, name in VARIANTS.items():
            with self.subTest(variant):
                net = random_network(variant)
                save_state(net, self.folder / "state")
                self.tideline(f"zoo {name} --weights state -o net.onnx")
                self.compare_logits(net)

    def test_other_weights_are_refused_and_a_config_is_kept(self):
        save_state(random_network("shufflenet_v2_x0_5"), self.folder / "state")
        self.assertIn("shufflenet-v2", self.tideline("zoo shufflenet --weights state", exit_code=3).stderr)
        self.assertIn("lack 'features.0.weight'", self.tideline("zoo squeezenet --weights state", exit_code=3).stderr)
        self.assertEqual(list(self.folder.glob("*.yaml")), [])
        (self.folder / "net.yaml").write_text("mine")
        self.assertNotIn("config", self.tideline("zoo shufflenet-v2 --weights state -o net.onnx --json").json())
        self.assertEqual((self.folder / "net.yaml").read_text(), "mine")

    def learn_two_photographs(self):
        random = np.random.default_rng(1)
        for name in ("flower", "china"):
            (self.folder / "photos" / name).mkdir(parents=True, exist_ok=True)
            with Image.open(PHOTOS / f"{name}.jpg") as photo:
                for i, (x, y) in enumerate(random.integers(0, 120, (10, 2))):
                    photo.crop((x, y, x + 400, y + 300)).save(self.folder / f"photos/{name}/{i}.jpg")
        self.assertIn("accuracy 100", self.tideline("train net.onnx --new-head photos --out head").stdout)

    def test_a_network_without_a_fully_connected_layer_takes_a_new_head(self):
        save_state(random_network("squeezenet1_1"), self.folder / "state")
        self.tideline("zoo squeezenet --weights state -o net.onnx")
        self.learn_two_photographs()

    def test_timms_mobilenet_has_the_logits_of_pytorch_and_recognises_a_building(self):
        self.tideline(f"zoo mobilenet-v2 --weights {TRAINED_MOBILENET} -o net.onnx")
        self.compare_logits(mobilenet_with(load_state(next(self.folder.glob("cache/**/model.safetensors")))))
        event = self.tideline(f"run net.onnx --input {PHOTOS}/china.jpg -n 1 --events -").stdout.splitlines()[0]
        self.assertIn(PALACE, [each["class"] for each in json.loads(event)["answer"]["classes"]])

    def test_a_trained_network_recognises_a_flower_and_takes_a_new_head(self):
        self.tideline(f"zoo resnet18 --weights {TRAINED} -o first.onnx")
        self.tideline(f"zoo resnet18 --weights {TRAINED} -o net.onnx", env=self.environment | {"HF_HUB_OFFLINE": "1"})
        net = torchvision.models.resnet18().eval()
        net.load_state_dict(load_state(next(self.folder.glob("cache/**/model.safetensors"))))
        self.compare_logits(net)
        event = self.tideline(f"run net.onnx --input {PHOTOS}/flower.jpg -n 1 --events -").stdout.splitlines()[0]
        self.assertIn(DAISY, [each["class"] for each in json.loads(event)["answer"]["classes"]])
        self.learn_two_photographs()
        self.assertIn("must be a .safetensors",
                      self.tideline("zoo resnet18 --weights hf:timm/resnet18.a1_in1k/config.json", exit_code=3).stderr)


if __name__ == "__main__":
    unittest.main()
