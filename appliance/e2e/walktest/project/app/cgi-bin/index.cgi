#!/bin/sh
# The page has the version of everything that the task was given.
[ "${FAULT:-}" != hang ] || exec sleep 1h
[ "${FAULT:-}" != errors ] || printf 'Status: 500 Broken\r\n'
printf 'Content-Type: text/plain\r\n\r\nservice=%s env=%s' "${SERVICE:?}" "${GREETING:?}"
for file in /app/code.txt /config/config.txt /public/public.txt /uploads/logo.txt /uploads/upload.txt; do
	[ -e "$file" ] || continue
	read -r version <"$file"
	name=${file##*/}
	printf ' %s=%s' "${name%.txt}" "$version"
done
