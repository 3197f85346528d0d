import contextlib
import os
import pathlib

import psycopg2

VERSION = 0


def query(sql: str) -> tuple | None:
    password = pathlib.Path("/run/secrets/password").read_text().strip()
    with contextlib.closing(psycopg2.connect(host=os.environ["DB_HOST"], user="postgres", password=password)) as db:
        with db, db.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetchone() if cursor.description else None
