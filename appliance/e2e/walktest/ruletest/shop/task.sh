#!/bin/sh
# The program of the service $1. The image sets VERSION and BAD. A task that has started reports what it was given.
# Package simtest has the same programs in Go.
set -eu
report() { echo "$*" >/walk/reports; }
has="version=${VERSION:?}"
case $1 in
migrate)
	report "migration begins $VERSION"
	while [ -e "/walk/hold-$VERSION" ]; do sleep 0.2; done
	report "migration ends $VERSION"
	;;
db | cache)
	[ -e /data/format ] || report "empty $1"
	[ ! -e /data/format ] || [ "$(cat /data/format)" -le "$VERSION" ] || exit 1
	echo "$VERSION" >/data/format
	report "task ${TASK:?} $has"
	exec sleep 1d
	;;
worker)
	report "task $TASK $has"
	exec sleep 1d
	;;
web)
	[ "${BAD:?}" = false ] || exit 1
	[ ! -e "/walk/${FUSE:-none}" ] || exit 1
	has="$has key=$(cat /run/secrets/key) password=$(cat /run/secrets/password)"
	mkdir /site
	printf %s "$has" >/site/index.html
	report "task $TASK $has"
	[ -n "${FUSE:-}" ] || exec httpd -f -p 8080 -h /site
	httpd -p 8080 -h /site
	until [ -e "/walk/$FUSE" ]; do sleep 0.2; done
	exit 1
	;;
blog)
	mkdir -p /site/cgi-bin
	cp /walk/blog.sh /site/cgi-bin/blog
	exec httpd -f -p 8080 -h /site
	;;
esac
