"""Writes the scripts in golden/scripts that use files, and so must be refused."""

import torch
from scripts import marked, write_raw

for name, call in [("bad_reads", 'torch.from_file("absent", size=1)'), ("bad_writes", 'torch.save(1, "absent/file")')]:
    script = marked(type(name, (torch.nn.Linear,), {})(1, 1))
    script.define(f"def touch(self):\n    return {call}\n")
    write_raw(name, script)
