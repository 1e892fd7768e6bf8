"""Reads an image that is coded with Huffman codes, from HUFFMAN.md."""

from collections import defaultdict
from pathlib import Path

from contexts import bits_of, wrapped

PAGE = Path(__file__).parents[2] / "HUFFMAN.md"
ROWS = [line.strip("|").split("|") for line in PAGE.read_text().splitlines() if line.startswith("| ")]
CLASSES = {name.strip(): [int(cell) for cell in cells if cell.strip()] for name, *cells in ROWS}


def activity(total):
    e = (total + 1).bit_length() - 1
    return min(63, 8 * e + 8 * (total + 1) // 2**e - 8)


def codes_of(ranks):
    codes = {}
    code = 0
    for length in range(10):
        for symbol in (symbol for symbol, rank in enumerate(ranks) if rank == 10 - length):
            codes[f"{code:09b}"[9 - length :]] = symbol
            code += 1
        code *= 2
    assert code == 1024, "the codes are not complete"
    return codes


class Stream:
    def __init__(self, data):
        self.bits = bits_of(data)
        self.at = 0

    def plain(self, count):
        self.at += count
        return int("0" + self.bits[self.at - count : self.at][::-1], 2)

    def read(self, codes):
        """Returns the symbol, the run and the value."""
        (code,) = {self.bits[self.at : self.at + length] for length in range(10)} & codes.keys()
        self.at += len(code)
        symbol = self.plain(8) if codes[code] == 240 else codes[code]
        run = CLASSES["first run"][symbol // 16] + self.plain(CLASSES["bits of the run"][symbol // 16])
        zigzag = (CLASSES["first zigzag"][symbol % 16] + self.plain(CLASSES["bits of the value"][symbol % 16])) % 2**16
        return symbol, run, -(zigzag + 1) // 2 if zigzag % 2 else zigzag // 2


class Model:
    def __init__(self, count, field, rings, channels, rows, columns):
        ranks = field(256 * count)
        tables = [codes_of(ranks[256 * nth :][:256]) for nth in range(count)]
        self.codes = [tables[nth] for nth in field(len(rings) * channels * 64)]
        self.rings = rings
        self.channels = channels
        self.width = columns
        self.blocks = rows * columns
        self.scan = []
        for ring, cells in enumerate(rings):
            ordered = sorted(cells, key=lambda cell: cell[0] - cell[1], reverse=ring % 2 == 1)
            self.scan += [(ring, 4 * nth // len(cells), cell) for nth, cell in enumerate(ordered)]

    def table(self, ring, channel, part, active):
        return self.codes[((ring * self.channels + channel) * 4 + part) * 16 + active // 4]

    def means(self, streams):
        means = {}
        sizes = defaultdict(int)
        for block in range(self.blocks):
            row, column = divmod(block, self.width)
            for channel in range(self.channels):
                near = sum(sizes[channel, row - 1, column + aside] for aside in (-1, 0, 0, 1))
                _, _, error = streams[(column * self.channels + channel) % 2].read(self.table(0, channel, 1, activity(near)))
                sizes[channel, row, column] = abs(error)
                left, above, corner = (means.get((channel, block - back), 0) for back in (1, self.width, self.width + 1))
                median = sorted([left, above, left + above - corner])[1]
                means[channel, block] = wrapped(error + (left if row == 0 else above if column == 0 else median))
        return means

    def image(self, data):
        """`data` has the bytes of each ring. Returns the values of each ring and channel."""
        streams = [(Stream(own), Stream(own[::-1])) for own in data]
        means = self.means(streams[0])
        found = {(channel, block, (0, 0)): mean for (channel, block), mean in means.items()}
        waiting = []
        for (channel, block), mean in means.items():
            near = sum(abs(mean - means.get((channel, block + step), mean)) for step in (-1, 1, -self.width, self.width))
            waiting.append((channel, block, 0, activity(near)))
        for ring in range(1, len(self.rings)):
            due = [cursor for cursor in waiting if self.scan[cursor[2]][0] <= ring]
            waiting = [cursor for cursor in waiting if self.scan[cursor[2]][0] > ring]
            while due:
                cursors = due
                due = []
                for nth, (channel, block, at, active) in enumerate(cursors):
                    symbol, run, value = streams[ring][nth % 2].read(self.table(self.scan[at][0], channel, self.scan[at][1], active))
                    if symbol:
                        later, _, cell = self.scan[at + run + 1]
                        found[channel, block, cell] = value
                        weight = CLASSES["weight of the value"][symbol % 16] - CLASSES["weight of the run"][symbol // 16]
                        (waiting if later > ring else due).append((channel, block, at + run + 1, (3 * active + 38 + weight) // 4))
        assert [sum((stream.at + 7) // 8 for stream in pair) for pair in streams] == [len(own) for own in data]
        blocks = range(self.blocks)
        return [[found.get((channel, block, cell), 0) for cell in ring for block in blocks] for ring in self.rings for channel in range(self.channels)]
