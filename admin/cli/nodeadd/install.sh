#!/bin/sh
# The steps that install Skep on a server, as root. $1 names the step. Each is safe to repeat.
stage=/var/cache/skep-upload
# An upload takes the paths of the packages, so that a later package simply overwrites it.
prefix=/usr units=/usr/lib/systemd/system
[ -w /usr/bin ] || prefix=/usr/local units=/etc/systemd/system

# put MODE PATH: writes the input to a file, completely or not at all.
put() {
	mkdir -p "$(dirname "$2")"
	cat >"$2.new" || { rm -f "$2.new" && exit 1; }
	chmod "$1" "$2.new"
	sync "$2.new" 2>/dev/null || sync
	mv -f "$2.new" "$2"
}

# locked FILE...: succeeds if a process that holds a lock has one of the files open. dpkg and rpm use fcntl locks, which
# no standard program can test, and exit with the same status as for any other error.
locked() {
	while read -r _ _ _ _ pid _; do
		for descriptor in /proc/"$pid"/fd/*; do
			# shellcheck disable=SC3013 # dash, bash and BusyBox have -ef
			for file; do [ ! "$descriptor" -ef "$file" ] || return 0; done
		done
	done </proc/locks
	return 1
}

case $1 in
locked) # KIND: succeeds if another program holds the lock of the package manager
	dpkg=${DPKG_ADMINDIR:-/var/lib/dpkg}
	case $2 in
	deb) locked "$dpkg/lock-frontend" "$dpkg/lock" ;;
	rpm) locked "$(rpm --eval %_rpmlock_path)" ;;
	*) false ;;
	esac
	;;
receive) # KIND SHA256
	trap 'rm -rf $stage' EXIT
	rm -rf $stage
	mkdir -p $stage
	if [ "$2" = binary ]; then gzip -d; else cat; fi >"$stage/skep.$2"
	[ "$(sha256sum <"$stage/skep.$2")" = "$3  -" ] || { echo "the uploaded file has the wrong checksum" && exit 1; }
	trap - EXIT
	;;
# dpkg and rpm download nothing, unlike apt and dnf.
deb) DEBIAN_FRONTEND=noninteractive dpkg --install --refuse-downgrade --force-confold $stage/skep.deb ;;
# The package has no signature, which RPM 6 requires by default. The user has chosen the file, and its checksum has matched.
rpm) rpm --upgrade --replacepkgs --nosignature $stage/skep.rpm ;;
tar.gz)
	tar -xzof $stage/skep.tar.gz -C $stage
	PREFIX=$prefix sh $stage/*/install
	;;
binary)
	put 755 $prefix/bin/skep.upload <$stage/skep.binary
	if ! $prefix/bin/skep.upload --version | grep -q '^skep version'; then
		rm $prefix/bin/skep.upload
		echo "the uploaded binary is not Skep, or does not run here" && exit 1
	fi
	mv -f $prefix/bin/skep.upload $prefix/bin/skep
	;;
link) # "docker -H ssh://" runs docker here. A package of Docker overwrites the link.
	bin=$(dirname "$(command -v skep)")
	command -v docker >/dev/null || [ ! -w "$bin" ] || ln -sf skep "$bin/docker"
	;;
start) # UNIT NODE_FILE start|restart
	skep=$(readlink -f "$(command -v skep)")
	[ -e /etc/swarm.yaml ] || printf %s "$3" | put 600 /etc/swarm.yaml
	[ -e $units/skep.service ] || [ -e /etc/systemd/system/skep.service ] || [ -e /usr/local/lib/systemd/system/skep.service ] ||
		printf %s "$2" | sed "s|/usr/bin/skep|$skep|g" | put 644 $units/skep.service
	systemctl daemon-reload
	systemctl --quiet enable skep
	rm -rf $stage
	systemctl "$4" skep || { journalctl --unit skep --lines 8 --output cat --no-pager && exit 1; }
	;;
esac
