"""Reads Image Calculator's columns and single images as NumPy arrays and PyTorch datasets, starts builds, and runs models.

An image is represented as *planes*: an int16 array of channels x rows x columns with the quantised coefficients that
the format keeps. The channels are Y, Cb and Cr, or just grey. :meth:`Format.shape` returns the shape.
"""

from ._imgcalc import DataError, Format
from .answer import Answer, Audit, DetectedObject
from .base import Base, StorageError, open_base
from .client import Build, BuildError, Client, Report
from .codebook import Codebook
from .dataset import Dataset
from .host import Classified, Detected, Host, HostError, Labelled
from .image import Image, decode, decode_image, encode
from .loader import Loader
from .pictures import Pictures
from .predictor import Predictor
from .table import PredictError, predict

__all__ = [
    "Answer",
    "Audit",
    "Base",
    "Build",
    "BuildError",
    "Classified",
    "Client",
    "Codebook",
    "DataError",
    "Dataset",
    "Detected",
    "DetectedObject",
    "Format",
    "Host",
    "HostError",
    "Image",
    "Labelled",
    "Loader",
    "Pictures",
    "PredictError",
    "Predictor",
    "Report",
    "StorageError",
    "decode",
    "decode_image",
    "encode",
    "open_base",
    "predict",
]
