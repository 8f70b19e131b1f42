#!/usr/bin/env bash
# grpcio 1.86.1: a call with 12 KB of metadata succeeds or fails at random.
#
# A client sends the same call 50 times, with a token in its metadata. In a second test, the server
# rejects all 50 calls with INVALID_ARGUMENT and a long error message. All limits have their default
# values.
#
# Guess: There is a fixed limit. All calls below it succeed and all calls above it fail, so a single
# test shows which case applies.
# Behavior: Between 8 and 16 KiB, gRPC's C core rejects calls at random, with a probability that
# grows with their size. Error messages count too, because they are sent as metadata. The client
# then gets RESOURCE_EXHAUSTED instead of the server's error, and may retry an invalid request. The
# grpc.max_metadata_size channel option raises the limits on the receiving side.
#
#     request, 4000 bytes: OK
#     request, 12000 bytes: OK or RESOURCE_EXHAUSTED
#     error, 4000 bytes: INVALID_ARGUMENT
#     error, 12000 bytes: INVALID_ARGUMENT or RESOURCE_EXHAUSTED
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >main.py <<'EOF'
from concurrent.futures import ThreadPoolExecutor

import grpc


class Files(grpc.GenericRpcHandler):
    def service(self, details):
        return grpc.unary_unary_rpc_method_handler(self.get if details.method == "/files/Get" else self.refuse)

    def get(self, request, context):
        return b""

    def refuse(self, request, context):
        context.abort(grpc.StatusCode.INVALID_ARGUMENT, "x" * int(request))


server = grpc.server(ThreadPoolExecutor(1), handlers=[Files()])
port = server.add_insecure_port("127.0.0.1:0")
server.start()
channel = grpc.insecure_channel(f"127.0.0.1:{port}")


def outcomes(method, request, metadata=()):
    codes = set()
    for _ in range(50):
        try:
            channel.unary_unary(method)(request, metadata=metadata)
            codes.add("OK")
        except grpc.RpcError as e:
            codes.add(e.code().name)
    return " or ".join(sorted(codes))


for size in 4000, 12000:
    print(f"request, {size} bytes:", outcomes("/files/Get", b"", [("token", "x" * size)]))
for size in 4000, 12000:
    print(f"error, {size} bytes:", outcomes("/files/Put", b"%d" % size))
server.stop(None)
EOF
python3 -m venv python
python/bin/pip install --quiet --no-cache-dir grpcio==1.86.1
got=$(python/bin/python main.py)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
