"""ONNX's backend node tests through `tideline serve` and Triton's client: what Python's onnxruntime passes must pass."""
import pathlib
import tempfile
import unittest
import warnings

import numpy as np
import onnx
import onnxruntime
import tritonclient.http as triton
from harness import TIMEOUT_S
from onnx.backend.test.case.node import collect_testcases
from served import Server
from tritonclient.utils import InferenceServerException, np_to_triton_dtype

MODELS_PER_SERVER = 400


def is_exempt(model):
    """The protocol has no sequences or optionals, and Tideline reads no models of opset 1."""
    return (any(not value.type.HasField("tensor_type") for value in (*model.graph.input, *model.graph.output))
            or any(opset.domain == "" and opset.version == 1 for opset in model.opset_import))


def arrays(values):
    return [onnx.numpy_helper.to_array(value) if isinstance(value, onnx.TensorProto) else np.asarray(value) for value in values]


def check(case, compute):
    """Raises unless `compute` gives the expected outputs for the case's inputs."""
    inputs, outputs = map(arrays, case.data_sets[0])
    found = compute({value.name: array for value, array in zip(case.model.graph.input, inputs)})
    for array, expected in zip(found, outputs, strict=True):
        assert array.shape == expected.shape, f"the shape is {array.shape}, not {expected.shape}"
        if expected.dtype.kind in "OU":
            assert [text.decode() if isinstance(text, bytes) else text for text in array.flat] == list(expected.flat), array
        else:
            assert array.dtype == expected.dtype, f"the type is {array.dtype}, not {expected.dtype}"
            assert np.allclose(array.astype(float), expected.astype(float), case.rtol, case.atol, equal_nan=True), array


def passes_in_onnxruntime(case):
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads, options.log_severity_level = 1, 4
    try:
        check(case, lambda feed: onnxruntime.InferenceSession(case.model.SerializeToString(), options).run(None, feed))
    except Exception:  # noqa: BLE001 - its errors have no common base
        return False
    return True


def failure_of(client, case):
    def infer(feed):
        inputs = [triton.InferInput(name, list(array.shape), np_to_triton_dtype(array.dtype)).set_data_from_numpy(array)
                  for name, array in feed.items()]
        result = client.infer(case.name, inputs)
        return [result.as_numpy(output.name) for output in case.model.graph.output]

    try:
        check(case, infer)
    except (AssertionError, InferenceServerException) as error:
        return str(error)[:300]
    return None


class NodeTests(unittest.TestCase):
    def test_serve_passes_what_onnxruntime_passes(self):
        with warnings.catch_warnings(action="ignore"):
            cases = [case for case in collect_testcases(None) if not is_exempt(case.model)]
        passed, failures = 0, []
        for first in range(0, len(cases), MODELS_PER_SERVER):
            batch = cases[first:first + MODELS_PER_SERVER]
            folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
            for case in batch:
                onnx.save(case.model, folder / f"{case.name}.onnx")
            server = Server(folder, "--models", ".", "--threads", "1", "--workers", "1")
            try:
                with triton.InferenceServerClient(server.address, network_timeout=TIMEOUT_S) as client:
                    for case in batch:
                        failure = failure_of(client, case)
                        passed += failure is None
                        if failure is not None and passes_in_onnxruntime(case):
                            failures.append(f"{case.name}: {failure}")
            finally:
                server.close()
        print(f"{passed} of {len(cases)} pass")
        self.assertFalse(failures, "\n".join(failures))
        self.assertGreater(passed, 1300)


if __name__ == "__main__":
    unittest.main()
