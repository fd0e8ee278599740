"""`python -m ganger`, which is the same as the command `ganger`."""

from ganger.cli.main import main

if __name__ == "__main__":
    main()
