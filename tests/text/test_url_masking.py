"""Locations are printed without their secrets."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.text.url_masking import mask_secrets


@pytest.mark.parametrize(
    "location",
    [
        "",
        "ganger.db",
        "/data/year=2026/me@work/what?.db",
        r"C:\stores\ganger.db",
        "sqlite:///file:a.db?immutable=1&uri=true",
        "https://[::1]:6443/k8s/clusters/c-1",
        "localhost:8080",
        "postgresql://me@a:5432,b:5433/db?sslmode=require",
        "host=a port=5432 dbname=db",
    ],
)
def test_a_location_without_secrets_is_unchanged(location):
    assert mask_secrets(location) == location


@pytest.mark.parametrize(
    ("location", "expected"),
    [
        ("https://me:p@s/s#w?d@proxy:3128", "https://me:***@proxy:3128"),
        ("me:secret@proxy:3128", "me:***@proxy:3128"),
        ("https://secret@host/", "https://***@host/"),
        ("https://host/?access_token=secret", "https://host/?access_token=***"),
        ("https://host/#secret", "https://host/#***"),
        ("postgresql://me:secret@a:1,b:2/db", "postgresql://me:***@a:1,b:2/db"),
        ("postgresql://me:secret/db", "postgresql://me:***"),
        ("postgresql://a/db?user=me&sslpassword=se&cret", "postgresql://a/db?user=me&sslpassword=***"),
        ("host=a password = 'se cret' dbname=db", "host=a password =***"),
    ],
)
def test_passwords_and_tokens_in_urls_and_dsns_are_masked(location, expected):
    assert mask_secrets(location) == expected


@given(
    st.sampled_from(
        [
            "https://me:{}@host:1/path",
            "me:{}@host",
            "postgresql:/me:{}@host",
            "postgresql://me:{}@a:1,b:2/db?password={}",
            "postgresql://me@a:1/db?pass%77ord={}&sslmode=require",
            "http://host?token={}",
            "host=a pasword={} dbname=db",
            "host=a,PASSWORD='{}'",
        ]
    ),
    st.lists(st.sampled_from(["Ж", "://", "host=", *"@/#?&:= '\\%[],\n1"])).map("".join),
)
def test_no_part_of_any_password_is_shown(form, password):
    assert "Ж" not in mask_secrets(form.replace("{}", f"Ж{password}Ж"))
