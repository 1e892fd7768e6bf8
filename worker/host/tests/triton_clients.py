"""Asks the model `tiny` through Triton's HTTP and gRPC clients: triton_clients.py ADDRESS FILE FILE."""

import queue
import sys
from pathlib import Path

import numpy as np
from tritonclient import grpc, http
from tritonclient.utils import InferenceServerException

ADDRESS, *PATHS = sys.argv[1:]
CLASSES = [b"cat", b"dog", b"hen"]


def images(library):
    """Enough for an answer that is worth compressing."""
    files = np.array([Path(path).read_bytes() for path in PATHS] * 128, dtype=object)
    return [library.InferInput("image", [256], "BYTES").set_data_from_numpy(files)]


def refusal(call, *arguments, **options):
    try:
        call(*arguments, **options)
    except InferenceServerException as error:
        return str(error)
    raise AssertionError(f"{call.__name__} accepted {options or arguments}")


def check(library, compression):
    client, output = library.InferenceServerClient(ADDRESS), library.InferRequestedOutput

    def infer(**options):
        return client.infer("tiny", images(library), **options)

    answer = infer()
    expected = answer.as_numpy("probabilities")
    assert list(answer.as_numpy("class")) == [CLASSES[at] for at in expected.argmax(1)]
    for options in [{"model_version": "1"}, {"priority": 1}, *(dict.fromkeys(compression, name) for name in ("gzip", "deflate"))]:
        assert np.allclose(infer(**options).as_numpy("probabilities"), expected, atol=1e-6), options

    assert client.is_model_ready("tiny", "1")
    assert client.get_model_metadata("tiny", "1") == client.get_model_metadata("tiny")
    assert "only version 1" in refusal(infer, model_version="7")
    assert "only version 1" in refusal(client.get_model_metadata, "tiny", "7")
    config = client.get_model_config("tiny", as_json=True)["config"] if library is grpc else client.get_model_config("tiny", "1")
    tensors = [(one["name"], one["data_type"], list(map(int, one["dims"]))) for one in config["input"] + config["output"]]
    assert tensors[::3] == [("image", "TYPE_STRING", [-1]), ("probabilities", "TYPE_FP32", [-1, 3])], tensors

    only = infer(outputs=[output("confidence")])
    assert only.as_numpy("probabilities") is None and np.allclose(only.as_numpy("confidence"), expected.max(1), atol=1e-6)
    ranked = infer(outputs=[output("probabilities", class_count=2)]).as_numpy("probabilities")
    for text, at in zip(ranked[1], np.argsort(-expected[1])[:2], strict=True):
        probability, index, name = text.split(b":")
        assert abs(float(probability) - expected[1, at]) < 1e-5 and (int(index), name) == (at, CLASSES[at]), text
    assert "class, confidence, probabilities" in refusal(infer, outputs=[output("logits")])
    assert "classification" in refusal(infer, outputs=[output("class", class_count=1)])
    assert "twice" in refusal(infer, outputs=[output("class")] * 2)

    shared = output("class")
    shared.set_shared_memory("region", 64)
    assert "shared memory is not supported" in refusal(infer, outputs=[shared])
    for call, arguments, word in [
        (client.get_inference_statistics, [], "statistics"),
        (client.get_inference_statistics, ["tiny"], "statistics"),
        (client.get_system_shared_memory_status, [], "memory"),
        (client.unload_model, ["tiny"], "unload"),
        (client.get_trace_settings, [], "trac"),
    ]:
        why = refusal(call, *arguments).lower()
        assert word in why and "not supported" in why, why
    return client


client = check(http, ["request_compression_algorithm", "response_compression_algorithm"])
outputs = [http.InferRequestedOutput("confidence", binary_data=False), http.InferRequestedOutput("class")]
as_text, as_bytes = client.infer("tiny", images(http), outputs=outputs).get_response()["outputs"]
assert len(as_text["data"]) == 256 and "data" not in as_bytes and as_bytes["parameters"] == {"binary_data_size": 256 * 7}
assert not client.is_model_ready("tiny", "7")

client, errors = check(grpc, ["compression_algorithm"]), queue.Queue()
assert client.infer("tiny", images(grpc), client_timeout=60, request_id="mine").get_response().id == "mine"
client.start_stream(lambda result, error: errors.put(error))
assert "ModelStreamInfer is not supported" in str(errors.get(timeout=60))
client.stop_stream()
