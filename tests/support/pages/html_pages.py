"""HTML as a browser would take it: read strictly, so that a page that is not well formed fails."""

from html.parser import HTMLParser

WITHIN_WORDS = frozenset({"code", "time", "wbr"})
VOID = frozenset({"br", "input", "link", "meta", "wbr"})


class Page(HTMLParser):
    """The links, the tags and the visible text of a page. Raises ValueError where tags do not match."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.links: list[str] = []
        """Where links lead, but for those within the page."""
        self.forms: list[str] = []
        """Where forms lead that say so; others lead to the page itself."""
        self.tags: set[str] = set()
        self._open: list[str] = []
        self._text: list[str] = []
        self._goes_on = self._is_in_sentence = False
        self.feed(text)
        self.close()
        if self._open:
            raise ValueError(f"never closed: {self._open}")

    @property
    def text(self) -> str:
        """What a reader sees, with single spaces."""
        return " ".join(" ".join(self._text).split())

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.add(tag)
        self._is_in_sentence = ("class", "named") in attrs
        self._goes_on = tag in WITHIN_WORDS or self._is_in_sentence
        if tag in ("a", "link") and not (to := dict(attrs).get("href") or "#").startswith("#"):
            self.links.append(to)
        if tag == "form" and (action := dict(attrs).get("action")):
            self.forms.append(action)
        if tag not in VOID:
            self._open.append(tag)

    def handle_endtag(self, tag: str) -> None:
        if not self._open or self._open.pop() != tag:
            raise ValueError(f"</{tag}> closes nothing, at {self.getpos()}")
        self._goes_on, self._is_in_sentence = tag in WITHIN_WORDS or self._is_in_sentence, False

    def handle_data(self, data: str) -> None:
        if self._goes_on and self._text:
            data = self._text.pop() + data
        self._text.append(data)
