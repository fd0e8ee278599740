"""The folder of the last release, which is the only one that lists what its release offered."""

from support.paths import DATA

(LAST_RELEASE,) = (path.parent for path in DATA.glob("releases/*/surface.txt"))
