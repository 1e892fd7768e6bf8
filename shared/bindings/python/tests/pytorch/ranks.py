"""One process of a torchrun job: ranks.py BASE FOLDER STEPS. It continues the epoch that FOLDER records, and dies after STEPS."""

import json
import os
import signal
import sys
from pathlib import Path

import imgcalc
import torch
import torch.distributed as group

base, folder, steps = sys.argv[1], Path(sys.argv[2]), int(sys.argv[3])
group.init_process_group("gloo")
loader = imgcalc.Loader(base, "small", format="1x1-b8-k5-q20", batch_size=50, ids=True, seed=5, threads=group.get_rank() + 1)
checkpoint = folder / "checkpoint.pt"
if checkpoint.exists():
    loader.load_state_dict(torch.load(checkpoint))
group.barrier()
with (folder / f"ids-{group.get_world_size()}-{group.get_rank()}").open("w") as log:
    for step, (_, _, ids) in enumerate(loader, 1):
        print(json.dumps(ids.tolist()), file=log, flush=True)
        if group.get_rank() == 0:
            torch.save(loader.state_dict(), checkpoint)
        # A process with fewer steps would leave the others waiting here.
        group.barrier()
        if step == steps:
            os.kill(os.getpid(), signal.SIGKILL)
group.destroy_process_group()
