"""Reads the fields of a job's manifest. No API server has checked a file, so each value is checked here."""

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from ganger.domain.errors import FieldError
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.jobs.reader import FieldPath, PodRole

_LARGEST: Final = 2**63 - 1
TYPE_NAMES: Final[Mapping[type, str]] = {
    bool: "true or false",
    int: "a whole number",
    float: "a number",
    str: "a string",
    list: "a list",
    dict: "an object",
}


def format_path(path: FieldPath) -> str:
    """Format `path` as in `spec.tasks[0].template`."""
    return "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in path).removeprefix(".")


def field_value_error(field: str, message: str) -> ValueError:
    """Return the error for a wrong field. It reads `FIELD: MESSAGE`, and `fault_of` returns its parts."""
    return ValueError(FieldError("FieldValueInvalid", message, field))


def fault_of(error: ValueError, default_field: str = "spec") -> FieldError:
    """Return the field and the message of an error from reading a manifest."""
    if error.args and isinstance(error.args[0], FieldError):
        return error.args[0]
    return FieldError("FieldValueInvalid", str(error), default_field)


class ManifestSection(NamedTuple):
    """A nested object of a manifest, at `path`, with typed getters that raise ValueError on bad values."""

    fields: Mapping[str, Any]
    path: FieldPath = ()

    def at(self, *names: str) -> ManifestSection:
        """Return the nested object at `names`; an empty one if it is left out."""
        found = self
        for name in names:
            found = ManifestSection(found._typed_field(name, dict) or {}, (*found.path, name))
        return found

    def items_of(self, name: str) -> list[ManifestSection]:
        """Return the objects of the list `name`."""
        items = self._typed_field(name, list) or []
        if not all(isinstance(item, dict) for item in items):
            raise field_value_error(
                format_path((*self.path, name)), "Invalid value: must be a list of objects"
            )
        return [ManifestSection(item, (*self.path, name, index)) for index, item in enumerate(items)]

    def required_items(self, name: str) -> list[ManifestSection]:
        if not (items := self.items_of(name)):
            raise field_value_error(format_path((*self.path, name)), "Required value")
        return items

    def text(self, name: str) -> str:
        return self._typed_field(name, str) or ""

    def number[T](self, name: str, default: T) -> int | T:
        value = self._typed_field(name, int)
        if value is not None and not 0 <= value <= _LARGEST:
            raise self.invalid_value_error(name, "must be at least 0" if value < 0 else "is too large")
        return default if value is None else value

    def time(self, name: str) -> int | None:
        """Return the time in the field `name`, in microseconds."""
        text = self.text(name)
        try:
            return parse_rfc3339(text) if text else None
        except ValueError:
            raise self.invalid_value_error(name, "must be a time as in RFC 3339") from None

    def path_if_true(self, name: str) -> FieldPath:
        """The path of a field if it is true, else an empty one."""
        return (*self.path, name) if self._typed_field(name, bool) else ()

    def path_if_zero(self, name: str) -> FieldPath:
        """The path of a field if it is 0, else an empty one."""
        return (*self.path, name) if self.number(name, None) == 0 else ()

    def non_default_managed_by(self, *usual: str) -> str:
        """Return the field `managedBy`; empty if it names one of the job's default controllers."""
        named = self.text("managedBy")
        return "" if named in usual else named

    def time_after_start(self, seconds: int | None) -> int | None:
        """Return this status's `startTime` plus `seconds`, in microseconds; None if either is unset."""
        start = self.time("startTime")
        return None if start is None or seconds is None else start + seconds * SECOND

    def first_true_condition(self, by: str, *types: str) -> Quoted | None:
        """Return the reason and message of the first of these condition types that is True, or None."""
        true = {
            each.text("type"): each for each in self.items_of("conditions") if each.text("status") == "True"
        }
        for name in types:
            if (found := true.get(name)) is not None:
                return found.quote_status(by, found.text("reason") or name, found.text("message"))
        return None

    def quote_status(self, by: str, reason: str, message: str, time: str = "lastTransitionTime") -> Quoted:
        """Wrap a status reason and message as a quote, with the controller's name and a timestamp."""
        since = self.time(time) or 0
        return Quoted(by=by, reason=reason, message=message, since=since, last=since)

    def build_pod_role(
        self,
        name: str,
        number: int,
        marks: Mapping[str, str],
        labels: Mapping[str, str],
        field: str = "template",
    ) -> PodRole:
        """Build a PodRole from a Pod template in this section, adding the labels its controller sets."""
        template = self.at(field)
        template.at("spec").required_items("containers")
        metadata = template.at("metadata")
        labelled = {**metadata.fields, "labels": {**metadata.at("labels").fields, **labels, **marks}}
        whole = {**template.fields, "metadata": labelled}
        return PodRole(name, number, whole, template.path, tuple(marks.items()))

    def invalid_value_error(self, name: str, rule: str) -> ValueError:
        value = self.fields[name]
        text = repr(value) if isinstance(value, str) else value
        shown = "" if isinstance(value, dict | list) else f"{text!s:.60}: "
        return field_value_error(format_path((*self.path, name)), f"Invalid value: {shown}{rule}")

    def _typed_field[T](self, name: str, expected: type[T]) -> T | None:
        value = self.fields.get(name)
        if value is not None and type(value) is not expected:
            raise self.invalid_value_error(name, f"must be {TYPE_NAMES[expected]}")
        return value


def name_spec_and_status(manifest: Mapping[str, Any]) -> tuple[str, ManifestSection, ManifestSection]:
    whole = ManifestSection(manifest)
    return whole.at("metadata").text("name"), whole.at("spec"), whole.at("status")
