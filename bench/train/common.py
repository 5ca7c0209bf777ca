"""What the benchmarks of training share: the nets that they train."""
import onnx
from onnx import TensorProto, helper


def write_net(path, sizes):
    """Dense layers with a relu between them, for pictures of 28 x 28; its weights are zeros, to be drawn."""
    nodes, weights = [helper.make_node("Flatten", ["x"], ["f"])], []
    value = "f"
    for layer, (inputs, outputs) in enumerate(zip(sizes, sizes[1:])):
        weights.append(helper.make_tensor(f"w{layer}", TensorProto.FLOAT, [outputs, inputs], [0.0] * inputs * outputs))
        weights.append(helper.make_tensor(f"b{layer}", TensorProto.FLOAT, [outputs], [0.0] * outputs))
        nodes.append(helper.make_node("Gemm", [value, f"w{layer}", f"b{layer}"], [f"z{layer}"], transB=1))
        value = f"z{layer}"
        if layer + 2 < len(sizes):
            nodes.append(helper.make_node("Relu", [value], [f"r{layer}"]))
            value = f"r{layer}"
    nodes.append(helper.make_node("Softmax", [value], ["y"]))
    graph = helper.make_graph(nodes, "dense", [helper.make_tensor_value_info("x", TensorProto.FLOAT, [1, 1, 28, 28])],
                              [helper.make_tensor_value_info("y", TensorProto.FLOAT, [1, 10])], weights)
    model = helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)])
    model.ir_version = 8
    onnx.save(model, path)
