"""A stream that is read in bursts."""

import socket

from ganger.sources.http_client.bursts import BurstReader


def test_reader_pauses_only_after_draining_stream_and_withholds_no_data() -> None:
    server, client = socket.socketpair()
    client.settimeout(5)
    stream = client.makefile("rb")
    pauses: list[float] = []
    with server, client, BurstReader(stream, 1, pauses.append) as bursts:
        server.sendall(b"head\nfirst")
        stream.readline()
        assert (bursts.read(1 << 16), len(pauses)) == (b"first", 1)

        server.sendall(b"abcd")
        assert (bursts.read(2), bursts.read(2), len(pauses)) == (b"ab", b"cd", 1)

        server.close()
        assert bursts.read(2) == b""
    assert stream.closed


def test_reader_does_not_pause_inside_a_line() -> None:
    server, client = socket.socketpair()
    stream = client.makefile("rb")
    pauses: list[float] = []
    with server, client, BurstReader(stream, 1, pauses.append) as bursts:
        server.sendall(b"head\nfirst half, second half\n")
        stream.readline()  # the rest is buffered, so the socket has nothing to read

        assert (bursts.read(12), bursts.read(99), len(pauses)) == (b"first half, ", b"second half\n", 1)
