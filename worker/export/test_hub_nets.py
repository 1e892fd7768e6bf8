"""Tests for converting and exporting nets: `python3 -m unittest test_hub_nets`. `make test-all` runs them.

`python3 test_hub_nets.py FOLDER NAME…` writes tiny models for other tests.
"""

import io
import json
import sys
import tempfile
import unittest
import warnings
from pathlib import Path
from unittest import mock

import graphs
import hub_nets
import numpy as np
import onnxruntime
import preprocessing
import quantise
import timm
import to_onnx
import torch
import traced_net
import transformers
import unchanged
from net_sources import Refused

TRANSFORMER = {"hidden_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2, "image_size": 32, "patch_size": 8}
TRANSFORMER |= {"intermediate_size": 32, "initializer_range": 0.3}
FROM_TRANSFORMERS = {
    "vit": ("ViTForImageClassification", TRANSFORMER | {"num_labels": 5, "hidden_dropout_prob": 0.1}),
    "dinov2": ("Dinov2Model", TRANSFORMER | {"drop_path_rate": 0.3}),
    "resnet": ("ResNetForImageClassification", {"embedding_size": 8, "hidden_sizes": [16], "depths": [1], "num_labels": 5}),
    "bert": ("BertModel", {"hidden_size": 4, "num_hidden_layers": 1, "num_attention_heads": 1, "vocab_size": 4}),
}
FROM_TIMM = {
    "timm-conv": ("test_efficientnet", {}),
    "timm-vit": ("test_vit", {"depth": 1, "patch_size": 8, "num_classes": 0, "proj_drop_rate": 0.1}),
}


def write(folder, name):
    """Saves a model with random weights as its library does for the Hub."""
    torch.manual_seed(0)
    path = Path(folder, name)
    if name in FROM_TIMM:
        architecture, settings = FROM_TIMM[name]
        module = timm.create_model(architecture, **settings)
        timm.models._hub.save_for_hf(module, path, model_args=settings, safe_serialization=True)
    else:
        kind, settings = FROM_TRANSFORMERS[name]
        kind = getattr(transformers, kind)
        kind(kind.config_class(**settings)).save_pretrained(path)
        (path / "preprocessor_config.json").write_text(json.dumps({"image_mean": [0.5] * 3, "image_std": 0.25}))
    return str(path)


def run(net, pictures):
    return onnxruntime.InferenceSession(net).run(None, {"pictures": pictures.numpy()})[0]


class Conversion(unittest.TestCase):
    def setUp(self):
        warnings.simplefilter("ignore")
        self.folder = self.enterContext(tempfile.TemporaryDirectory())

    def test_script_and_onnx_give_the_logits_of_the_library_at_other_sizes(self):
        for name in ["vit", "dinov2", "resnet", *FROM_TIMM]:
            with self.subTest(name), torch.no_grad():
                net = hub_nets.load(write(self.folder, name))
                net.module.eval()
                batches = [torch.randn(7, 3, 32, 32), torch.randn(5, 3, 24, 40)]
                expected = [net.logits(pictures) for pictures in batches]
                file = traced_net.converted(net, 40)
                script = torch.jit.load(io.BytesIO(file)).eval()
                for pictures, logits in zip(batches, expected, strict=True):
                    torch.testing.assert_close(script(pictures), logits, atol=1e-4, rtol=0)
                exported = to_onnx.exported(file, {}, [3, 24, 40])
                np.testing.assert_allclose(run(exported, pictures), logits, atol=1e-4)
                error = abs(run(quantise.quantised(exported, pictures.numpy()), pictures) - logits.numpy()).mean()
                self.assertTrue(0 < error < 0.2 * logits.abs().mean(), error)

                self.assertEqual(script.sides, list(range(1, 41) if name in ("resnet", "timm-conv") else range(8, 41, 8)))
                self.assertFalse(torch.allclose(script.train()(pictures), logits, atol=1e-4))
                # Neither a fixed device nor a number as a tensor would suit a GPU.
                graph = script.inlined_graph
                constants = {str(node.output().type()) for node in graph.findAllNodes("prim::Constant")}
                self.assertTrue("int" in constants and constants.isdisjoint({"Device", "Tensor"}), constants)
                if rate := {"vit": 5e-5, "dinov2": 1e-5}.get(name):
                    self.assertEqual(script.imgcalc_learning_rate(), rate)
                if name in FROM_TRANSFORMERS:
                    self.assertEqual(script.imgcalc_normalisation(), [0.5] * 3 + [0.25] * 3)

    def test_a_trace_refuses_the_sizes_at_which_the_net_takes_another_path(self):
        layer = torch.nn.Linear(3, 2)

        def logits(pictures):
            return layer(pictures.mean((2, 3))) * (2 if pictures.shape[2] % 3 else 1)

        net = hub_nets.HubNet(layer, logits, [layer], hub_nets.IMAGENET, channels=3, side=6, patch=2)
        script = torch.jit.load(io.BytesIO(traced_net.converted(net, 20)))
        self.assertEqual(script.sides, [6, 12, 18])
        self.assertRaises(torch.jit.Error, script, torch.zeros(1, 3, 8, 8))

    def test_a_script_with_branches_and_loops_is_exported(self):
        file = Path(__file__).parents[1] / "engine/tests/golden/scripts/swin.pt"
        script = torch.jit.load(file).eval()
        pictures = torch.randn(5, next(script.parameters()).shape[1], 20, 12)
        exported = to_onnx.exported(file.read_bytes(), {}, list(pictures.shape[1:]))
        np.testing.assert_allclose(run(exported, pictures), script(pictures).detach(), atol=1e-5)

    def test_the_normalisation_is_what_the_library_really_does(self):
        path = Path(write(self.folder, "vit"))
        (path / "preprocessor_config.json").unlink()
        self.assertEqual(hub_nets.load(str(path)).normalisation, hub_nets.Normalisation([0.5] * 3, [0.5] * 3))
        nested = {"image_processor": transformers.SiglipImageProcessor(image_mean=[0.25] * 3).to_dict()}
        (path / "processor_config.json").write_text(json.dumps(nested))
        self.assertEqual(hub_nets.load(str(path)).normalisation.mean, [0.25] * 3)
        (path / "processor_config.json").unlink()
        transformers.EfficientNetImageProcessor(image_std=[0.5] * 3, include_top=True).save_pretrained(path)
        self.assertEqual(hub_nets.load(str(path)).normalisation.std, [0.25] * 3)

    def test_other_models_and_folders_are_refused(self):
        self.assertRaisesRegex(Refused, "'bert' is neither", hub_nets.load, write(self.folder, "bert"))
        self.assertRaisesRegex(Refused, "no config.json", hub_nets.load, self.folder)

    def test_the_task_in_a_config_is_stated_or_refused(self):
        def stated(architecture, problem=None):
            config = {"model_type": "vit", "architectures": [architecture], "problem_type": problem}
            Path(self.folder, "config.json").write_text(json.dumps(config))
            return {key: value for key, value in unchanged.described(self.folder).items() if value}

        self.assertEqual(stated("ViTForImageClassification", "multi_label_classification"), {"kind": "labels", "logits": True})
        self.assertEqual(stated("ViTForImageClassification", "regression"), {"kind": "numbers"})
        self.assertEqual(stated("UperNetForSemanticSegmentation"), {"kind": "segmenter", "logits": True})
        self.assertEqual(stated("ViTModel", "regression"), {})
        for name in ["Mask2FormerForUniversalSegmentation", "VisionEncoderDecoderModel"]:
            self.assertIn(name, stated(name)["refused"])
            self.assertRaisesRegex(Refused, name, unchanged.converted, self.folder)

    def test_depth_anything_is_exported_for_any_size(self):
        backbone = transformers.Dinov2Config(**TRANSFORMER, out_indices=[1], reshape_hidden_states=False)
        neck = {"reassemble_hidden_size": 16, "reassemble_factors": [1], "neck_hidden_sizes": [4], "fusion_hidden_size": 4}
        config = transformers.DepthAnythingConfig(backbone_config=backbone, patch_size=8, **neck)
        torch.manual_seed(0)
        transformers.DepthAnythingForDepthEstimation(config).save_pretrained(self.folder)
        transformers.DPTImageProcessor(keep_aspect_ratio=True, ensure_multiple_of=8).save_pretrained(self.folder)
        session = onnxruntime.InferenceSession(unchanged.converted(self.folder))
        stated = json.loads(session.get_modelmeta().custom_metadata_map[unchanged.KEY])
        self.assertEqual((stated["kind"], stated["resize"]), ("numbers", "near-384x384-8"))
        self.assertEqual(session.run(None, {"pixel_values": np.ones((3, 3, 24, 40), "f4")})[0].shape, (3, 24, 40))

    def test_a_detector_takes_batches_and_gives_each_image_its_own_answer(self):
        backbone = transformers.ResNetConfig(embedding_size=8, hidden_sizes=[16], depths=[1], out_indices=[1])
        layers = {f"{part}_{name}": size for part in ["encoder", "decoder"] for name, size in [("layers", 1), ("ffn_dim", 16)]}
        config = transformers.DetrConfig(backbone_config=backbone, d_model=16, num_queries=3, init_std=0.3, **layers)
        torch.manual_seed(0)
        module = transformers.DetrForObjectDetection(config).eval()
        module.save_pretrained(self.folder)
        processor = transformers.DetrImageProcessor(size={"max_height": 48, "max_width": 40}, pad_size={"height": 48, "width": 40})
        processor.save_pretrained(self.folder)
        inputs = {"pixel_values": torch.randn(3, 3, 48, 40), "pixel_mask": torch.ones(3, 48, 40, dtype=torch.int64)}
        inputs["pixel_mask"][1, 20:] = 0
        session = onnxruntime.InferenceSession(unchanged.converted(self.folder))
        logits, _ = session.run(None, {name: values.numpy() for name, values in inputs.items()})
        np.testing.assert_allclose(logits, module(**inputs).logits.detach(), atol=1e-3)

    def test_a_detector_whose_trace_fixes_the_batch_takes_one_image(self):
        def objects(pictures):
            return (pictures.reshape(int(pictures.shape[0]), 3, 16),) * 2

        module = unchanged.Wrapped(torch.nn.Identity(), objects, "logits", "pred_boxes")
        file = unchanged.exported(module, {"size": {"height": 4, "width": 4}}, {})
        self.assertEqual(onnxruntime.InferenceSession(file).get_inputs()[0].shape, [1, 3, 4, 4])

    def test_only_the_weights_in_use_count_against_the_limit_of_a_file(self):
        layers = torch.nn.ModuleList([torch.nn.Conv2d(3, 100, 1, bias=False), torch.nn.Linear(100, 100)])
        module = unchanged.Wrapped(layers, lambda pictures: (layers[0](pictures),), "logits")
        with mock.patch.object(graphs, "MODEL_BYTES_MAX", 1200):
            unchanged.exported(module, {}, {"image_size": 4})
        with mock.patch.object(graphs, "MODEL_BYTES_MAX", 1199), mock.patch.object(torch.onnx, "export", None):
            self.assertRaisesRegex(ValueError, "at most 2 GiB", unchanged.exported, module, {}, {"image_size": 4})

    def test_offline_a_file_that_the_cache_knows_as_absent_is_absent(self):
        commit = "c0ffee00" * 5
        files = {"refs/main": commit, f"snapshots/{commit}/config.json": '{"a": 1}', f".no_exist/{commit}/processor_config.json": ""}
        for name, text in files.items():
            path = Path(self.folder, "models--test--tiny", name)
            path.parent.mkdir(parents=True)
            path.write_text(text)
        with mock.patch.multiple("huggingface_hub.constants", HF_HUB_CACHE=self.folder, HF_HUB_OFFLINE=True):
            self.assertEqual(hub_nets.settings("test/tiny", "config.json"), {"a": 1})
            self.assertEqual(hub_nets.settings("test/tiny", "processor_config.json"), {})
            self.assertRaisesRegex(Refused, "HF_HUB_OFFLINE is set.* lacks its other.json", hub_nets.settings, "test/tiny", "other.json")

    def test_processors_state_their_frames_and_padding(self):
        padded = {"height": 48, "width": 40}
        processor = transformers.DetrImageProcessor(size={"max_height": 48, "max_width": 40}, pad_size=padded)
        stated = preprocessing.of_processor(processor).settings()
        self.assertEqual((stated["resize"], stated["padded"], stated["size"]["height"]), ("within-48x40", padded, 29))
        self.assertEqual(preprocessing.frame_of(transformers.YolosImageProcessor()), "shorter-800-1333-16")
        self.assertEqual(preprocessing.frame_of(transformers.LevitImageProcessor()), "crop-256-floor")

    def test_the_exported_pooling_is_that_of_torch(self):
        values = torch.randn(2, 3, 16, 5)
        torch.testing.assert_close(unchanged.averaged(values, 6), torch.nn.AdaptiveAvgPool2d(6)(values))


if __name__ == "__main__":
    for name in sys.argv[2:]:
        write(sys.argv[1], name)
