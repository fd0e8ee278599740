"""The program of each of `Processes`. Its argument is by how many seconds its wall clock is ahead."""

import gc
import sys
import time


def main() -> None:
    seconds, real_ns = int(sys.argv[1]), time.time_ns
    time.time_ns = lambda: real_ns() + seconds * 10**9
    time.time = lambda: time.time_ns() / 10**9
    gc.disable()  # imports create many objects, but no garbage
    from ganger.testing.log_digest import serve  # only now, since a module can import the clock by its name

    gc.freeze()
    gc.enable()
    serve()


if __name__ == "__main__":
    main()
