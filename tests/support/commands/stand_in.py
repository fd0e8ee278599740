"""`stand_in.py SOCKET PID_FD WORD...`: has the warm process run `python WORD...`, and ends as that ends.

It hands over its folder, variables and standard streams. The id of the process is written to PID_FD, unless
that is `-`. It imports next to nothing, since it is started for each command.
"""

import marshal
import os
import signal
import socket
import sys

address, pid_fd, *words = sys.argv[1:]
with socket.socket(socket.AF_UNIX) as warm, warm.makefile("rwb") as talk:
    warm.connect(address)
    socket.send_fds(warm, [b"."], [0, 1, 2])
    marshal.dump((words, os.getcwd(), dict(os.environ)), talk)  # noqa: PTH109
    talk.flush()
    os.closerange(0, 2)
    pid = talk.readline()
    if pid_fd != "-":
        os.write(int(pid_fd), pid)
    code = int(talk.readline())
if code < 0:
    if code != -signal.SIGKILL:
        signal.signal(-code, signal.SIG_DFL)
    signal.raise_signal(-code)
os._exit(code)
