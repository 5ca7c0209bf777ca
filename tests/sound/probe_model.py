#!/usr/bin/env python3
"""Writes a model that returns its window, and counts in its state the windows since the last reset."""
import sys

import onnx
from onnx import TensorProto, helper

values = {name: helper.make_tensor_value_info(name, TensorProto.FLOAT, [1, 400] if name in ("x", "window") else [1])
          for name in ("x", "before", "count", "window", "after")}
graph = helper.make_graph(
    [helper.make_node("Mul", ["x", "one"], ["window"]), helper.make_node("Add", ["before", "one"], ["count"]),
     helper.make_node("Mul", ["count", "one"], ["after"])],
    "probe", [values["x"], values["before"]], [values["count"], values["after"], values["window"]],
    [helper.make_tensor("one", TensorProto.FLOAT, [1], [1])])
onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8), sys.argv[1])
