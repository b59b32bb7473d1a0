"""Everything that is shipped uses only hashes that work in FIPS mode (docs/decisions/0830-hardened-systems.md)."""

from __future__ import annotations

import ast
import re

import pytest

from tests import REPO_ROOT

ALLOWED_NAMES = ("hashlib.sha256", "hmac.compare_digest")
SHA256_ARGUMENTS = ("'sha256'", "hashlib.sha256")
OTHER_HASHES = re.compile(
    r"\b(md5sum|sha1sum|b2sum|openssl (md5|sha1|dgst)|uuid[35]|(import|hashes\.) ?(_md5|_sha1|_blake2|MD5|SHA1|BLAKE2.))\b"
    r"|from (hashlib|hmac) import|import (hashlib|hmac) as"
)


def is_allowed_call(call: ast.Call) -> bool:
    name = ast.unparse(call.func)
    if name == "hashlib.md5":
        return "usedforsecurity=False" in map(ast.unparse, call.keywords)
    return name in ("hmac.new", "hmac.digest") and len(call.args) == 3 and ast.unparse(call.args[2]) in SHA256_ARGUMENTS


def find_forbidden_hashes(text: str) -> list[str]:
    names = [match[0] for match in OTHER_HASHES.finditer(text)]
    if "hashlib." in text or "hmac." in text:
        nodes = list(ast.walk(ast.parse(text)))
        uses = {
            node
            for node in nodes
            if isinstance(node, ast.Attribute) and getattr(node.value, "id", "") in ("hashlib", "hmac")
        }
        uses -= {
            node.func for node in nodes if isinstance(node, ast.Call) and node.func in uses and is_allowed_call(node)
        }
        names += sorted(name for name in map(ast.unparse, uses) if name not in ALLOWED_NAMES)
    return names


def test_only_the_module_with_a_fallback_uses_another_hash() -> None:
    findings = {
        str(path.relative_to(REPO_ROOT)): names
        for pattern in ("src/quorate/**/*.py", "src/quorate/**/*.sh", "agents/**/*", "scripts/*", "ansible/**/*.py")
        for path in REPO_ROOT.glob(pattern)
        if path.is_file() and "__pycache__" not in path.parts and (names := find_forbidden_hashes(path.read_text()))
    }
    assert findings == {"src/quorate/model/encoding/blake2.py": ["hashlib.blake2b"]}


@pytest.mark.parametrize(
    "text",
    [
        "hashlib.md5(data)",
        "hashlib.blake2s(data, usedforsecurity=False)",
        "hashlib.new(name)",
        "digest = hashlib.md5",
        "hmac.digest(key, data, 'md5')",
        "from hashlib import md5",
        "echo $value | md5sum",
    ],
)
def test_another_hash_is_found(text: str) -> None:
    assert find_forbidden_hashes(text)
