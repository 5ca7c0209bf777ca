"""The server that one would write by hand for speed: a bare ASGI function on uvicorn, with uvloop, httptools and orjson.

    peer.py MODEL THREADS PORT

It takes one float tensor of the Open Inference Protocol, as JSON or binary. It has no validation, queue limit or metrics.
"""
import sys
from collections.abc import Awaitable, Callable
from typing import Any

import numpy
import onnxruntime
import orjson
import uvicorn

Message = dict[str, Any]


def infer(session: onnxruntime.InferenceSession, body: bytes, json_bytes: int) -> bytes:
    (tensor,) = orjson.loads(body[:json_bytes])["inputs"]
    if "data" in tensor:
        values = numpy.fromiter(tensor["data"], numpy.float32, len(tensor["data"]))
    else:
        values = numpy.frombuffer(body[json_bytes:], numpy.float32)
    (result,) = session.run(None, {tensor["name"]: values.reshape(tensor["shape"])})
    output = {"name": session.get_outputs()[0].name, "shape": result.shape, "datatype": "FP32", "data": result.ravel()}
    return orjson.dumps({"outputs": [output]}, option=orjson.OPT_SERIALIZE_NUMPY)


def main() -> None:
    model, threads, port = sys.argv[1:]
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = int(threads)
    session = onnxruntime.InferenceSession(model, options)

    async def app(scope: Message, receive: Callable[[], Awaitable[Message]], send: Callable[[Message], Awaitable[None]]) -> None:
        pieces = [await receive()]
        while pieces[-1].get("more_body"):
            pieces.append(await receive())
        body = b"".join(piece["body"] for piece in pieces)
        json_bytes = int(dict(scope["headers"]).get(b"inference-header-content-length", len(body)))
        reply = infer(session, body, json_bytes) if scope["method"] == "POST" else b"{}"
        await send({"type": "http.response.start", "status": 200,
                    "headers": [(b"content-type", b"application/json"), (b"content-length", b"%d" % len(reply))]})
        await send({"type": "http.response.body", "body": reply})

    uvicorn.run(app, host="127.0.0.1", port=int(port), loop="uvloop", http="httptools", lifespan="off", access_log=False,
                proxy_headers=False)


if __name__ == "__main__":
    main()
