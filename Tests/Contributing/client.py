"""Sends the request of docs/changing-the-protocol.md's example to a node: client.py HOST PORT"""

import socket
import sys

from dqlite import envelope_pb2

request = envelope_pb2.Request(request_id=7)
request.session_limit.SetInParent()
message = request.SerializeToString()
with socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout=30) as connection:
    # Lengths below 128 are varints of one byte.
    connection.sendall(b"dqlitep1" + bytes([len(message)]) + message)
    stream = connection.makefile("rb")
    response = envelope_pb2.Response.FromString(stream.read(stream.read(1)[0]))
assert response.request_id == 7, response
print(response.session_limit.count)
