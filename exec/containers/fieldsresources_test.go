package containers_test

import (
	"os"
	"testing"

	"skep/exec/containers"
	"skep/store/needs"
)

// withDisk is for limits of /dev/loop0. They hold only for the container.
func withDisk(becomes outcome) outcome {
	return func(t *testing.T, w *world, e *containers.Engine, f field) {
		t.Helper()
		if _, err := os.Stat("/dev/loop0"); err != nil {
			needs.Missing(t, "/dev/loop0 is missing: modprobe loop")
		}
		becomes(t, w, e, f)
	}
}

func nodeName() string {
	name, err := os.Hostname()
	if err != nil {
		panic(err)
	}
	return name
}

// cgroupFile is a script that reads a limit with either version of cgroups.
func cgroupFile(v1, v2 string) string {
	return "read /sys/fs/cgroup/" + v1 + " read /sys/fs/cgroup/" + v2
}

// resourceFields are those of the HostConfig that limit what a container uses.
func resourceFields() []field {
	const windows = "is for Windows"
	return []field{
		{"HostConfig.BlkioDeviceReadBps[].*", `{"HostConfig":{"BlkioDeviceReadBps":[{"Path":"/dev/loop0","Rate":7654321}]}}`, withDisk(sees(cgroupFile("blkio/blkio.throttle.read_bps_device", "io.max"), "7:0 ", "7654321"))},
		{"HostConfig.BlkioDeviceReadIOps[].*", `{"HostConfig":{"BlkioDeviceReadIOps":[{"Path":"/dev/loop0","Rate":7654321}]}}`, withDisk(sees(cgroupFile("blkio/blkio.throttle.read_iops_device", "io.max"), "7:0 ", "7654321"))},
		{"HostConfig.BlkioDeviceWriteBps[].*", `{"HostConfig":{"BlkioDeviceWriteBps":[{"Path":"/dev/loop0","Rate":7654321}]}}`, withDisk(sees(cgroupFile("blkio/blkio.throttle.write_bps_device", "io.max"), "7:0 ", "7654321"))},
		{"HostConfig.BlkioDeviceWriteIOps[].*", `{"HostConfig":{"BlkioDeviceWriteIOps":[{"Path":"/dev/loop0","Rate":7654321}]}}`, withDisk(sees(cgroupFile("blkio/blkio.throttle.write_iops_device", "io.max"), "7:0 ", "7654321"))},
		{"HostConfig.BlkioWeight", `{"HostConfig":{"BlkioWeight":300}}`, unless("Block I/O weight", sees(cgroupFile("blkio/blkio.bfq.weight", "io.bfq.weight")+" "+cgroupFile("blkio/blkio.weight", "io.weight"), "300"))},
		{"HostConfig.BlkioWeightDevice[].*", `{"HostConfig":{"BlkioWeightDevice":[{"Path":"/dev/null","Weight":100}]}}`, refused("/dev/null: it is not a block device")},
		{"HostConfig.CgroupParent", `{"HostConfig":{"CgroupParent":"/x"}}`, shownBy("TestCgroupParent_IsFoundWithoutTheRecord")},
		{"HostConfig.CpuCount", `{"HostConfig":{"CpuCount":1}}`, refused(windows)},
		{"HostConfig.CpuPercent", `{"HostConfig":{"CpuPercent":1}}`, refused(windows)},
		{"HostConfig.CpuPeriod", `{"HostConfig":{"CpuPeriod":50000,"CpuQuota":25000}}`, sees(cgroupFile("cpu/cpu.cfs_period_us", "cpu.max"), "50000")},
		{"HostConfig.CpuQuota", `{"HostConfig":{"CpuQuota":25000}}`, sees(cgroupFile("cpu/cpu.cfs_quota_us", "cpu.max"), "25000")},
		{"HostConfig.CpuRealtimePeriod", `{"HostConfig":{"CpuRealtimePeriod":1000}}`, refused("--cpu-rt-period is not supported")},
		{"HostConfig.CpuRealtimeRuntime", `{"HostConfig":{"CpuRealtimeRuntime":1000}}`, refused("--cpu-rt-runtime is not supported")},
		{"HostConfig.CpuShares", `{"HostConfig":{"CpuShares":512}}`, sees(cgroupFile("cpu/cpu.shares", "cpu.weight"), "!1024\n", "!100\n")},
		{"HostConfig.CpusetCpus", `{"HostConfig":{"CpusetCpus":"0"}}`, sees("read /proc/self/status", "Cpus_allowed_list:\t0\n")},
		{"HostConfig.CpusetMems", `{"HostConfig":{"CpusetMems":"0"}}`, sees("read /proc/self/status", "Mems_allowed_list:\t0\n")},
		{"HostConfig.DeviceCgroupRules", `{"HostConfig":{"DeviceCgroupRules":["b 8:* r"]}}`, shownBy("TestDeviceCgroupRules")},
		{"HostConfig.DeviceCgroupRules", `{"HostConfig":{"DeviceCgroupRules":["c 1 r"]}}`, refused("invalid device cgroup rule format")},
		{"HostConfig.DeviceRequests[].Capabilities", `{"HostConfig":{"DeviceRequests":[{"Capabilities":[["tpu"]]}]}}`, refused("does not have the capabilities")},
		{"HostConfig.DeviceRequests[].Count", `{"HostConfig":{"DeviceRequests":[{"Count":1}]}}`, refused("needs a GPU")},
		{"HostConfig.DeviceRequests[].DeviceIDs", `{"HostConfig":{"DeviceRequests":[{"DeviceIDs":["0"]}]}}`, shownBy("TestRun_DeviceRequests")},
		{"HostConfig.DeviceRequests[].Driver", `{"HostConfig":{"DeviceRequests":[{"Driver":"acme"}]}}`, shownBy("TestRun_DeviceRequests")},
		{"HostConfig.DeviceRequests[].Options", `{"HostConfig":{"DeviceRequests":[{"Options":{"a":"b"}}]}}`, refused("does not accept options")},
		{"HostConfig.Devices[].CgroupPermissions", `{"HostConfig":{"Devices":[{"CgroupPermissions":"r"}]}}`, shownBy("TestRun_Devices")},
		{"HostConfig.Devices[].PathInContainer", `{"HostConfig":{"Devices":[{"PathInContainer":"/dev/x"}]}}`, shownBy("TestRun_Devices")},
		{"HostConfig.Devices[].PathOnHost", `{"HostConfig":{"Devices":[{"PathOnHost":"/dev/null"}]}}`, shownBy("TestRun_Devices")},
		{"HostConfig.IOMaximumBandwidth", `{"HostConfig":{"IOMaximumBandwidth":1}}`, refused(windows)},
		{"HostConfig.IOMaximumIOps", `{"HostConfig":{"IOMaximumIOps":1}}`, refused(windows)},
		{"HostConfig.Memory", `{"HostConfig":{"Memory":67108864}}`, sees(cgroupFile("memory/memory.limit_in_bytes", "memory.max"), "67108864\n")},
		{"HostConfig.MemoryReservation", `{"HostConfig":{"MemoryReservation":33554432}}`, unless("soft limit", sees(cgroupFile("memory/memory.soft_limit_in_bytes", "memory.low"), "33554432\n"))},
		{"HostConfig.MemorySwap", `{"HostConfig":{"Memory":67108864,"MemorySwap":67108864}}`, shownBy("TestRun_MemoryLimitKills")},
		{"HostConfig.MemorySwappiness", `{"HostConfig":{"MemorySwappiness":17}}`, unless("swappiness", sees("read /sys/fs/cgroup/memory/memory.swappiness", "17\n"))},
		{"HostConfig.NanoCpus", `{"HostConfig":{"NanoCpus":500000000}}`, sees(cgroupFile("cpu/cpu.cfs_quota_us", "cpu.max"), "50000")},
		{"HostConfig.OomKillDisable", `{"HostConfig":{"Memory":67108864,"OomKillDisable":true}}`, unless("OomKillDisable", sees("read /sys/fs/cgroup/memory/memory.oom_control", "oom_kill_disable 1\n"))},
		{"HostConfig.PidsLimit", `{"HostConfig":{"PidsLimit":50}}`, sees(cgroupFile("pids/pids.max", "pids.max"), "50\n")},
		{"HostConfig.Ulimits[].*", `{"HostConfig":{"Ulimits":[{"Name":"nofile","Soft":64,"Hard":128}]}}`, sees("read /proc/self/limits", " 128 ")},
	}
}
