"""Runs the lines of the guide under the real frameworks, and checks which images the model gets. `test_habits.py` starts it."""

import sys
from pathlib import Path

import imgcalc
import torch

GUIDE = (Path(__file__).parents[5] / "docs/guide/frameworks.md").read_text()


def lines(heading, **names):
    exec(GUIDE.split(f"## {heading}")[1].split("```")[1].removeprefix("python"), names)  # noqa: S102
    return names


def loaders(**options):
    options |= {"format": "1x1-b8-k5-q20", "batch_size": 4, "size": 4, "window": 1}
    return {
        "train": imgcalc.Loader(sys.argv[1], "small", indices=range(0, 1920, 48), crop=True, **options),
        "validation": imgcalc.Loader(sys.argv[1], "small", split="validation", indices=range(15), **options),
    }


def unbroken():
    """The 15 batches that this process has in three epochs."""
    train = loaders()["train"]
    return [pictures.tolist() for _ in range(3) for pictures, _ in train]


class Net(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(48, 2)
        self.seen = []

    def forward(self, pixel_values, labels=None):
        if torch.is_grad_enabled():
            self.seen.append(pixel_values.tolist())
        logits = self.layer(pixel_values.flatten(1))
        return logits if labels is None else (torch.nn.functional.cross_entropy(logits, labels), logits)


def under_lightning():
    import lightning

    class Module(Net, lightning.LightningModule):
        def training_step(self, batch):
            return self(*batch)[0]

        def validation_step(self, batch):
            return self(*batch)[0]

        def train_dataloader(self):
            return loaders()["train"]

        def configure_optimizers(self):
            return torch.optim.SGD(self.parameters(), 0.01)

        def on_train_end(self):
            assert self.seen == unbroken()[done:], (checkpoint, len(self.seen))

    def trainer(**options):
        saving = lightning.pytorch.callbacks.ModelCheckpoint
        callbacks = [saving(".", "{step}", every_n_train_steps=7, save_top_k=-1), saving(".", "{epoch}", save_top_k=-1)]
        quiet = {"logger": False, "enable_progress_bar": False, "enable_model_summary": False}
        return lightning.Trainer(accelerator="cpu", devices=2, strategy="ddp_fork", max_epochs=3, callbacks=callbacks, **quiet, **options)

    for checkpoint, done in ((None, 0), ("epoch=0.ckpt", 5), ("step=7.ckpt", 7)):
        lines("Lightning", trainer=trainer(), model=Module(), checkpoint=checkpoint, **loaders())
        if not done:
            trainer(reload_dataloaders_every_n_epochs=1, limit_val_batches=0).fit(Module())


def under_accelerate():
    import accelerate
    import transformers

    net = Net()
    optimizer = torch.optim.SGD(net.parameters(), 0.01)
    steps = []
    optimizer.register_step_post_hook(lambda *_: steps.append(len(net.seen)))
    accelerator = accelerate.Accelerator(cpu=True, gradient_accumulation_steps=4)
    given = {"torch": torch, "accelerator": accelerator, "optimizer": optimizer, "loss": torch.nn.functional.cross_entropy}
    names = lines("Accelerate", model=net, first_epoch=1, batches_done=2, epochs=3, **given, **loaders())
    labels = loaders()["validation"].labels.tolist()
    assert accelerator.num_processes == 2 and net.seen == unbroken()[7:] and steps == [3, 7, 8]
    assert torch.cat([found for _, found in names["results"]]).tolist() == labels
    ids = accelerator.prepare(loaders(ids=True)["validation"].dataloader())
    assert torch.cat([accelerator.gather_for_metrics(batch[2]) for batch in ids]).tolist() == list(range(1950, 1965))

    for checkpoint, done in ((None, 0), ("out/checkpoint-7", 7)):
        arguments = transformers.TrainingArguments("out", use_cpu=True, num_train_epochs=3, save_steps=7, ddp_backend="gloo")
        names = lines("Trainer", transformers=transformers, model=Net(), arguments=arguments, checkpoint=checkpoint, **loaders())
        assert names["model"].seen == unbroken()[done:]
        assert names["trainer"].predict(names["validation"]).label_ids.tolist() == labels and names["trainer"].evaluate()["eval_loss"] > 0


{"lightning": under_lightning, "accelerate": under_accelerate}[sys.argv[2]]()
