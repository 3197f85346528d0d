#!/bin/bash
# server.sh ROOT HOSTNAME KEY [PACKAGE...]: makes a Debian as a provider rents it out, with sshd, sudo, and ufw turned off.
# KEY logs in as root, as "ci" who has sudo, and as "alice" whose sudo asks for a password and whose shell prints text.
# The packages take the place of ufw. Their firewall and network manager are turned off too.
set -euo pipefail
packages=("${@:4}")
mkdir "$1"
tar -C "$1" -xf "$("$(dirname "$0")/../../scripts/debian" openssh-server sudo "${packages[@]:-ufw}" dbus)"
echo "$2" >"$1/etc/hostname"
echo "127.0.0.1 localhost $2" >"$1/etc/hosts"
md5sum <<<"$2" | cut -c-32 >"$1/etc/machine-id"
: >"$1/etc/resolv.conf"
install -m 644 "$3.pub" "$1/etc/ssh/authorized_keys"
chroot "$1" /bin/sh -e <<'END'
echo 'AuthorizedKeysFile /etc/ssh/authorized_keys' >/etc/ssh/sshd_config.d/keys.conf
sed -i '/pam_nologin\|pam_motd/d' /etc/pam.d/sshd
useradd --create-home ci
echo 'ci ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ci
useradd --create-home --shell /bin/bash --groups sudo alice
echo "alice:it's \$(secret)" | chpasswd
echo 'printf "Welcome!\nNo mail."; echo "a warning" >&2' >/home/alice/.bashrc
rm -f /etc/systemd/system/*.wants/firewalld.service /etc/systemd/system/*.wants/NetworkManager*
rm -f /etc/systemd/system/dbus-org.fedoraproject.FirewallD1.service
# In namespaces the first two would change the host's kernel. The others only take time.
systemctl --quiet --root / mask systemd-sysctl.service systemd-binfmt.service getty.target timers.target ldconfig.service e2scrub_reap.service
END
