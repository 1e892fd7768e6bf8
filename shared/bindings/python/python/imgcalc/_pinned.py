"""Holds a loader to one version of its dataset: across appends, saved states, pickles and forks."""

from __future__ import annotations

import json
import os
import warnings
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from . import _imgcalc, _ranks

STATE_VERSION = 1
#: The version of a state whose order mixes appended parts in lanes.
LANES_STATE_VERSION = 2


class Pinned:
    """The part of a loader that has the dataset open."""

    def __init__(self, url: str, name: str | None, settings: str, cache: tuple[Path, int] | None, version: int | None) -> None:
        self._settings = settings
        self._opening = url, name, settings, cache
        # By process. A forked one neither uses nor drops that of its parent, whose threads it does not have.
        self._sources: dict[int, _imgcalc.Source] = {}
        self._names: list[str] | None = None
        # What tells this loader from others of the same process, until the processes have agreed on its version.
        self._question: str | None = None
        self._use(_imgcalc.Source(*self._opening, version))
        self._digest = self._source.manifest().digest

    @property
    def _source(self) -> _imgcalc.Source:
        if os.getpid() not in self._sources:
            source = _imgcalc.Source(*self._opening, self.version)
            if source.images()[1] != self._identity or source.version()[2] != self._has_lanes:
                pin = {"version": self.version, "appended": self._appended, "without_lanes": not self._has_lanes}
                source = source.pinned(self._settings, json.dumps(pin))
            if source.images()[1] != self._identity:
                raise _imgcalc.DataError("the dataset was replaced after this loader was made; make a new one")
            self._sources[os.getpid()] = source
        return self._sources[os.getpid()]

    def _use(self, source: _imgcalc.Source) -> None:
        self._sources[os.getpid()] = source
        self._stored, self._identity = source.images()
        #: The version of the dataset that this loader reads, whatever is appended later.
        self.version, self._appended, self._has_lanes = source.version()
        self._names = None

    def _dataset(self) -> dict[str, Any]:
        return {"digest": self._digest, "version": self.version, "appended": list(self._appended)}

    def _pinned(self, dataset: Mapping[str, Any], without_lanes: bool = False) -> _imgcalc.Source:
        pin = {"version": dataset["version"], "appended": dataset.get("appended"), "without_lanes": without_lanes}
        return self._source.pinned(self._settings, json.dumps(pin))

    def _agree(self) -> None:
        """An append may land between the starts of two processes."""
        if self._question is not None and _ranks.is_distributed():
            agreed = _ranks.agree(self._question, self._dataset())
            self._question = None
            if agreed != self._dataset():
                self._use(self._pinned(agreed))

    def _stay_on(self, dataset: Mapping[str, Any]) -> None:
        """Goes to the version of a state from between two epochs, if all of its images are still there."""
        if dataset["appended"] == self._appended:
            return
        try:
            self._use(self._pinned(dataset))
            self._question = None
            said = f'the loader stays on version {self.version} of the dataset, as saved; version="latest" reads appended images too'
        except _imgcalc.DataError as error:
            said = f"the loader reads version {self.version} of the dataset instead of the saved one: {error}"
        warnings.warn(said, stacklevel=3)

    def _source_of(self, state: Mapping[str, Any]) -> _imgcalc.Source:
        """The images and the order that a position within an epoch refers to."""
        without_lanes = state["version"] == STATE_VERSION
        if state["images"] == self._identity and without_lanes != self._has_lanes:
            return self._source
        if "dataset" in state:
            candidates = [state["dataset"]] if state["dataset"]["digest"] == self._digest else []
        else:
            # Release e82cca72 saved only a digest of the images. They are those of the first few parts.
            counts = range(len(self._appended), -1, -1)
            candidates = [{"version": max(self.version - back, 0), "appended": self._appended[:count]} for back, count in enumerate(counts)]
        for dataset in candidates:
            source = self._pinned(dataset, without_lanes)
            if source.images()[1] == state["images"]:
                return source
        raise ValueError(
            "the state is from the middle of an epoch over other images; use set_epoch() to start one anew or, if the dataset was "
            "imported again, give the loader the name under which `imgcalc df` lists the former one"
        )
