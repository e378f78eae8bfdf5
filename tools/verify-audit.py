"""Verifies the hash chain of audit files that are given in their order: docs/internals/format/audit.md, "The chain"."""

import hashlib
import json
import sys

before = None
for name in sys.argv[1:]:
    for number, line in enumerate(open(name, "rb"), 1):  # noqa: SIM115 (the file closes when its loop ends)
        text, mark, end = line.rpartition(b',"chain":"')
        if not mark or not end.endswith(b'"}\n'):
            sys.exit(f"{name}, line {number}: the line is incomplete")
        if number == 1:
            after = json.loads(line)["begin"]["after"].encode()
            if before not in (None, after):
                sys.exit(f"{name}: it does not continue the file before it")
            before = after
        if hashlib.sha256(before + text).hexdigest().encode() != end[:-3]:
            sys.exit(f"{name}, line {number}: the chain breaks")
        before = end[:-3]
print("complete, last chain", before.decode())
