"""The body of a question, in which an unknown field is an error."""

from typing import Any, Self

from pydantic import ValidationError, model_validator

from ganger.api.errors import pydantic_error_to_bad_request
from ganger.api.schemas import RequestBody


class StrictBody(RequestBody, extra="forbid"):
    @model_validator(mode="before")
    @classmethod
    def _keep_one_unknown_field(cls, given: Any) -> Any:
        """Only the first error is reported, and pydantic needs a kilobyte for each."""
        if not isinstance(given, dict):
            return given
        known = {*cls.model_fields, *(field.alias for field in cls.model_fields.values())}
        first_unknown = next((name for name in given if name not in known), None)
        return {name: value for name, value in given.items() if name in known or name == first_unknown}

    @classmethod
    def parse(cls, document: dict[str, Any] | None) -> Self:
        """Return the fields of a body, which may be empty. Raises BadRequest."""
        try:
            return cls.model_validate(document or {})
        except ValidationError as error:
            first = error.errors()[0]
            raise pydantic_error_to_bad_request(".".join(map(str, first["loc"])), first) from error
