"""Cuts photographs for `make bench-loader` if it is given no datasets."""

import peer

peer.serve()
