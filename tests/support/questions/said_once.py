"""The saved clusters in which one cause could be said twice."""

import gzip
import json

from support.paths import DATA


def said_once_cluster(name):
    """Return the objects of a cluster, to be changed by a test."""
    cases = json.loads(gzip.decompress((DATA / "saved_clusters/said_once/cases.json.gz").read_bytes()))
    return cases[name]["items"]
