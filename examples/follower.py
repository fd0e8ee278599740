"""Keep an SQLite table of your jobs: `python follower.py FILE LABEL_SELECTOR URL [URL ...]`.

The URLs are servers of one store. Items and cursor are saved in one transaction, so the table has each item
exactly once, whenever a server or this program is killed. If the servers need a token, set GANGER_TOKEN.
"""

import json
import os
import sqlite3
import sys
import time
from http.client import HTTPException
from itertools import cycle
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import Request, urlopen

SCHEMA = """
CREATE TABLE IF NOT EXISTS periods (uid, job, position, state, activity, since, cause);
CREATE VIEW IF NOT EXISTS jobs AS SELECT *, max(rowid) AS last_row FROM periods GROUP BY uid, job
    -- Pods that come before their group have no uid yet, and the group's rows replace theirs
    HAVING uid NOT NULL OR last_row IN (SELECT max(rowid) FROM periods GROUP BY job);
CREATE TABLE IF NOT EXISTS place AS SELECT '' AS cursor;
"""


def to_row(item: dict) -> tuple:
    period = item["period"] or {}  # the end of a job has none
    details = period.get("activity"), item["time"], (period.get("cause") or {}).get("code")
    return item["uid"], item["job"], item["position"], item["state"], *details


def follow(database: sqlite3.Connection, url: str) -> None:
    """Save items until the connection ends."""
    [(cursor,)] = database.execute("SELECT cursor FROM place")
    request = Request(url, headers={"Accept": "text/event-stream", "Last-Event-ID": cursor})
    if token := os.environ.get("GANGER_TOKEN"):
        request.add_unredirected_header("Authorization", f"Bearer {token}")
    items = []
    with urlopen(request, timeout=60) as stream:  # the server sends something every 15 seconds
        for line in stream:
            field, _, value = line.decode(errors="replace").partition(": ")
            if field == "data":
                items.append(value)
            elif field == "id" and value.endswith("\n"):  # a lost connection can cut a line
                with database:
                    rows = (to_row(json.loads(item)) for item in items)
                    database.executemany("INSERT INTO periods VALUES (?, ?, ?, ?, ?, ?, ?)", rows)
                    database.execute("UPDATE place SET cursor = ?", [value.strip()])
                items.clear()


def main(file: str, selector: str, *servers: str) -> None:
    database = sqlite3.connect(file)
    database.executescript(SCHEMA)
    for server in cycle(each.rstrip("/") for each in servers):
        try:
            follow(database, f"{server}/ganger/v1/periods?{urlencode({'labelSelector': selector})}")
        except (OSError, HTTPException) as error:
            if isinstance(error, HTTPError) and error.code < 500 and error.code != 429:
                sys.exit(error.read().decode())  # 410: the log was pruned or restored, so begin a new file
            print(f"{server}: {error}", file=sys.stderr)
        time.sleep(0.5)


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
