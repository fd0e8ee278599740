"""A changing API server that also takes what a scheduler sends: bindings, reviews of rights, and a Lease."""

import json

from ganger.domain.kube.kinds import POD
from support.api_servers.changing_api_server import ChangingApiServer, _Handler


class BindingApiServer(ChangingApiServer):
    def __init__(self):
        super().__init__()
        self.RequestHandlerClass = _WriteHandler
        self.missing_rights = set()
        self.takes_bindings = True
        """Otherwise it is too busy for them, but not for their dry runs."""
        self.bindings = []
        """The names of the Pods of all bindings that have come, but for dry runs."""
        self.lease = None

    def nodes_of_pods(self):
        return {each["metadata"]["name"]: each["spec"].get("nodeName") for each in self.objects(POD).values()}

    def answer(self, method, path, body):
        if path.endswith("/selfsubjectaccessreviews"):
            asked = body["spec"]["resourceAttributes"]
            right = f"{asked['verb']} {asked['resource']}/{asked['subresource']}".rstrip("/")
            return 201, {"status": {"allowed": right not in self.missing_rights}}
        if "/leases/" in path:
            return (200, body) if "dryRun" in path else self._lease(method, body)
        if "/pods/" not in path:
            return 201, body
        name = path.partition("/pods/")[2].partition("/")[0]
        pod = self.objects(POD).get(f"default/{name}")
        if pod is None:
            return 404, None
        return self._bind(pod, body, "dryRun" in path) if "/binding" in path else (200, pod)

    def _bind(self, pod, binding, is_dry):
        if not is_dry:
            self.bindings.append(pod["metadata"]["name"])
            if not self.takes_bindings:
                return 429, None
        if pod["spec"].get("nodeName"):
            return 409, {"message": f'already assigned to node "{pod["spec"]["nodeName"]}"'}
        if binding["metadata"].get("resourceVersion") not in (None, "", pod["metadata"]["resourceVersion"]):
            return 409, {"message": "Precondition failed"}
        if not is_dry:
            self.put(POD, {**pod, "spec": {**pod["spec"], "nodeName": binding["target"]["name"]}})
        return 201, {"status": "Success"}

    def _lease(self, method, body):
        version = self.lease and self.lease["metadata"]["resourceVersion"]
        if method == "GET":
            return (200 if self.lease else 404), self.lease
        if body["metadata"].get("resourceVersion") != version:
            return 409, None
        self.lease = {**body, "metadata": {**body["metadata"], "resourceVersion": str(int(version or 0) + 1)}}
        return 200, self.lease


class _WriteHandler(_Handler):
    def do_GET(self):  # noqa: N802
        if "/leases/" in self.path or "/pods/" in self.path:
            self.do_POST()
        else:
            super().do_GET()

    def do_POST(self):  # noqa: N802
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
        with self.server.changed:
            answer = self.server.answer(self.command, self.path, body)
        self._answer(*answer)

    def do_PATCH(self):  # noqa: N802
        self.do_POST()
