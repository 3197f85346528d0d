package containers_test

import "os"

// withoutSELinux is the outcome of a label on a machine without SELinux. Other machines refuse it.
func withoutSELinux(becomes outcome) outcome {
	if _, err := os.Stat("/sys/fs/selinux/enforce"); err == nil {
		return refused("this node does not use SELinux")
	}
	return becomes
}

// hostFields are those of the HostConfig but for its mounts and resources.
func hostFields() []field {
	return []field{
		{"HostConfig.Annotations", `{"HostConfig":{"Annotations":{"a":"b"}}}`, told("for the runtime, and ours has no use for any")},
		{"HostConfig.AutoRemove", `{"HostConfig":{"AutoRemove":true}}`, shownBy("TestAutoRemove")},
		{"HostConfig.CapAdd", `{"HostConfig":{"CapAdd":["NET_ADMIN"]}}`, sees("read /proc/self/status", "CapEff:\t00000000a80435fb")},
		{"HostConfig.CapDrop", `{"HostConfig":{"CapDrop":["ALL"]}}`, sees("read /proc/self/status", "CapBnd:\t0000000000000000")},
		{"HostConfig.Cgroup", `{"HostConfig":{"Cgroup":"container:x"}}`, refused("HostConfig.Cgroup is not supported")},
		{"HostConfig.CgroupnsMode", `{"HostConfig":{"CgroupnsMode":"host"}}`, sees("read /proc/self/cgroup", "skep-test-")},
		{"HostConfig.CgroupnsMode", `{"HostConfig":{"CgroupnsMode":"both"}}`, refused("invalid cgroup namespace mode: both")},
		{"HostConfig.ConsoleSize", `{"Tty":true,"HostConfig":{"ConsoleSize":[43,132]}}`, sees("size", "size 43 132 true")},
		{"HostConfig.ContainerIDFile", `{"HostConfig":{"ContainerIDFile":"/tmp/id"}}`, told("the client writes it")},
		{"HostConfig.Dns", `{"HostConfig":{"Dns":["192.0.2.53"]}}`, sees("read /etc/resolv.conf", "nameserver 192.0.2.53\n")},
		{"HostConfig.DnsOptions", `{"HostConfig":{"DnsOptions":["ndots:3"]}}`, sees("read /etc/resolv.conf", "options ndots:3\n")},
		{"HostConfig.DnsSearch", `{"HostConfig":{"DnsSearch":["example.org"]}}`, sees("read /etc/resolv.conf", "search example.org\n")},
		{"HostConfig.ExtraHosts", `{"HostConfig":{"ExtraHosts":["db:192.0.2.9"]}}`, sees("read /etc/hosts", "192.0.2.9\tdb\n")},
		{"HostConfig.GroupAdd", `{"HostConfig":{"GroupAdd":["77"]}}`, sees("id", "[0 77]")},
		{"HostConfig.Init", `{"HostConfig":{"Init":true}}`, sees("read /proc/1/cmdline", "/sbin/docker-init")},
		{"HostConfig.IpcMode", `{"HostConfig":{"IpcMode":"host"}}`, sees("read /proc/self/mounts", "mqueue /dev/mqueue mqueue")},
		{"HostConfig.IpcMode", `{"HostConfig":{"IpcMode":"none"}}`, sees("ls /dev/shm", "error:")},
		{"HostConfig.IpcMode", `{"HostConfig":{"IpcMode":"container:x"}}`, shownBy("TestJoin_NamespacesOfAnotherContainer")},
		{"HostConfig.IpcMode", `{"HostConfig":{"IpcMode":"both"}}`, refused("invalid IPC mode: both")},
		{"HostConfig.Isolation", `{"HostConfig":{"Isolation":"hyperv"}}`, refused(`--isolation=hyperv is not supported: on Linux there is only "default"`)},
		{"HostConfig.Links", `{"HostConfig":{"NetworkMode":"bridge","Links":["db"]}}`, refused("could not get container for db")},
		{"HostConfig.LogConfig.Config", `{"HostConfig":{"LogConfig":{"Config":{"max-size":"50k"}}}}`, shownBy("TestRun_LogIsWholeAndRotates")},
		{"HostConfig.LogConfig.Config", `{"HostConfig":{"LogConfig":{"Config":{"colour":"red"}}}}`, refused("unknown log opt 'colour' for json-file log driver")},
		{"HostConfig.LogConfig.Type", `{"HostConfig":{"LogConfig":{"Type":"splunk"}}}`, refused("no log driver named 'splunk' is registered")},
		{"HostConfig.MaskedPaths", `{"HostConfig":{"MaskedPaths":["/etc/passwd"]}}`, sees("read /etc/passwd out .", ".\n")},
		{"HostConfig.NetworkMode", `{"HostConfig":{"NetworkMode":"bridge"}}`, asks(`"Network":"bridge"`)},
		{"HostConfig.NetworkMode", `{"HostConfig":{"NetworkMode":"host"}}`, sees("host read /etc/hostname", nodeName()+"\n"+nodeName()+"\n")},
		{"HostConfig.OomScoreAdj", `{"HostConfig":{"OomScoreAdj":500}}`, sees("read /proc/self/oom_score_adj", "500\n")},
		{"HostConfig.PidMode", `{"HostConfig":{"PidMode":"host"}}`, sees("read /proc/2/comm", "kthreadd")},
		{"HostConfig.PidMode", `{"HostConfig":{"PidMode":"container:x"}}`, shownBy("TestJoin_NamespacesOfAnotherContainer")},
		{"HostConfig.PidMode", `{"HostConfig":{"PidMode":"both"}}`, refused("invalid PID mode: both")},
		{"HostConfig.PortBindings{}[].HostIp", `{"HostConfig":{"NetworkMode":"bridge","PortBindings":{"80/tcp":[{"HostIp":"127.0.0.1","HostPort":"8080"}]}}}`, asks(`"HostIP":"127.0.0.1"`)},
		{"HostConfig.PortBindings{}[].HostIp", published(`{"HostIp":""}`), asks(`"Container":80,"AlsoIPv6":true}]`)},
		{"HostConfig.PortBindings{}[].HostIp", published(`{"HostIp":"0.0.0.0"}`), asks(`"Container":80}]`)},
		{"HostConfig.PortBindings{}[].HostIp", published(`{"HostIp":"0.0.0.0","HostPort":"81"},{"HostIp":"::","HostPort":"81"}`), asks(`[{"Protocol":"tcp","HostIP":"","Host":81,"Container":80,"AlsoIPv6":true}]`)},
		{"HostConfig.PortBindings{}[].HostPort", `{"HostConfig":{"NetworkMode":"bridge","PortBindings":{"80/tcp":[{"HostPort":"8080"}]}}}`, asks(`"Host":8080`)},
		{"HostConfig.Privileged", `{"HostConfig":{"Privileged":true}}`, sees("read /proc/self/status read /proc/self/mounts ls /dev", "Seccomp:\t0", " /sys sysfs rw", "!/proc/kcore", " kmsg\n")},
		{"HostConfig.PublishAllPorts", `{"ExposedPorts":{"81/udp":{}},"HostConfig":{"NetworkMode":"bridge","PublishAllPorts":true}}`, asks(`"Container":81`)},
		{"HostConfig.ReadonlyPaths", `{"HostConfig":{"ReadonlyPaths":["/data"]}}`, sees("write /data/from x", "read-only file system")},
		{"HostConfig.ReadonlyRootfs", `{"HostConfig":{"ReadonlyRootfs":true}}`, sees("write /file x", "read-only file system")},
		{"HostConfig.RestartPolicy.MaximumRetryCount", `{"HostConfig":{"RestartPolicy":{"Name":"on-failure","MaximumRetryCount":2}}}`, shownBy("TestRestartPolicy")},
		{"HostConfig.RestartPolicy.Name", `{"HostConfig":{"RestartPolicy":{"Name":"always"}}}`, shownBy("TestRestartPolicy")},
		{"HostConfig.Runtime", `{"HostConfig":{"Runtime":"kata"}}`, refused(`--runtime=kata is not supported: there is only "runc"`)},
		{"HostConfig.SecurityOpt", `{"HostConfig":{"SecurityOpt":["no-new-privileges"]}}`, sees("read /proc/self/status", "NoNewPrivs:\t1")},
		{"HostConfig.SecurityOpt", `{"HostConfig":{"SecurityOpt":["seccomp=unconfined"]}}`, sees("read /proc/self/status", "Seccomp:\t0")},
		{"HostConfig.SecurityOpt", `{"HostConfig":{"SecurityOpt":["systempaths=unconfined"]}}`, sees("read /proc/self/mounts", "!/proc/kcore", "!/proc/sys ")},
		{"HostConfig.SecurityOpt", `{"HostConfig":{"SecurityOpt":["writable-cgroups=true"]}}`, sees("read /proc/self/mounts", " /sys/fs/cgroup")},
		{"HostConfig.SecurityOpt", `{"HostConfig":{"SecurityOpt":["writable-cgroups"]}}`, sees("read /proc/self/mounts", " /sys/fs/cgroup")},
		{"HostConfig.SecurityOpt", `{"HostConfig":{"SecurityOpt":["label=type:svirt_t"]}}`, withoutSELinux(told("there is nothing to label"))},
		{"HostConfig.SecurityOpt", `{"HostConfig":{"SecurityOpt":["label:user:USER"]}}`, withoutSELinux(sees("out runs", "=runs\n"))},
		{"HostConfig.SecurityOpt", `{"HostConfig":{"SecurityOpt":["apparmor=mine"]}}`, refused("--security-opt apparmor=mine is not supported")},
		{"HostConfig.ShmSize", `{"HostConfig":{"ShmSize":1048576}}`, sees("read /proc/self/mounts", "size=1024k")},
		{"HostConfig.StorageOpt", `{"HostConfig":{"StorageOpt":{"size":"1G"}}}`, refused("--storage-opt is not supported")},
		{"HostConfig.Sysctls", `{"HostConfig":{"Sysctls":{"net.ipv4.ip_forward":"1"}}}`, sees("read /proc/sys/net/ipv4/ip_forward", "1\n")},
		{"HostConfig.Tmpfs", `{"HostConfig":{"Tmpfs":{"/t":"size=64k"}}}`, sees("read /proc/self/mounts", "tmpfs /t tmpfs", "size=64k")},
		{"HostConfig.UTSMode", `{"HostConfig":{"UTSMode":"host"}}`, sees("host", nodeName()+"\n")},
		{"HostConfig.UTSMode", `{"HostConfig":{"UTSMode":"both"}}`, refused("invalid UTS mode: both")},
		{"HostConfig.Umask", `{"HostConfig":{"Umask":18}}`, refused("HostConfig.Umask is not supported")},
		{"HostConfig.UsernsMode", `{"HostConfig":{"UsernsMode":"host"}}`, sees("read /proc/self/uid_map", "4294967295")},
		{"HostConfig.UsernsMode", `{"HostConfig":{"UsernsMode":"both"}}`, refused("invalid user namespace mode: both")},
		{"HostConfig.VolumeDriver", `{"HostConfig":{"VolumeDriver":"nfs","Binds":["far:/far"]}}`, refused(`plugin "nfs" not found`)},
		{"HostConfig.VolumesFrom", `{"HostConfig":{"VolumesFrom":["x"]}}`, shownBy("TestVolumesFrom")},
	}
}

// published is a request with these bindings of port 80.
func published(bindings string) string {
	return `{"HostConfig":{"NetworkMode":"bridge","PortBindings":{"80/tcp":[` + bindings + `]}}}`
}
