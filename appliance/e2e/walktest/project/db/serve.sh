#!/bin/sh
# The database. It signs its files at the start, and reports a second server that signs them before it
# stops. Its socket is a named pipe, which also works on one machine only, and is removed at a stop.
set -eu
read -r id </proc/sys/kernel/random/uuid
echo "$id" >/var/lib/db/server
check() { grep -qx "$id" /var/lib/db/server || echo two-writers >/walk/reports; }
trap 'check; rm -f /run/db/socket; exit' TERM
httpd -p 5432 -h /db
rm -f /run/db/socket
mkfifo /run/db/socket
cat <>/run/db/socket >>/var/lib/db/migrations &
while :; do
	sleep 2 &
	wait $!
	check
done
