#!/bin/sh
# Reports that it runs, and sends the migration through the database's socket.
set -eu
read -r code </app/code.txt
echo "migration $code" >/walk/reports
for _ in $(seq 300); do
	[ ! -p /run/db/socket ] || break
	sleep 0.2
done
test -p /run/db/socket
echo "$code" >/run/db/socket
[ -z "${FAULT:-}" ] || { echo "the migration has failed halfway" >&2 && exit 1; }
echo "migrated $code" >/walk/reports
