"""Lets the processes of a `torch.distributed` job agree on a value."""

from __future__ import annotations

import json
from collections import Counter
from typing import Any

_asked: Counter[str] = Counter()


def is_distributed() -> bool:
    import torch.distributed as group

    return bool(group.is_available() and group.is_initialized())


def agree(question: str, proposal: Any) -> Any:
    """The proposal of the first process that asked this question as often as this one has.

    It goes through the job's key-value store. A collective would hang unless every process took part.
    """
    from torch.distributed.distributed_c10d import _get_default_store

    _asked[question] += 1
    return json.loads(_get_default_store().compare_set(f"imgcalc/{_asked[question]}/{question}", "", json.dumps(proposal)))
