"""pydantic models of PodGroup, CompositePodGroup, Workload, Pod and Node, and of their parts.

They are the schemas of the HTTP API, and `apply` takes them. A model checks only the types of its fields;
admission judges the object. `objects.py` is generated from admission's structs.
"""

from ganger.models.base import Condition as Condition
from ganger.models.objects import *  # noqa: F403 - a list of the generated names would have to follow them
