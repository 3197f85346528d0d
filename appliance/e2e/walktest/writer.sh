#!/bin/sh
# Appends numbered records of 16 bytes to a volume, and acknowledges each once it is synced.
# Beside them it fills and empties a second volume, as a queue does.
# Each record first overwrites a slot of a larger file, the table, as a database overwrites its pages.
# A copy that has missed a block has a table that lacks one of the last records.
# A record never crosses a page, so a full disk does not tear it.
set -eu
trap 'rm -f /spool/*; exit' TERM
# shellcheck source=/dev/null
. /etc/db.conf
: "${slots:?}" "${stride:?}"
cd /data
id=$(head -c 8 /proc/sys/kernel/random/uuid)
if [ ! -e records ]; then
	for i in 1 2 3 4; do echo "$id" >"$id.$i"; done # like a database, it creates its files once
	: >records
fi
n=$(($(wc -c <records) / 16))
echo "open $id ${VOLUME:?} ${NODE:?} ${TASK:?} $(sha256sum <records | head -c 64) $(tail -n 1 records)" >/walk/reports
# The slot of the next record may be written already.
if [ "$n" -gt 0 ] && ! { tr -d '\0' <table; echo; tail -n $((slots - 1)) records; } |
	awk '!NF { past = 1; next } !past { has[$0] = 1 } !has[$0] { exit 1 }'; then
	cat records >/dev/null # a disk that has died meanwhile ends the task here
	echo "torn $VOLUME $NODE" >/walk/reports
fi
while :; do
	n=$((n + 1))
	printf '%s %06d\n' "$id" "$n" | dd of=table bs=16 seek=$(((slots - n % slots) * stride)) conv=notrunc,fsync status=none
	printf '%s %06d\n' "$id" "$n" >>records
	sync records
	echo "ack $id $n" >/walk/reports
	if [ $((n % 16)) -eq 0 ]; then rm -f /spool/*; else : >"/spool/$n"; fi
	sleep 0.2
done
