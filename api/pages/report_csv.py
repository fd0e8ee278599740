"""The table of the page "Report" as a file, which is the same as that of `ganger report -o csv`."""

from typing import cast

from fastapi import APIRouter, Request
from fastapi.responses import Response

from ganger.api.pages.frame import At, QuestionPageRoute
from ganger.api.pages.links import ROOT
from ganger.api.routers.report import Edge, visible_report
from ganger.api.routers.why import NamespaceFilter
from ganger.api.served_cluster import ExistingCluster
from ganger.api.tenants.answers import redact_page_values
from ganger.report.totals import GroupBy, Report
from ganger.tables.csv_table import report_csv

router = APIRouter(prefix=ROOT, include_in_schema=False, route_class=QuestionPageRoute)


@router.get("/report.csv")
def report_file(
    request: Request,
    served: ExistingCluster,
    since: Edge = None,
    until: Edge = None,
    by: GroupBy = "namespace",
    namespace: NamespaceFilter = None,
    at: At = None,
) -> Response:
    report = visible_report(request, served.cluster, since, until, by, namespace, at)
    shown = cast(Report, redact_page_values(request, {"report": report})["report"])
    return Response(
        report_csv(shown, by) + "\n",
        media_type="text/csv",
        headers={
            "Content-Disposition": 'attachment; filename="report.csv"',
            "X-Content-Type-Options": "nosniff",
        },
    )
