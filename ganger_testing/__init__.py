"""The earlier name of `ganger.testing`. Each module forwards to the one that replaces it."""

import warnings

warnings.warn("ganger_testing is deprecated: import ganger.testing", DeprecationWarning, stacklevel=2)
