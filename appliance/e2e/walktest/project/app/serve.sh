#!/bin/sh
# The server of web, api and feed. FAULT says how it is broken.
set -eu
at=0.0.0.0
case ${FAULT:-} in
crash) exit 1 ;;
deaf) at=127.0.0.1 ;;
esac
[ ! -d /uploads ] || [ -e /uploads/upload.txt ] || cat /proc/sys/kernel/random/uuid >/uploads/upload.txt
[ "${METRICS:-}" != true ] || httpd -p 9090 -h /app
exec httpd -f -p "$at:8080" -h /app
