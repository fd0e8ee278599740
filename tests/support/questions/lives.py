"""The life of a job, as its story has it."""

from ganger.audit.periods.items import Life
from ganger.audit.story.story import build_story_page
from ganger.domain.kube.phrase import Ref
from ganger.history.excerpt import Excerpt
from ganger.worker.cluster import Cluster


def life_in_story(cluster: Cluster, subject: str, *, uid: str | None = None) -> Life | None:
    """Ask for the page after the last item. Each page has the whole life, and items are costly to word."""
    excerpt = Excerpt(cluster, Ref.parse(subject), uid=uid)
    return build_story_page(excerpt, after=excerpt.last_position).life
