"""The objects in the sentences of a page: by the kinds that the cluster has, and as links.

Templates call this with values that the filter for tenants has seen. So no hidden name gets here.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from markupsafe import Markup

from ganger.api.pages.links import Links
from ganger.api.pages.words import with_gpus, with_times
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import NODE, POD_GROUP, WORKLOAD
from ganger.domain.workloads.jobs.registry import READERS
from ganger.history.group_titles import GroupTitles
from ganger.why.case.case import SCHEDULED_KINDS

_WITH_PAGES: Final = {*SCHEDULED_KINDS, WORKLOAD.name, *(each.declared.kind.name for each in READERS)}

_QUEUE: Final = re.compile(r"\bClusterQueue ([a-z0-9](?:[a-z0-9.-]*[a-z0-9])?)")


@dataclass
class Names:
    """`queues` are the ClusterQueues that get a link. `own` is the subject that the page is about."""

    titles: GroupTitles
    links: Links
    queues: frozenset[str]
    own: str = ""

    def title(self, subject: str) -> str:
        """`Workload ml/job-train-5f2c1`."""
        return f"{self.titles.kind_of(subject)} {subject.partition('/')[2]}"

    def page_of(self, subject: str) -> str:
        """A Workload of Kueue is explained on the page of its group."""
        ref = Ref.of(subject)
        return self.links.of(f"{POD_GROUP.name}/{ref.key}" if ref.kind == WORKLOAD.name else subject)

    def renamed(self, text: str, namespace: str | None = None) -> str:
        """A bare name in `text` is in `namespace`, or else in that of the page."""
        return self.titles.in_text(text, namespace or Ref.of(self.own).namespace)

    def sentence(self, text: str, subjects: Iterable[str] = (), namespace: str | None = None) -> Markup:
        """As `linked`, with `8 GPUs` for `8 nvidia.com/gpu`."""
        return self.linked(with_gpus(text), subjects, namespace)

    def linked(self, text: str, subjects: Iterable[str] = (), namespace: str | None = None) -> Markup:
        """`text` with a link wherever it names one of `subjects` or a queue."""
        home = namespace or Ref.of(self.own).namespace
        text = self.renamed(text, home)
        targets = {
            words: self.page_of(subject)
            for subject in subjects
            if subject != self.own and subject.rpartition("/")[2] in text
            for words in self._spellings(subject, home)
        }
        for found in _QUEUE.finditer(text):
            if found[1] in self.queues:
                targets[found[0]] = self.links.to("/quota", queue=found[1])
        if not targets:
            return with_times(text)
        names = "|".join(map(re.escape, sorted(targets, key=len, reverse=True)))
        parts = re.split(rf"(?<![\w./-])({names})(?![\w/-]|\.\w)", text)
        link = Markup('<a class="named" href="{}">{}</a>')
        return Markup().join(
            link.format(targets[each], each) if index % 2 else with_times(each)
            for index, each in enumerate(parts)
        )

    def _spellings(self, subject: str, namespace: str) -> Iterator[str]:
        ref, kind = Ref.of(subject), self.titles.kind_of(subject)
        if kind == NODE.name and not ref.name.isalpha():  # a name of letters can be a word of the sentence
            yield ref.name
        elif kind.partition(".")[0] in _WITH_PAGES and ref.namespace:
            yield from (f"{kind} {ref.key}", ref.key)
            if ref.namespace == namespace:
                yield f"{kind} {ref.name}"
