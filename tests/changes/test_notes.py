"""Many notes about single jobs are counted, and what makes a search incomplete is always named."""

from ganger.changes.victims import HarmSearch
from ganger.domain.kube.phrase import always_visible
from ganger.interpreting.describing.hints import FLAGS, word_note


def test_more_than_two_notes_are_counted_unless_all_are_listed():
    search = HarmSearch(always_visible, lambda: False, lambda *_: None)
    search.sentences.append("A gap is open.")
    search.ended_waits["ml/a"] = None
    search.unrepeated_preemptions["ml/b"] = None
    assert len(search.notes(lists_all=False)) == 2

    search.admission_doubts["change"] = "The next run of ml/c was not fully tested."

    (note,) = search.notes(lists_all=False)
    assert "3 notes" in word_note(note, FLAGS)
    assert "--all" in word_note(note, FLAGS)
    assert len(search.notes(lists_all=True)) == 3
    assert list(search.unexamined()) == ["A gap is open."]
