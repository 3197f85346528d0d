# What a program in a container sees.
env | sed "s/^/env /"
echo "id $(id), umask $(umask), in $PWD, on $(hostname), process $([ $$ = 1 ] && echo 1 || echo other), oom $(cat /proc/self/oom_score_adj)"
for f in hostname hosts resolv.conf; do grep -v "^#\|^$" /etc/$f | sed "s/^/$f /"; done
stat -c "file %N %F %a %u:%g" / /.[a-z]* /[a-oq-r]* /t* /v* /etc/* /dev/* /run/secrets/* /data/* 2>/dev/null
while read -r _ at kind flags _; do
	case $at in /sys/fs/cgroup/*) continue ;; esac
	echo "mount $at $kind $(echo "$flags" | tr , "\n" | grep -E "^(r[ow]|no(suid|dev|exec)|size=.*|mode=.*)$" | xargs)"
done </proc/self/mounts
grep -E "^(Cap|NoNewPrivs|Seccomp:|SigIgn|SigBlk)" /proc/self/status
tr -s " " </proc/self/limits
echo "interfaces $(ls /sys/class/net | xargs)"
echo "descriptors $(ls /proc/self/fd | xargs)"
for f in net/ipv4/ip_unprivileged_port_start net/ipv4/ping_group_range net/core/somaxconn kernel/domainname; do echo "sysctl $f $(cat /proc/sys/$f)"; done
for f in memory/memory.limit_in_bytes memory/memory.memsw.limit_in_bytes cpu/cpu.cfs_quota_us cpu/cpu.shares pids/pids.max memory.max memory.swap.max cpu.max pids.max; do
	[ ! -e /sys/fs/cgroup/$f ] || echo "cgroup $f $(cat /sys/fs/cgroup/$f)"
done
