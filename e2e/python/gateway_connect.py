"""Connect's Python client calls through a gateway. The arguments are the gateway's URL, and a prefix for the keys.

For each protocol and method, it prints what became of a call, of its retry, and of another order with the same key.
"""

import functools
import gzip
import sys
from unittest import mock

from connectrpc.client import ConnectClientSync
from connectrpc.errors import ConnectError
from connectrpc.method import IdempotencyLevel, MethodInfo, StreamType
from connectrpc.protocol import ProtocolType
from protobuf.wkt import StringValue

url, prefix = sys.argv[1:]


def call(client: ConnectClientSync, name: str, key: str, order: str) -> str:
    method = MethodInfo(
        name=name,
        service_name="shop.Shop",
        input=StringValue,
        output=StringValue,
        idempotency_level=IdempotencyLevel.UNKNOWN,
        stream_type=StreamType.UNARY if name == "Pay" else StreamType.SERVER_STREAM,
    )
    request, headers = StringValue(value=order), {"idempotency-key": key}
    try:
        if name == "Pay":
            reply = client.execute_unary(request=request, method=method, headers=headers)
        else:
            [reply] = client.execute_server_stream(request=request, method=method, headers=headers)
    except ConnectError:
        return "refused"
    return reply.value.split()[0]


for protocol in (ProtocolType.CONNECT, ProtocolType.GRPC_WEB):
    with ConnectClientSync(url, protocol=protocol) as client:
        for name in ("Pay", "Watch"):
            answers = []
            for minute, order in enumerate(("book", "book", "pen")):
                # A caller with Python 3.13 or older puts the time into gzip's header.
                with mock.patch("gzip.compress", functools.partial(gzip.compress, mtime=1 + 60 * minute)):
                    answers.append(call(client, name, f"{prefix}-{protocol.name}-{name}", order))
            print(f"{protocol.name}-{name}: {', '.join(answers)}")
