import pytest

from ganger.domain import errors
from ganger.domain.errors import CorruptLog, FieldError, GangerError, PositionConflict, Refused
from ganger.store.errors import StoreLocked
from ganger.worker.error_status import http_status_code, status_body


@pytest.mark.parametrize(
    ("error", "code", "reason"),
    [
        pytest.param(errors.BadRequest("text"), 400, "BadRequest", id="BadRequest"),
        pytest.param(errors.Forbidden("text"), 403, "Forbidden", id="Forbidden"),
        pytest.param(errors.NotFound("text"), 404, "NotFound", id="NotFound"),
        pytest.param(errors.AlreadyExists("text"), 409, "AlreadyExists", id="AlreadyExists"),
        pytest.param(errors.Conflict("text"), 409, "Conflict", id="Conflict"),
        pytest.param(errors.Expired("text"), 410, "Expired", id="Expired"),
        pytest.param(errors.Invalid("text"), 422, "Invalid", id="Invalid"),
        pytest.param(PositionConflict("s", expected=1, head=2), 409, "Conflict", id="PositionConflict"),
        pytest.param(CorruptLog("text", position=3), 500, "InternalError", id="CorruptLog"),
        pytest.param(StoreLocked("text"), 503, "ServiceUnavailable", id="StoreError"),
        pytest.param(GangerError("text"), 500, "InternalError", id="anything else"),
    ],
)
def test_each_error_maps_to_its_http_code_and_status_reason(
    error: GangerError, code: int, reason: str
) -> None:
    assert http_status_code(error) == code
    assert status_body(error) == {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Failure",
        "message": str(error),
        "reason": reason,
        "code": code,
    }


def test_every_refused_subclass_maps_to_http_error_code() -> None:
    def all_of(kind: type[Refused]) -> list[type[Refused]]:
        return [each for sub in kind.__subclasses__() for each in (sub, *all_of(sub))]

    assert errors.Invalid in all_of(Refused)
    for kind in all_of(Refused):
        assert 400 <= http_status_code(kind.__new__(kind)) < 600


def test_status_details_contain_only_the_fields_that_are_set() -> None:
    cause = FieldError("FieldValueInvalid", "Invalid value: 0", "spec.minCount")
    error = errors.Invalid("text", name="g", group="scheduling.k8s.io", kind="PodGroup", causes=[cause])
    assert status_body(error)["details"] == {
        "name": "g",
        "group": "scheduling.k8s.io",
        "kind": "PodGroup",
        "causes": [{"reason": "FieldValueInvalid", "message": "Invalid value: 0", "field": "spec.minCount"}],
    }
    assert status_body(errors.NotFound("text", name="p", kind="pods"))["details"] == {
        "name": "p",
        "kind": "pods",
    }
