"""Serves a net with mosec: mosec_server.py NET PORT BATCH."""

import os
import sys

import mosec
from net import LIMIT_MS, Net

file, port, batch = sys.argv[1:]


class Worker(mosec.Worker):
    def __init__(self):
        super().__init__()
        self.net = Net(file)

    def deserialize(self, data):
        return self.net.read(data)

    def forward(self, data):
        return self.net.run(data) if self.max_batch_size > 1 else self.net.run([data])[0]

    def serialize(self, data):
        return data


if __name__ == "__main__":
    settings = {"ADDRESS": "127.0.0.1", "PORT": port, "TIMEOUT": str(LIMIT_MS), "LOG_LEVEL": "error"}
    os.environ |= {f"MOSEC_{name}": value for name, value in settings.items()}
    server = mosec.Server()
    # 1 ms is the shortest time that mosec can wait for a batch.
    server.append_worker(Worker, max_batch_size=int(batch), max_wait_time=1)
    server.run()
