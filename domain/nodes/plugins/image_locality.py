"""ImageLocality: a node that has a Pod's images is the better, the larger they are."""

from collections.abc import Iterator

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_columns import NodeColumns, Points
from ganger.domain.nodes.plugins.score_plugin import FactsScore

_MEBIBYTE = 2**20
_MIN_THRESHOLD = 23 * _MEBIBYTE
_MAX_PER_IMAGE = 1000 * _MEBIBYTE


class ImageLocality(FactsScore):
    """Prefers nodes that have the images of a Pod's containers and volumes, as in kube-scheduler 1.37."""

    name = "ImageLocality"
    weight = "image_locality"
    relative = False

    def raw_scores(self, columns: NodeColumns, shape: PodShape) -> Points:
        """Score each node from 0 to 100 by the size of the Pod's images that it already has.

        Each image's size is scaled by the share of all cluster nodes that have it, so that Pods do not crowd
        onto the few nodes with a rare image.
        """
        present: dict[int, int] = {}
        for image in shape.images:
            for row, sizes in _images_by_row(columns):
                if image in sizes:
                    present[row] = present.get(row, 0) + columns.images.size_times_node_share(
                        sizes[image], image
                    )
        points = np.zeros(len(columns), dtype=np.int64)
        most = _MAX_PER_IMAGE * len(shape.images)
        for row, size in present.items():
            points[row] = (
                (min(max(size, _MIN_THRESHOLD), most) - _MIN_THRESHOLD) * 100 // (most - _MIN_THRESHOLD)
            )
        return points


def _images_by_row(columns: NodeColumns) -> Iterator[tuple[int, dict[str, int]]]:
    return ((row, columns.facts[row].images) for row in columns.stocked)
