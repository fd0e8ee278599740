"""The offsets of the items of a JSON list, which are found in batches where the items begin alike."""

import json
from itertools import pairwise

from hypothesis import given
from hypothesis import strategies as st

from ganger.sources.saved.json_values import scan_json_list
from ganger.sources.saved.limits import ReadBudget


def items_with(*texts):
    def item(parts):
        return {"apiVersion": "v1", "kind": "Pod", "of": parts}

    return st.recursive(st.sampled_from(texts), lambda of: st.lists(of, max_size=3).map(item), max_leaves=6)


ITEMS = st.lists(items_with("a, b", ', {"apiVersion": "v1", "kind"', "x" * 40_000), min_size=1, max_size=12)


@given(ITEMS, st.lists(items_with("a"), max_size=3), st.sampled_from([None, 0, 2]))
def test_offsets_enclose_each_item_even_if_its_beginning_occurs_inside_or_after_the_list(items, more, indent):
    text = json.dumps({"items": items, "more": more}, indent=indent).encode()

    found = scan_json_list(memoryview(text), 0, ReadBudget("dump"))

    assert [json.loads(text[start + 1 : end]) for start, end in pairwise(found.ends)] == items
