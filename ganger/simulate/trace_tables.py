"""Reads the tables of traces: CSV or fixed columns, their header, and fields with numbers and times."""

import csv
import re
import unicodedata
from collections import Counter, deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from fractions import Fraction
from itertools import chain, islice, tee
from math import ceil
from pathlib import Path
from typing import Final

from ganger.domain.errors import GangerError
from ganger.domain.kube.times import SECOND, parse_duration_nanos
from ganger.store.errors import BadArchive
from ganger.store.files.compression import MAX_FILE_BYTES, open_archive, read_lines

Seconds = int | Fraction

_MAX_NUMBER: Final = 10**10
_MAX_LINE_BYTES: Final = 1 << 20
MAX_LINES: Final = 1 << 20
MAX_COLUMNS: Final = 1 << 14
"""The size of a sheet in Excel, which may save empty rows and columns up to its end."""
MAX_FIELDS: Final = 100_000_000
"""Lines times columns."""
_SEPARATORS: Final = ",;\t|"
_SPACES: Final = " "
_RULER: Final = re.compile(r"\s*-+( +-+)+\s*")
_MAX_TITLE_LINES: Final = 20
_NUMBER: Final = re.compile(r"-?\d{1,20}(?:[.,]\d{1,20})?(?:[eE][-+]?\d\d?)?")
"""Spreadsheets and R also write `8.0`, `8,00` and `1e+05`."""
_THOUSANDS: Final = re.compile(r"-?[1-9]\d{0,2}[.,]\d{3}")
_CLOCK: Final = re.compile(r"(?:(\d{1,5})(?:-| days?,? ))?(\d{1,6}):([0-5]\d):([0-5]\d(?:\.\d{1,9})?)")
_YEAR_FIRST: Final = re.compile(
    r"(?P<year>\d{4})(?P<mark>[-/.]) ?(?P<month>\d\d?)(?P=mark) ?(?P<day>\d\d?)\.?"
)
_DAY_FIRST: Final = re.compile(r"(?P<day>\d\d?)\. ?(?P<month>\d\d?)\. ?(?P<year>\d{4}|\d\d)(?!\d)\.?")
_YEAR_LAST: Final = re.compile(
    r"(?P<first>\d\d?)(?P<mark>[-/])(?P<second>\d\d?)(?P=mark)(?P<year>\d{4})(?!\d)"
)
"""Without dots, `01/03/2026` is in January or in March, depending on the country."""
_REST_OF_DATE: Final = r'[-+\d:.,TZUC "\r]{0,40}'
_HOUR: Final = re.compile(r"\A,?[ T]+(\d\d?)[:.](\d\d)(?:[:.](\d\d))?")
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
DAY_S: Final = 86_400
_DAY_OF_EPOCH: Final = 25_569
"""The day number of 1970: spreadsheets store a date as the days since 30 December 1899."""


class BadTrace(GangerError):
    """A trace is not valid; the message has file, line, column, value and rule."""


class TraceRow:
    """A row of a trace table, with field parsers that return None for an empty or missing field."""

    def __init__(self, table: TraceTable, line: int, fields: Mapping[str, str]) -> None:
        self._table, self.line = table, line
        # An accent can be a part of its letter or a character of its own, and both spell the same name.
        self.fields = {column: unicodedata.normalize("NFC", text) for column, text in fields.items()}

    @property
    def file_and_line(self) -> str:
        return f"{self._table.path}, line {self.line}"

    def field_error(self, column: str, rule: str) -> BadTrace:
        value = self.fields.get(column)
        shown = f"{value[: 20 if value.isdecimal() else 70]!r}: " if value else ""
        return BadTrace(f"{self.file_and_line}: {column}: {shown}{rule}")

    def required_text(self, column: str) -> str:
        if not (value := self.fields.get(column)):
            raise self.field_error(column, "must not be empty")
        return value

    def parse_int(
        self, column: str, *, least: int = 0, most: int = _MAX_NUMBER, round_up: bool = False
    ) -> int | None:
        if not (value := self.fields.get(column)):
            return None
        number = None if _THOUSANDS.fullmatch(value) else _parse_number(value)
        if number is None or not least <= number <= most or not (round_up or number == int(number)):
            raise self.field_error(column, f"must be a whole number from {least} to {most}")
        return ceil(number)

    def parse_seconds(self, column: str, or_else: str = "a duration such as 02:00:00") -> Seconds | None:
        """Parse a number of seconds, `1-02:00:00` or `1h30m`."""
        if not (value := self.fields.get(column)):
            return None
        # Where semicolons separate the fields, a point usually separates thousands; elsewhere a comma does.
        if _THOUSANDS.fullmatch(value) and ("." if self._table.separator == ";" else ",") in value:
            raise self.field_error(column, "could be thousands or a fraction: write it without the separator")
        number = _parse_number(value)
        if number is None and (clock := _CLOCK.fullmatch(value)):
            number = ((int(clock[1] or 0) * 24 + int(clock[2])) * 60 + int(clock[3])) * 60
            number += _parse_number(clock[4]) or 0
        elif number is None and (nanos := parse_duration_nanos(value)) is not None:
            number = Fraction(nanos, 10**9)
        if number is None or not 0 <= number <= _MAX_NUMBER:
            raise self.field_error(column, f"must be seconds from 0 to {_MAX_NUMBER}, or {or_else}")
        return number

    def is_number(self, column: str) -> bool:
        return _NUMBER.fullmatch(self.fields.get(column, "")) is not None

    def has_fraction(self, column: str) -> bool:
        value = self.fields.get(column, "")
        return not value.isdecimal() and bool((_parse_number(value) or 0) % 1)

    def is_date(self, column: str) -> bool:
        return _match_date(self.fields.get(column, "")) is not None

    def parse_time(self, column: str) -> Seconds | None:
        """A number of seconds, or a date as the seconds since 1970. A date without a zone is in UTC."""
        example = "a date such as 2026-03-01T08:00:00"
        if (date := _match_date(self.fields.get(column, ""))) is None:
            return self.parse_seconds(column, example)
        try:
            at = datetime.fromisoformat(_in_iso_format(date, *self._month_and_day(column, date)))
        except ValueError:
            raise self.field_error(column, f"must be {example}") from None
        micros = (at.replace(tzinfo=at.tzinfo or UTC) - _EPOCH) // timedelta(microseconds=1)
        if not 0 <= micros <= _MAX_NUMBER * SECOND:
            raise self.field_error(column, f"must be {example}, from 1970 to 2285")
        return Fraction(micros, SECOND) if micros % SECOND else micros // SECOND

    def _month_and_day(self, column: str, date: re.Match[str]) -> tuple[str, str]:
        """Return the month and the day. If a date does not show their order, the file's other dates must."""
        if date.re is not _YEAR_LAST:
            return date["month"], date["day"]
        orders = _date_orders([date]) or self._table.date_orders
        if len(orders) != 1 and int(date["first"]) != int(date["second"]):
            others = "the file has dates in both orders" if orders else "no other date shows which"
            raise self.field_error(
                column,
                f"could have the day or the month first, and {others}: write a date such as 2026-03-01",
            )
        if "day first" in orders:
            return date["second"], date["first"]
        return date["first"], date["second"]


def _match_date(text: str) -> re.Match[str] | None:
    return _YEAR_FIRST.match(text) or _DAY_FIRST.match(text) or _YEAR_LAST.match(text)


def _date_orders(dates: Iterable[re.Match[str]]) -> set[str]:
    """Return the orders that matches of _YEAR_LAST prove by a number above 12."""
    orders = {"first": "day first", "second": "month first"}
    return {order for date in dates for place, order in orders.items() if int(date[place]) > 12}


def _in_iso_format(date: re.Match[str], month: str, day: str) -> str:
    """Rewrite a field that begins with `date`: `1.3.2026 8:00` becomes `2026-03-01T08:00:00`."""
    time = _HOUR.sub(lambda at: f"T{at[1]:0>2}:{at[2]}:{at[3] or '00'}", date.string[date.end() :])
    year = date["year"]
    if len(year) == 2:
        year = f"19{year}" if year >= "70" else f"20{year}"
    return f"{year}-{month:0>2}-{day:0>2}{time.replace(' UTC', 'Z')}"


def may_be_spreadsheet_date(number: Seconds) -> bool:
    """Whether the number could be a spreadsheet's serial day number for a date from 2000 to 2049."""
    return 36_526 <= number < 54_789


def spreadsheet_date_to_seconds(number: Seconds) -> int:
    """Convert a spreadsheet's day number to the nearest second since 1970."""
    return round((number - _DAY_OF_EPOCH) * DAY_S)


def _parse_number(text: str) -> Seconds | None:
    if not _NUMBER.fullmatch(text):
        return None
    return int(text) if text.isdecimal() else Fraction(text.replace(",", "."))


class TraceTable:
    """A trace's CSV or fixed-width file, read once. Its header is the line with most known columns.

    `names` are those of the header in lower case, with `_` between words; `written` preserves their spelling.
    If spaces separate the columns, a line of dashes below the header can give their widths.
    """

    def __init__(self, path: Path, wanted: tuple[str, ...]) -> None:
        self.path, lines = path, _read_lines(path)
        self.first_lines = list(islice(lines, _MAX_TITLE_LINES + 2))
        numbered = list(enumerate(self.first_lines[: _MAX_TITLE_LINES + 1] or [""], 1))
        headers = chain(
            (
                (number, each, line.split(each, MAX_COLUMNS))
                for number, line in numbered
                for each in _SEPARATORS
            ),
            (
                (number, _SPACES, line.split(None, MAX_COLUMNS))
                for number, line in numbered
                if "," not in line
            ),
        )
        self.header_line, self.separator, _ = max(
            headers,
            key=lambda header: len(
                {
                    _normalize_column_name(_join_words_with_underscores(cell.strip().strip('"')))
                    for cell in header[2]
                }
                & {*wanted}
            ),
        )
        rest = self.first_lines[self.header_line - 1 :]
        self.date_orders: set[str] = set()
        # Only a cell that is a date shows the order: a note can quote a date from elsewhere.
        edge = re.escape(self.separator)
        in_a_cell = re.compile(rf'(?:^|{edge}) {{0,20}}"?{_YEAR_LAST.pattern}(?={_REST_OF_DATE}(?:{edge}|$))')
        if any(map(in_a_cell.search, rest)):  # the last line may be the only one that shows the order
            lines, ahead = tee(lines)
            self.date_orders = _date_orders(chain.from_iterable(map(in_a_cell.finditer, chain(rest, ahead))))
        ruler = rest[1] if self.separator == _SPACES and rest[1:] and _RULER.fullmatch(rest[1]) else ""
        self._spans = [each.span() for each in re.finditer("-+", ruler)]
        self.written: list[str] = []
        self._lines = enumerate(chain(rest, self._read_ahead(lines)), self.header_line)
        _, header = next(self.read_cells(), (0, []))
        if len(header) > MAX_COLUMNS:
            raise BadTrace(f"{path}: has more than {MAX_COLUMNS:,} columns, the limit for a trace")
        self.written = [_join_words_with_underscores(cell) for cell in header]
        self.names = [_normalize_column_name(cell) for cell in self.written]

    def _read_ahead(self, lines: Iterator[str]) -> Iterator[str]:
        """Yield `lines` after all were read, so that a file beyond a limit is refused before it is parsed."""
        waiting = deque(lines)
        if (len(self.first_lines) + len(waiting)) * len(self.written) > MAX_FIELDS:
            raise BadTrace(
                f"{self.path}: has more than {MAX_FIELDS:,} fields, the limit for a trace: leave out columns"
            )
        while waiting:
            yield waiting.popleft()

    @property
    def has_fixed_columns(self) -> bool:
        return bool(self._spans)

    def read_cells(self, *, has_free_text: bool = False) -> Iterator[tuple[int, list[str]]]:
        """Yield the number and the cells of each line that was not read yet.

        With `has_free_text`, a quote can be part of a field, so it never joins two lines.
        """
        if self.separator == _SPACES or has_free_text:
            return (
                (number, [cell.strip() for cell in self._split_line(number, line)])
                for number, line in self._lines
            )
        return self._csv_cells()

    def _csv_cells(self) -> Iterator[tuple[int, list[str]]]:
        number = self.header_line

        def lines() -> Iterator[str]:
            nonlocal number
            for number, line in self._lines:  # noqa: B007 - the loop below reads it
                yield line

        try:
            for row in csv.reader(lines(), delimiter=self.separator, skipinitialspace=True):
                yield number, [cell.strip() for cell in row]
        except csv.Error as error:
            raise BadTrace(f"{self.path}: {error}, in line {number}") from error

    def _split_line(self, number: int, line: str) -> list[str]:
        if self._spans:
            return [] if _RULER.fullmatch(line) else self._split_fixed_columns(number, line)
        if self.separator == _SPACES:
            return [cell.strip('"') for cell in line.split()]
        if '"' in line:
            with suppress(csv.Error):
                cells = next(csv.reader([line.strip(" \r\n")], delimiter=self.separator, strict=True))
                # A spreadsheet that did not know the separator has saved the line as one field.
                return cells if len(cells) > 1 else cells[0].split(self.separator)
            return [cell.strip().strip('"') for cell in line.split(self.separator)]
        return line.split(self.separator)

    def _split_fixed_columns(self, number: int, line: str) -> list[str]:
        """Split a fixed-width line into cells, trying widths in bytes first, then in characters.

        Both are tried because programs in C count a width in bytes, and other programs in characters.
        """
        for text, encoding in ((line.encode().decode("latin-1"), "latin-1"), (line, "utf-8")):
            if not any(text[end : end + 1].strip(" \r\n") for _, end in self._spans):
                return [
                    text[start:end].encode(encoding).decode(errors="replace") for start, end in self._spans
                ]
        raise BadTrace(f"{self.path}, line {number}: must fit the columns that the line of dashes marks")

    def rows(self, needed: tuple[str, ...]) -> Iterator[TraceRow]:
        """The rows that are not empty. Raises BadTrace if the header or a row lacks a `needed` column."""
        names, place = self.names, f"{self.path}, line {self.header_line}"
        if missing := [column for column in needed if column not in names]:
            raise BadTrace(f"{place}: missing column {', '.join(missing)}")
        if twice := sorted(name for name, count in Counter(names).items() if name and count > 1):
            raise BadTrace(f"{place}: column {', '.join(twice)} is there twice")
        last_needed = max(map(names.index, needed))
        for line, cells in self.read_cells():
            if not any(cells):
                continue
            if any(cells[len(names) :]) or len(cells) <= last_needed:
                raise BadTrace(
                    f"{self.path}, line {line}: has {len(cells)} fields, the header has {len(names)}"
                )
            yield TraceRow(self, line, {name: cell for name, cell in zip(names, cells, strict=False) if name})

    def unused_columns_note(self, used: tuple[str, ...]) -> list[str]:
        others = [
            own for name, own in zip(self.names, self.written, strict=True) if name and name not in used
        ]
        return [f"{self.path}: columns that are not used: {', '.join(others)}"] if others else []


def _join_words_with_underscores(cell: str) -> str:
    return "_".join(cell.split())


def _normalize_column_name(written: str) -> str:
    return written.lower().replace("-", "_")


def _read_lines(path: Path) -> Iterator[str]:
    size = 0
    try:
        with open_archive(path, "r") as file:
            for number, line in enumerate(read_lines(file, most=_MAX_LINE_BYTES), 1):
                size += len(line)
                if number > MAX_LINES or size > MAX_FILE_BYTES:
                    limit = f"{MAX_LINES:,} lines" if number > MAX_LINES else f"{MAX_FILE_BYTES >> 20} MiB"
                    raise BadTrace(
                        f"{path}: has more than {limit}, the limit for a trace: give a shorter period"
                    )
                yield line.decode()
    except BadArchive as error:
        raise BadTrace(f"{path}: {error}") from error
    except UnicodeDecodeError as error:
        raise BadTrace(f"{path}: must be UTF-8 text") from error
    except OSError as error:
        raise BadTrace(f"{path}: {error.strerror}") from error
