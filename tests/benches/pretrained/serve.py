"""The measurements of `make bench-pretrained`, made as a user of the Python package would make them in PyTorch.

Photographs are stored as files, or in a format whose values a net reads as a picture or as coefficients. All measurements
in a table use the same photographs, weights, schedules and seeds.
"""

import copy

import entropy
import imgcalc
import nets
import peer
import scratch
import torch
from photographs import Photographs


class State:
    photographs = None
    pretrained = None
    # The pretrained net's logits and features for the images that others are compared with.
    reference = None
    # Fine-tuned nets by name and seed, each with its training inputs.
    kept = {}


def start(threads):
    torch.set_num_threads(threads)
    return {}


def photographs(base, train, held_out):
    State.photographs = chosen = Photographs(base, train, held_out)
    return {"train": chosen.train, "held_out": len(chosen.labels) - chosen.train}


def net(name):
    State.pretrained, State.kept = nets.Pretrained(name), {}
    return {}


def load(stored, representation):
    pretrained = State.pretrained
    inputs, size, us = State.photographs.inputs(stored, representation, pretrained.mean, pretrained.std)
    return inputs, {"input": inputs.shape[-1], "bytes": size, "us": us}


def reference(stored):
    State.reference = nets.answers(State.pretrained.net, load(stored, "picture")[0])
    return {}


def frozen(stored, probes, representation="picture"):
    """Costs per photograph, and what the unchanged net makes of the photographs."""
    inputs, found = load(stored, representation)
    logits, features = nets.answers(State.pretrained.net, inputs)
    found["same"] = float((logits.argmax(-1) == State.reference[0].argmax(-1)).float().mean())
    mean = State.reference[1].mean(0)
    found["similarity"] = float(torch.cosine_similarity(features - mean, State.reference[1] - mean).mean())
    found["probe"] = [nets.probe(features, State.photographs.labels, seed) for seed in range(probes)]
    return found


def ideal(stored):
    return {"bytes": entropy.with_contexts(State.photographs.arrays(stored)[0], imgcalc.Format(stored).side)}


def tuned(stored, seeds, epochs, representation="picture", parent=None, teacher=None, recalibrate=False, keep=None, **training):
    """Costs per photograph, and the accuracy after training the whole net, for each seed.

    `keep` names the trained nets, so that later calls can start from them (`parent`) or learn from them (`teacher`).
    """
    inputs, found = load(stored, representation)
    labels, count = State.photographs.labels, State.photographs.train
    found["accuracy"] = []
    for seed in range(seeds):
        model = State.pretrained.for_classes(labels, seed)
        if parent:
            model = copy.deepcopy(State.kept[parent, seed][0])
        if recalibrate:
            torch.optim.swa_utils.update_bn(inputs[:count].split(nets.BATCH), model)
        if epochs:
            answers = teacher and nets.answers(*State.kept[teacher, seed])
            nets.train(model, inputs[:count], labels[:count], epochs, teacher=answers, **training)
        if keep:
            State.kept[keep, seed] = model, inputs[:count]
        accuracy, found["net_us"] = nets.tested(model, inputs[count:], labels[count:])
        found["accuracy"].append(accuracy)
    return found


def from_scratch(stored, channels, width, epochs, map, seeds):
    """The accuracy of a small net that reads the first channels of a format through a linear map, for each seed."""
    chosen, side = State.photographs, imgcalc.Format(stored).side
    planes, labels, count = chosen.arrays(stored)[0][:, :channels], chosen.labels, chosen.train
    inputs = torch.from_numpy(chosen.standardised(planes, side))
    accuracies = []
    for seed in range(seeds):
        torch.manual_seed(seed)
        small = scratch.small_resnet(channels, width, int(labels.max()) + 1).to(memory_format=torch.channels_last)
        model = torch.nn.Sequential(scratch.block_map(map, planes[:count], side), small)
        nets.train(model, inputs[:count], labels[:count], epochs, sgd=0.05)
        accuracies.append(nets.tested(model, inputs[count:], labels[count:])[0])
    return {"accuracy": accuracies}


actions = [start, photographs, net, reference, frozen, ideal, tuned, from_scratch]
peer.serve(**{action.__name__: action for action in actions})
