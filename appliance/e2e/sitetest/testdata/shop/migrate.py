import time

import psycopg2

import shop

for attempts_left in range(60, -1, -1):
    try:
        shop.query("CREATE TABLE IF NOT EXISTS beats (version int, at timestamptz)")
        break
    except psycopg2.OperationalError:
        if not attempts_left:
            raise
        time.sleep(1)
