"""`tideline serve` through KServe's unmodified client. serve_test.py compares the results with onnxruntime's."""
import pathlib
import tempfile
import unittest

import httpx
import numpy as np
from harness import tideline
from kserve import InferenceRESTClient, InferInput, InferRequest, RESTConfig
from kserve.protocol.infer_type import RequestedOutput
from served import Server


class Kserve(unittest.IsolatedAsyncioTestCase):
    async def test_health_and_inference(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        tideline("zoo lenet5 -o net.onnx", cwd=folder)
        server = Server(folder, "--models", ".")
        self.addCleanup(server.close)
        client, url = InferenceRESTClient(RESTConfig(protocol="v2", timeout=90)), f"http://{server.address}"
        self.addAsyncCleanup(client.close)
        self.assertEqual([await client.is_server_live(url), await client.is_server_ready(url),
                          await client.is_model_ready(url, "net"), await client.is_model_ready(url, "absent")],
                         [True, True, True, False])

        metadata = server.ask("/v2/models/net").json()
        given, made = metadata["inputs"][0], metadata["outputs"][0]
        array = np.random.default_rng(1).random(given["shape"], np.float32)
        plain = server.ask("/v2/models/net/infer", {"inputs": [{**given, "data": array.tolist()}]}).json()["outputs"][0]
        for binary in (False, True):
            tensor = InferInput(given["name"], given["shape"], "FP32")
            tensor.set_data_from_numpy(array, binary_data=binary)
            request = InferRequest("net", [tensor], request_id="7",
                                   request_outputs=[RequestedOutput(made["name"], {"binary_data": binary})])
            response = await client.infer(url, request, model_name="net")
            self.assertEqual((response.id, response.model_name), ("7", "net"))
            np.testing.assert_array_equal(response.outputs[0].as_numpy(), np.float32(plain["data"]).reshape(made["shape"]))
        with self.assertRaisesRegex(httpx.HTTPStatusError, "no input 'other'"):
            await client.infer(url, InferRequest("net", [InferInput("other", [1], "FP32", [1.0])]), model_name="net")


if __name__ == "__main__":
    unittest.main()
