"""The factors for positions, from section 2 of FORMAT.md."""

import numpy as np


def multipliers(digits, rows, columns):
    def weights(blocks):
        return np.stack([np.interp((np.arange(blocks) + 0.5) * 5 / blocks - 0.5, range(5), one) for one in np.eye(5)], 1)

    exponent = np.floor(4 * weights(rows) @ np.reshape(digits, (5, 5)) @ weights(columns).T + 0.5 + 1e-9)
    return np.round(2 ** (exponent / 16)).astype(int)
