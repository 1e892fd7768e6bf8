"""Tests for export_net.py: `python3 -m unittest test_export_net`. They need torch, torchvision and timm.

`make test-all` runs only `Export`.
"""

import argparse
import io
import pathlib
import subprocess
import sys
import tempfile
import unittest
import unittest.mock
import zipfile

import torch

import export_net

HERE = pathlib.Path(__file__).parent
MODULE = """
import torch

def make_net(channels, classes, width=4):
    return torch.nn.Sequential(
        torch.nn.Conv2d(channels, width, 3), torch.nn.BatchNorm2d(width), torch.nn.AdaptiveAvgPool2d(1),
        torch.nn.Flatten(), torch.nn.Dropout(0.5), torch.nn.Linear(width, classes))
"""


def normed():
    return torch.nn.Sequential(torch.nn.Conv2d(1, 2, 3), torch.nn.BatchNorm2d(2), torch.nn.Dropout(0.5))


def exported(module, normalisation=None):
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder) / "net.pt"
        export_net.export(module, path, normalisation)
        return path.read_bytes()


def command(*words):
    return subprocess.run(
        [sys.executable, HERE / "export_net.py", *map(str, words)], capture_output=True, text=True, check=False
    )


def loaded(*words):
    """Runs the command in this process, and loads the file that it writes."""
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder) / "net.pt"
        with unittest.mock.patch.object(sys, "argv", ["export_net.py", *map(str, [*words, "--out", path])]):
            export_net.main()
        return torch.jit.load(path).eval()


def trained(channels=3, classes=5, momentum=0.1):
    """The net of `MODULE`, with running statistics that differ from the initial ones."""
    source = {}
    exec(MODULE, source)
    net = source["make_net"](channels, classes)
    net[1].momentum = momentum
    net(torch.rand(4, channels, 8, 8))
    return net.eval()


def shared():
    net = torch.nn.Sequential(torch.nn.Linear(4, 4), torch.nn.Linear(4, 4))
    net[0].weight = net[1].weight
    return net


def named_input():
    net = torch.nn.Module()
    net.input = torch.nn.Linear(1, 1)
    return net


class Export(unittest.TestCase):
    def test_a_torch_that_workers_cannot_follow_is_refused(self):
        with unittest.mock.patch("torch.__version__", "2.16.0+cu130"), self.assertRaisesRegex(export_net.Refused, "torch==2.11.0"):
            export_net.check_torch()

    def test_running_statistics_are_parameters_and_integers_stay_integers(self):
        module = normed()
        script = torch.jit.load(io.BytesIO(exported(module)))
        found = {name: (value.requires_grad, value.dtype) for name, value in script.named_parameters()}
        self.assertEqual(found["1.running_mean"], (False, torch.float32))
        self.assertEqual(found["1.num_batches_tracked"], (False, torch.int64))
        self.assertEqual(found["0.weight"], (True, torch.float32))
        self.assertEqual(list(script.named_buffers()), [])
        self.assertEqual(len(list(module.named_buffers())), 3, "the module itself must not change")

    def test_training_and_evaluation_differ(self):
        script = torch.jit.load(io.BytesIO(exported(normed())))
        images = torch.arange(2 * 36.0).sin().reshape(2, 1, 6, 6)
        self.assertTrue((script.train()(images) == 0).any())
        before = script.eval()(images)
        self.assertFalse((before == 0).any())
        script.train()(images)
        self.assertFalse(torch.equal(script.eval()(images), before))

    def test_equal_nets_give_equal_files_without_paths_of_this_machine(self):
        with tempfile.TemporaryDirectory() as folder:
            folder = pathlib.Path(folder)
            (folder / "mine.py").write_text(MODULE)
            files = []
            for name in ("one.pt", "two.pt"):
                words = ["--module", f"{folder}/mine.py:make_net", "--classes", 3, "--channels", 1]
                done = command(*words, "--kwargs", '{"width": 5}', "--out", folder / name)
                self.assertEqual(done.returncode, 0, done.stderr)
                files.append((folder / name).read_bytes())
            self.assertEqual(*files)
            self.assertEqual(sorted(path.name for path in folder.glob("*.pt*")), ["one.pt", "two.pt"])
        with zipfile.ZipFile(io.BytesIO(files[0])) as archive:
            for name in archive.namelist():
                self.assertNotIn(str(folder).encode(), archive.read(name), name)

    def test_what_cannot_be_trained_is_refused(self):
        images = torch.zeros(2, 4)
        linear = torch.nn.Linear(4, 4)
        for module, reason in [
            (torch.nn.Linear(4, 4).half(), "convert the module with .float()"),
            (torch.nn.Flatten(), "no parameter"),
            (torch.jit.trace(normed().eval(), torch.zeros(2, 1, 6, 6)), "traced or frozen"),
            (torch.jit.script(torch.nn.BatchNorm2d(1, momentum=None)), "momentum"),
            (torch.nn.Sequential(torch.jit.trace(linear, images)), "already"),
            (torch.nn.BatchNorm2d(1, momentum=None), "momentum"),
            (torch.nn.LazyLinear(3), "no shape yet"),
            (shared(), "share their storage"),
            (named_input(), "is reserved"),
        ]:
            with self.assertRaises(export_net.Refused) as refused:
                exported(module)
            self.assertIn(reason, str(refused.exception))

    def test_running_statistics_follow_a_short_training(self):
        images = torch.rand(4, 3, 8, 8) + 5
        module = trained(momentum=0.01)
        for given in (module, torch.jit.script(module)):
            script = torch.jit.load(io.BytesIO(exported(given))).train()
            for _ in range(50):
                script(images)
            found = dict(script.named_parameters())["1.running_mean"]
            torch.testing.assert_close(found, module[0](images).mean((0, 2, 3)), rtol=0.01, atol=0.01)

    def test_only_a_pretrained_net_records_a_normalisation(self):
        for mean in (0.5, 0.25, None):
            normalisation = mean and export_net.Normalisation([mean], [0.1, 0.2, 0.3])
            script = torch.jit.load(io.BytesIO(exported(normed(), normalisation)))
            found = script.imgcalc_normalisation() if hasattr(script, "imgcalc_normalisation") else None
            self.assertEqual(found, mean and [mean] * 3 + [0.1, 0.2, 0.3])
        with self.assertRaisesRegex(export_net.Refused, "pixels from 0 to 1"):
            exported(normed(), export_net.Normalisation([128], [64]))

    def test_every_kind_of_file_gives_the_net_that_it_holds(self):
        net, images = trained(), torch.rand(2, 1, 8, 8).repeat(1, 3, 1, 1)
        with tempfile.TemporaryDirectory() as folder:
            folder = pathlib.Path(folder)
            (folder / "mine.py").write_text(MODULE)
            wrapped = {f"module.{name}": value for name, value in net.state_dict().items()}
            torch.save({"model": wrapped, "epoch": 3, "args": argparse.Namespace()}, folder / "last.pth")
            torch.jit.trace(net, images).save(folder / "traced.pt")
            torch.jit.script(net).save(folder / "scripted.pt")
            torch.export.save(torch.export.export(net, (images,)), folder / "exported.pt2")
            mine = ["--module", f"{folder}/mine.py:make_net", "--checkpoint"]
            sources = [[*mine, folder / name] for name in ("last.pth", "traced.pt", "exported.pt2")]
            for source in [*sources, ["--script", folder / "scripted.pt"]]:
                same, other = (loaded(*source, "--std", 0.5, "--classes", classes) for classes in (5, 2))
                torch.testing.assert_close(same(images), net(images))
                self.assertEqual(same.imgcalc_normalisation(), [0.485, 0.456, 0.406, 0.5, 0.5, 0.5])
                self.assertEqual(other(images).shape, (2, 2))
                self.assertTrue(torch.equal(other.state_dict()["1.running_var"], net[1].running_var))
            grey = loaded(*sources[0], "--classes", 5, "--channels", 1)
            torch.testing.assert_close(grey(images[:, :1]), net(images))
            with self.assertRaisesRegex(SystemExit, "belongs to another net"):
                loaded(*sources[0], "--classes", 5, "--kwargs", '{"width": 6}')
            torch.save(net, folder / "last.pth")
            with self.assertRaisesRegex(SystemExit, "without running code"):
                loaded(*sources[0], "--classes", 5)

    def test_what_the_command_cannot_find_is_named(self):
        done = command("--module", "no.py:make", "--classes", 3, "--out", "never.pt")
        self.assertEqual((done.returncode, done.stderr), (1, "error: the file no.py does not exist\n"))


class Libraries(unittest.TestCase):
    def test_weights_of_torchvision_get_a_new_output_layer(self):
        import torchvision

        state = torchvision.models.shufflenet_v2_x0_5().state_dict()
        with unittest.mock.patch("torchvision.models._api.load_state_dict_from_url", return_value=state):
            script = loaded("--torchvision", "shufflenet_v2_x0_5", "--weights", "DEFAULT", "--classes", 7)
        self.assertTrue(torch.equal(script.state_dict()["conv5.0.weight"], state["conv5.0.weight"]))
        self.assertEqual(script(torch.rand(2, 3, 32, 32)).shape, (2, 7))
        self.assertEqual(script.imgcalc_normalisation()[3:], [0.229, 0.224, 0.225])

    def test_a_checkpoint_of_a_net_from_timm_gets_the_normalisation_that_timm_lists(self):
        import safetensors.torch
        import timm

        net, images = timm.create_model("tf_efficientnet_lite0").eval(), torch.rand(2, 3, 32, 32)
        with tempfile.NamedTemporaryFile(suffix=".safetensors") as file:
            safetensors.torch.save_file(net.state_dict(), file.name)
            script = loaded("--timm", "tf_efficientnet_lite0", "--checkpoint", file.name, "--classes", 1000)
        torch.testing.assert_close(script(images), net(images), atol=0, rtol=1e-3)
        self.assertEqual(script.imgcalc_normalisation(), [0.5] * 6)

    def test_a_net_for_grey_images_equals_one_for_three_equal_channels(self):
        torch.manual_seed(0)
        colour = export_net.from_torchvision("resnet18", 3, 5, {})[0].eval()
        torch.manual_seed(0)
        grey = export_net.from_torchvision("resnet18", 1, 5, {})[0].eval()
        image = torch.arange(32 * 32.0).sin().reshape(1, 1, 32, 32)
        equal = torch.allclose(colour(image.expand(1, 3, 32, 32)), grey(image), atol=1e-4)
        self.assertTrue(equal)


if __name__ == "__main__":
    unittest.main(buffer=True)
