"""For the tests' Python with PyTorch, which would spend an eighth of its time scanning the objects of its modules for garbage."""

import gc

gc.set_threshold(100_000)
