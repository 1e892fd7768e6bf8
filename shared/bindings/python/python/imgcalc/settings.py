"""Checks the AWS_* environment variables before botocore uses them, with the same rules as the workers."""

from __future__ import annotations

import os
from typing import Any
from urllib.parse import urlsplit

from .base import StorageError

#: The first one that is set is used.
ENDPOINTS = ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT")
REGIONS = ("AWS_REGION", "AWS_DEFAULT_REGION")
KEYS = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")


def session() -> Any:
    """Returns a botocore session for the current environment."""
    from botocore.session import Session

    for name in (*ENDPOINTS, *REGIONS, *KEYS, "AWS_PROFILE"):
        _checked(name, setting(name))
    keys = [name for name in KEYS[:2] if setting(name)]
    if len(keys) == 1:
        missing = KEYS[1] if keys == [KEYS[0]] else KEYS[0]
        raise StorageError(f"{keys[0]} is set, but {missing} is not: set both or neither")
    # Otherwise botocore looks for a profile without a name if the variable is set but empty.
    variables = None if setting("AWS_PROFILE") else {"profile": (None, None, None, None)}
    return Session(session_vars=variables)


def endpoint(session: Any) -> str | None:
    """Returns the address of the store, or None for Amazon's own."""
    profile = session.get_scoped_config()
    candidates = [(name, setting(name)) for name in ENDPOINTS] + [("endpoint_url", profile.get("endpoint_url"))]
    name, value = next(((name, value) for name, value in candidates if value), ("", None))
    if value is None:
        return None
    if "@" in value:
        raise StorageError(f"{name}: credentials do not belong there; set {KEYS[0]} and {KEYS[1]}")
    if not value.lower().startswith(("http://", "https://")):
        raise StorageError(f'{name} is "{value}": put https:// or http:// in front of it')
    try:
        parts = urlsplit(value)
        valid = bool(parts.hostname) and (parts.port or 1) > 0
    except ValueError:
        valid = False
    if not valid:
        raise StorageError(f'{name} is "{value}": it is not a valid address; use the form https://host:9000')
    if parts.scheme == "http" and not flag("AWS_ALLOW_HTTP"):
        raise StorageError(
            f'{name} is "{value}", an unencrypted address: use https://, or allow it with AWS_ALLOW_HTTP=true'
        )
    return value


def region(session: Any, endpoint: str | None) -> str:
    found = setting(*REGIONS) or session.get_scoped_config().get("region")
    if not found and not endpoint:
        raise StorageError(
            "AWS_REGION is not set: set it to the region of the S3 bucket, such as eu-central-1; "
            "for a store other than Amazon's, set AWS_ENDPOINT"
        )
    return found or "us-east-1"


def setting(*names: str) -> str | None:
    """Returns the value of the first variable that is set. An empty one is treated as unset, as is usual in env files."""
    values = (os.environ.get(name, "") for name in names)
    return next((value for value in values if value.strip()), None)


def flag(name: str) -> bool:
    value = setting(name) or "false"
    if value.lower() in ("1", "true", "on", "yes", "y"):
        return True
    if value.lower() in ("0", "false", "off", "no", "n"):
        return False
    raise StorageError(f'{name} is "{value}": use true or false')


def _checked(name: str, value: str | None) -> None:
    if value is None:
        return
    shown = f"the value of {name} is invalid" if name in KEYS else f"{name} is {value!r}"
    if value != value.strip():
        raise StorageError(f"{shown}: remove the space or line break at its start or end")
    if value[0] == value[-1] and value[0] in "'\"":
        raise StorageError(f"{shown}: remove the quotes, which some env file parsers keep")
