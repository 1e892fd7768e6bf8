"""How small stored values could be with a better entropy coder."""

import numpy as np

# Number of contexts per channel and anti-diagonal.
CONTEXTS = 12


def bits(values):
    counts = np.unique(values, return_counts=True)[1]
    return float(-(counts * np.log2(counts / len(values))).sum())


def before(values, axis):
    """The neighbour at the previous index along an axis; 0 at the edge."""
    return np.insert(np.delete(values, -1, axis), 0, 0, axis)


def with_contexts(planes, side):
    """Bytes per image with an ideal coder that chooses its probabilities by the magnitudes of five neighbours: the two
    next lower frequencies, and the same frequency in the block above, the block on the left and the previous channel.
    Smaller keeps would still be prefixes. The probabilities themselves are not counted."""
    images, channels, rows, columns = planes.shape
    values = planes.reshape(images, channels, rows // side, side, columns // side, side).astype(np.int32)
    means = values[:, :, :, 0, :, 0]
    left, above = before(means, 3), before(means, 2)
    # The predictor of JPEG-LS.
    values[:, :, :, 0, :, 0] = means - np.median([left, above, left + above - before(left, 2)], axis=0).astype(np.int32)
    nearby = sum(before(np.abs(values), axis) for axis in range(1, 6))
    contexts = np.minimum(np.ceil(2 * np.log2(1 + nearby)), CONTEXTS - 1).astype(np.int32)
    diagonals = np.add.outer(np.arange(side), np.arange(side))[None, None, None, :, None, :]
    groups = (np.arange(channels)[None, :, None, None, None, None] * 2 * side + diagonals) * CONTEXTS + contexts
    # The entropy of the values, given their groups.
    return (bits((groups * 2**17 + values + 2**16).ravel()) - bits(groups.ravel())) / 8 / images
