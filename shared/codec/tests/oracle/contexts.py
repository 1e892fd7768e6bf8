"""Reads an image that is coded with contexts, from CONTEXTS.md."""

from collections import defaultdict

import numpy as np

WIDTHS = [width for width in (1, 2, 4, 6, 8, 6, 6, 6) for _ in range(12)]


def bits_of(data):
    return "".join(f"{byte:08b}"[::-1] for byte in data)


def activity(sums):
    s = np.minimum(sums, 255)
    return np.minimum.reduce([8 * s, 4 * s + 8, 2 * s + 32, s + 72, s // 2 + 128])


def wrapped(number):
    return (number + 0x8000) % 0x10000 - 0x8000


class Model:
    def __init__(self, field, rings, is_triangle, channels, rows, columns):
        self.channels = channels
        self.width = columns
        self.blocks = rows * columns
        self.quads = [[[(0, 0), (0, 1)], [(0, 0), (1, 0)]]]
        for ring in rings[1:]:
            quads = []
            for cell in ring:
                if not quads or len(quads[-1]) == 4 or (cell[1] == 0 and not is_triangle):
                    quads.append([])
                quads[-1].append(cell)
            self.quads.append(quads)
        self.of_means = np.reshape(field(7 * channels), (-1, 7))
        self.of_steps = np.reshape(field(11 * channels * sum(1 + len(quads) for quads in self.quads[1:])), (-1, 11))
        stated = iter(field(6408))
        self.tables = []
        for width in WIDTHS:
            shares = [next(stated) for _ in range(2**width)]
            shares.append(512 - sum(shares))
            listed = np.repeat(range(len(shares)), shares).tolist()
            self.tables.append([])
            for slot in range(512):
                symbol = listed[int(f"{slot:09b}"[::-1], 2)]
                self.tables[-1].append((symbol, shares[symbol]))
                shares[symbol] += 1

    def take(self, count):
        self.at += count
        return int("0" + self.bits[self.at - count : self.at][::-1], 2)

    def symbol(self, alphabet):
        symbol, x = self.tables[alphabet][self.states.pop(0)]
        count = 10 - x.bit_length()
        self.states.append((x << count) - 512 + self.take(count))
        if symbol == 2 ** WIDTHS[alphabet]:
            symbol = self.take(WIDTHS[alphabet])
        if alphabet >= 60 and symbol >= 32:
            return ((2 + symbol % 2) << (symbol // 2 - 12)) + self.take(symbol // 2 - 12)
        return symbol

    def near(self, plane):
        a, b, c, d = (np.pad(plane, self.width)[self.width + off :][: self.blocks] for off in (-1, 1, -self.width, self.width))
        return ((a + b + 1) // 2 + (c + d + 1) // 2 + 1) // 2

    def closest(self, quad, ring, rank=0):
        others = self.quads[ring] if ring >= 0 else []
        distances = [((np.add(quad[0], quad[-1]) - other[0] - other[-1]) ** 2).sum() for other in others]
        return [*np.argsort(distances, kind="stable"), None, None][rank]

    def means(self):
        w = self.width
        errors = defaultdict(int)
        for c in range(self.channels):
            v = []
            for b in range(self.blocks):
                left = v[b - 1] if b % w else v[b - w] if b else 0
                above = [v[b - w], v[b - w - (b % w > 0)], v[b - w + (b % w < w - 1)]] if b >= w else [left] * 3
                guess = (int(self.of_means[c] @ [left, *above, errors[0, b], errors[1, b], 64]) + 128) // 256
                missed = sum(abs(errors[at]) for at in ((c, b - 1), (c, b - w), (c, b - w + 1), (c - 1, b)))
                number = self.symbol(60 + (min((missed + 1).bit_length() - 1, 10) if b else 11))
                errors[c, b] = -(number + 1) // 2 if number % 2 else number // 2
                v.append(wrapped(guess + errors[c, b]))
            yield np.array(v)

    def image(self, bits):
        """The values of each ring and channel."""
        self.bits = bits
        self.at = 0
        self.states = [self.take(9) for _ in range(4)]
        runs = list(self.means())
        sums = defaultdict(lambda: np.zeros(self.blocks, int))
        for c, v in enumerate(runs):
            for n, apart in enumerate((1, self.width)):
                changes = abs(v[apart:] - v[:-apart])
                sums[0, c, n] = np.pad(changes, (0, apart)) + np.pad(changes, (apart, 0))
                sums[0, c] += sums[0, c, n]
        weights = iter(self.of_steps)

        def a(*key):
            return activity(sums[key])

        def both(*key):
            return a(*key), self.near(a(*key))

        def levels(*features):
            own = next(weights)
            p = own[: len(features)] @ features + 8 * own[10]
            return np.minimum.reduce([p // 128, p // 256 + 1, p // 512 + 3, p // 1024 + 5]).clip(max=11)

        going = [range(self.blocks)] * self.channels
        for d in range(1, len(self.quads)):
            for c in range(self.channels):
                level = levels(*both(d - 1, c), *both(d - 2, c), a(d, c - 1), a(d, c - 2))
                going[c] = [b for b in going[c] if self.symbol(11 if d > 1 and not sums[d - 1, c][b] else level[b])]
                planes = []
                for n, quad in enumerate(self.quads[d]):
                    ninth = a(d, 0, n) if c else a(d - 1, c, self.closest(quad, d - 1, 1))
                    tenth = [a(d - 2, 0), a(d, 0), a(d, 1, n)][c]
                    parents = *both(d - 1, c, self.closest(quad, d - 1)), a(d - 2, c, self.closest(quad, d - 2))
                    level = levels(*both(d - 1, c), a(d, c), *both(d, c, n - 1), *parents, ninth, tenth)
                    values = np.zeros((self.blocks, len(quad)), int)
                    for b in going[c]:
                        values[b] = self.symbol(12 * len(quad) + level[b]) >> 2 * np.arange(len(quad)) & 3
                    alphabets = 66 + 6 * (values.sum(1) // 3) + level // 2
                    signs = np.array([1 - 2 * self.take(1) for _ in values[values > 0]], int)
                    for b, cell in np.argwhere(values == 3):
                        values[b, cell] += self.symbol(alphabets[b])
                    sums[d, c, n] = values.sum(1)
                    sums[d, c] += values.sum(1)
                    values[values > 0] *= signs
                    planes += list(values.T)
                runs.append(np.concatenate(planes))
        assert self.states == [0] * 4 and 0 <= len(bits) - self.at < 8
        return [run.tolist() for run in runs]
