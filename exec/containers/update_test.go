package containers_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
)

func TestUpdate_ChangesTheCgroupOrNothing(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	id := startDeaf(t, e, request("deaf"))
	read := func(files string) (text string) {
		for file := range strings.FieldsSeq(files) {
			b, _ := os.ReadFile(filepath.Join("/sys/fs/cgroup", filepath.Dir(file), w.cgroup(), id, filepath.Base(file)))
			text += string(b)
		}
		return text
	}
	const (
		memory = "memory/memory.limit_in_bytes memory.max"
		cpu    = "cpu/cpu.cfs_quota_us cpu.max"
		pids   = "pids/pids.max pids.max"
		disk   = "blkio/blkio.throttle.read_bps_device io.max"
	)
	for _, tt := range []struct {
		update, files, value string
		has, fails           bool
	}{
		{`{"Memory":67108864,"CpusetCpus":"4000"}`, memory, "67108864", false, true},
		{`{"Memory":67108864}`, memory, "67108864", true, false},
		{`{"Memory":268435456}`, memory, "268435456", true, false},
		{`{"CpuQuota":25000}`, cpu, "25000", true, false},
		{`{"CpuQuota":-1}`, cpu, "25000", false, false},
		{`{"PidsLimit":50}`, pids, "50", true, false},
		{`{"PidsLimit":0}`, pids, "max", true, false},
		{`{"BlkioDeviceReadBps":[{"Path":"/dev/loop0","Rate":7654321}]}`, disk, "7654321", true, false},
		{`{"BlkioDeviceReadBps":[]}`, disk, "7654321", false, false},
	} {
		if _, err := os.Stat("/dev/loop0"); err != nil && tt.files == disk {
			continue
		}
		var u container.UpdateConfig
		if err := json.Unmarshal([]byte(tt.update), &u); err != nil {
			t.Fatal(err)
		}
		_, err := e.Update(t.Context(), id, u)
		if got := read(tt.files); (err != nil) != tt.fails || strings.Contains(got, tt.value) != tt.has {
			t.Errorf("%s: the cgroup has %q, %v", tt.update, got, err)
		}
	}
	if err := e.Restart(t.Context(), id, "KILL", nil); err != nil || read(memory) != "268435456\n" {
		t.Errorf("after a restart the cgroup has %q, %v", read(memory), err)
	}
}
