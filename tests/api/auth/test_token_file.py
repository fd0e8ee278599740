"""The file of tokens: what it grants, its changes, and its mistakes."""

from pathlib import Path

import pytest

from ganger.api.auth.token_file import BadTokenFile, TokenFile
from ganger.domain.kube.times import rfc3339
from support.objects.build import pod
from support.running.api_world import CORE, GANGER_V1, NODES, PODS, Api
from support.running.tokens import bearer, require_tokens, write_tokens

ENTRY = "user: a, token: secret-0123456789, namespaces: [a]"


def test_tenant_token_opens_own_pages_but_not_metrics_or_namespace_delete(api: Api, tmp_path: Path) -> None:
    require_tokens(api, tmp_path, ada={"namespaces": ["default"], "write": True})
    api.client.headers.update(bearer("ada"))
    api.post(PODS, pod("a"))
    own = [f"{GANGER_V1}/{name}" for name in ("queue", "timeline", "log?subject=pod/a", "config")]
    for path in (*own, NODES, "/apis", "/ui", "/ui/pods", "/ui/nodes", "/ui/namespaces/default/pods/a"):
        assert api.client.get(path).status_code == 200, path
    assert api.refused("DELETE", f"{CORE}/namespaces/default")[0] == 403
    assert api.refused("GET", "/metrics")[2] == 'forbidden: User "ada" cannot get path "/metrics"'


def test_token_expiry_and_file_edits_take_effect_immediately(api: Api, tmp_path: Path) -> None:
    end = api.clock.now() + 1_000_000
    require_tokens(api, tmp_path, ada={"namespaces": ["*"], "expires": rfc3339(end)})
    api.client.headers.update(bearer("ada"))
    api.get(PODS)
    api.clock.advance_to(end)
    assert api.refused("GET", PODS)[0] == 401
    path = write_tokens(tmp_path, ada={"namespaces": ["*"]})
    api.get(PODS)
    path.write_text("tokens: [")
    assert api.refused("GET", PODS)[0] == 503


@pytest.mark.parametrize(
    ("entries", "said"),
    [
        ("{user: a, token: secret, namespaces: []}", r"length >= 16 .*tokens\[0\].token"),
        (f"{{{ENTRY}, expire: 1}}", "unknown field `expire`"),
        (f"{{{ENTRY}, expires: 2030-01-01T00:00:00}}", "timezone"),
        (f"{{{ENTRY}, clusters: []}}", "length >= 1"),
        (f"{{{ENTRY}}}, {{{ENTRY}}}", r"tokens\[1\].token: must differ"),
        (f"{{{ENTRY}", "line 1: must be valid YAML"),
    ],
)
def test_invalid_token_file_error_names_the_fault_but_not_the_secret(
    tmp_path: Path, entries: str, said: str
) -> None:
    (tmp_path / "tokens").write_text(f"tokens: [{entries}]")
    with pytest.raises(BadTokenFile, match=said) as raised:
        TokenFile(tmp_path / "tokens", "default")
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le", "utf-32"])
def test_token_file_with_windows_encodings_and_crlf_is_read(tmp_path, encoding) -> None:
    text = f"tokens:\r\n- user: ada\r\n  token: {'t' * 16}\r\n  namespaces: [a]\r\n"
    (tmp_path / "tokens").write_bytes(text.encode(encoding))
    assert TokenFile(tmp_path / "tokens", "default").authenticate("t" * 16).user == "ada"
