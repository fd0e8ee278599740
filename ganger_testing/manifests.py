"""The earlier name of `ganger.testing.manifests`."""

from ganger.testing.manifests import *
