"""A Triton repository answers with the model that its config.pbtxt selects, or that model is unavailable with the reason."""
import importlib.util
import pathlib
import runpy
import unittest
from typing import Any

import onnx
import onnx.parser
from harness import Case
from served import Server

ONE = {"1/model.onnx": 1}
THREE = {"1/model.onnx": 1, "2/model.onnx": 2, "10/model.onnx": 10}
RETRAINED = {"1/model.onnx": 1, "1/retrained.onnx": 2}
NAMED = 'default_model_filename: "retrained.onnx"'
COLOUR = r'parameters { key: "metadata" value { string_value: "{\"colour\": \"#ff0000\"}" } }'
REFUSED = ("sequence_batching", "ensemble_scheduling", "model_repository_agents", "model_operations", "batch_input",
           "batch_output", "cc_model_filenames", "reshape", "allow_ragged_batch")
# By name: config.pbtxt; the files, where a number is a model that adds it; and each version's result, or words of the reason.
MODELS: dict[str, tuple[str | None, dict[str, Any], dict[str, int] | str]] = {
    "no-config": (None, THREE, {"1": 1, "2": 2, "10": 10}),
    "no-policy": ('name: "no-policy"', THREE, {"10": 10}),
    "latest": ("version_policy { latest { num_versions: 2 } }", THREE, {"2": 2, "10": 10}),
    "all": ("version_policy: { all: {} }", THREE, {"1": 1, "2": 2, "10": 10}),
    "specific": (COLOUR + " version_policy < specific < versions: [1, 2, 7] > >", THREE, {"1": 1, "2": 2}),
    "none-selected": ("version_policy { specific { versions: 7 } }", THREE, "selects no version"),
    "empty-latest": ("", {**ONE, "2/readme": ""}, "has no model.onnx"),
    "named": (NAMED, RETRAINED, {"1": 2}),
    "named-absent": (NAMED, ONE, "has no retrained.onnx"),
    "named-outside": ('default_model_filename: "../2/model.onnx"', THREE, "has no ../2/model.onnx"),
    "named-without-its-yaml": (NAMED, {**RETRAINED, "model.yaml": "version: 1"}, "belongs to the model.onnx beside it"),
    "named-script": ('default_model_filename: "run.py"', {**ONE, "1/run.py": ""}, "only ONNX models"),
    "unnamed": ("", {"1/net.onnx": 1}, "has no model.onnx"),
    "python": ('backend: "python"', ONE, "`backend` is 'python'"),
    "tensorrt": ('platform: "tensorrt_plan"', ONE, "`platform` is 'tensorrt_plan'"),
    "runtime": ('backend: "onnxruntime" runtime: "model.py"', ONE, "`runtime` is 'model.py'"),
    "found-plan": ("", {**ONE, "1/model.plan": ""}, "model.plan, and only ONNX"),
    "found-script": (None, {"1/net.onnx": 1, "1/model.py": ""}, "model.py, and only ONNX"),
    "unused-script": (None, {**ONE, "1/model.py": ""}, {"1": 1}),
    "unused-plan": ('platform: "onnxruntime_onnx"', {**ONE, "1/model.plan": ""}, {"1": 1}),
    "ensemble": ('ensemble_scheduling { step [ { model_name: "all" } ] }', {}, "`ensemble_scheduling`"),
    "state": ('sequence_batching { state [ { input_name: "h" } ] }', ONE, "`sequence_batching`"),
    "agent": ('model_repository_agents { agents [ { name: "decrypt" } ] }', ONE, "`model_repository_agents`"),
    "by-gpu": ('cc_model_filenames { key: "7.5" value: "half.onnx" }', ONE, "`cc_model_filenames`"),
    "reshape": ('output [ { name: "y", dims: [1], reshape { shape: [] } } ]', ONE, "`reshape`"),
    "copied": ('name: "other"', ONE, "`name` is 'other'"),
    "misspelt": ("\nversion_polcy { all {} }", THREE, "line 2: "),
    "cut-off": ("version_policy { specific { versions: [1", THREE, "config.pbtxt: line 1: "),
    "deep": ("optimization {" + "graph {" * 100_000, ONE, "too deep"),
    "large": ("#" * (2 << 20), ONE, "config.pbtxt"),
}


def fill(message: Any) -> Any:
    """Sets every field that does not make a model unavailable."""
    for field in message.DESCRIPTOR.fields:
        if field.name in REFUSED:
            continue
        value = getattr(message, field.name)
        is_list = hasattr(value, "extend")
        if field.message_type and field.message_type.GetOptions().map_entry:
            key, item = field.message_type.fields
            index = "a" if key.type == key.TYPE_STRING else 1
            if item.message_type:
                fill(value[index])
            else:
                value[index] = "a"
        elif field.message_type:
            fill(value.add() if is_list else value).SetInParent()
        else:
            scalar = (field.enum_type.values[-1].number if field.enum_type
                      else {field.TYPE_STRING: "a", field.TYPE_BOOL: True}.get(field.type, 1))
            if is_list:
                value.append(scalar)
            else:
                setattr(message, field.name, scalar)
    return message


def config_with_every_setting() -> str:
    """By the schema in Triton's client. Its package cannot be imported without gRPC."""
    client = importlib.util.find_spec("tritonclient")
    assert client and client.origin
    config = fill(runpy.run_path(str(pathlib.Path(client.origin).parent / "grpc/model_config_pb2.py"))["ModelConfig"]())
    for field in ("name", "platform", "backend", "runtime", "default_model_filename"):
        config.ClearField(field)
    return str(config)


class Repository(Case):
    def write(self, name: str, config: str | None, files: dict[str, Any]) -> None:
        for file, content in {**files, **({} if config is None else {"config.pbtxt": config})}.items():
            path = self.folder / "models" / name / file
            path.parent.mkdir(parents=True, exist_ok=True)
            if isinstance(content, str):
                path.write_text(content)
            else:
                onnx.save(onnx.parser.parse_model('<ir_version: 8, opset_import: ["": 13]> g (float[1] x) => (float[1] y) '
                                                  f"<float[1] c = {{{content}}}> {{ y = Add(x, c) }}"), path)

    def result(self, server: Server, path: str) -> Any:
        reply = server.ask(f"/v2/models/{path}/infer", {"inputs": [{"name": "x", "shape": [1], "datatype": "FP32", "data": [0]}]})
        return reply.json()["outputs"][0]["data"][0] if reply.status == 200 else None

    def test_the_selected_model_answers_or_none(self) -> None:
        self.use_folder()
        models = {**MODELS, "every-setting": (config_with_every_setting(), ONE, {"1": 1}),
                  "usual": ('input [ { name: "x", dims: [] } ], instance_group [ { count: 1; kind: KIND_CPU } ]', ONE, {"1": 1})}
        for name, (config, files, _) in models.items():
            self.write(name, config, files)
        server = Server(self.folder, "--models", "models")
        self.addCleanup(server.close)
        index = server.ask("/v2/repository/index", {}).json()
        for name, (_, _, expected) in models.items():
            with self.subTest(name):
                reasons = {each["version"]: each["reason"] for each in index if each["name"] == name}
                if isinstance(expected, str):
                    self.assertEqual({expected in reason for reason in reasons.values()}, {True}, reasons)
                    self.assertIsNone(self.result(server, name))
                else:
                    results = {each: self.result(server, f"{name}/versions/{each}") for each in reasons}
                    self.assertEqual(results, expected, reasons)
                    self.assertEqual(self.result(server, name), max(expected.values()))

        self.write("named", 'default_model_filename: "model.onnx"', {})
        self.wait_for("the newly named file does not answer", lambda: self.result(server, "named") == 1)


if __name__ == "__main__":
    unittest.main()
