package stats

import (
	"io/fs"
	"os"
	"testing"
	"testing/fstest"
	"time"
)

func TestUsage_IsTheSameInBothVersionsOfCgroups(t *testing.T) {
	root := t.TempDir()
	err := os.CopyFS(root, fstest.MapFS{
		"c/cpu.stat":       {Data: []byte("usage_usec 3000\nuser_usec 1\nnr_throttled 1\nthrottled_usec 2000\n")},
		"c/memory.current": {Data: []byte("500\n")},
		"c/memory.stat":    {Data: []byte("active_file 1\ninactive_file 100\n")},
		"c/io.stat":        {Data: []byte("8:0 rbytes=10 wbytes=20 rios=1 wios=2 dbytes=5 dios=1\n8:16 rbytes=1 wbytes=2 rios=1 wios=1\n253:0 rbytes=1 wbytes=2\n")},
		"blkio/c/blkio.throttle.io_service_bytes_recursive": {Data: []byte("8:0 Read 10\n8:0 Write 20\n8:0 Total 30\n8:16 Read 1\n8:16 Write 2\n253:0 Read 1\n253:0 Write 2\nTotal 36\n")},
		"block/253:0/slaves/sdb":                            {}, // LVM on 8:16
		"block/8:16/slaves":                                 {Mode: fs.ModeDir},
		"cpuacct/c/cpuacct.usage":                           {Data: []byte("3000000\n")},
		"cpu/c/cpu.stat":                                    {Data: []byte("nr_throttled 1\nthrottled_time 2000000\n")},
		"memory/c/memory.usage_in_bytes":                    {Data: []byte("500\n")},
		"memory/c/memory.stat":                              {Data: []byte("inactive_file 1\ntotal_inactive_file 100\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, unified := range []bool{false, true} {
		r, u := &usageReader{root: root, devices: root + "/block", unified: unified}, Usage{CPULimited: true}
		if r.readCgroup("/c", &u); r.err != nil || u.CPU != 3*time.Millisecond || u.Throttled != 2*time.Millisecond || u.Memory != 400 {
			t.Errorf("version 2 %v: got %+v, %v", unified, u, r.err)
		}
		if r.readIO("/c", &u); u.Read != 11 || u.Written != 22 {
			t.Errorf("version 2 %v: read %d and wrote %d bytes", unified, u.Read, u.Written)
		}
		if r.readIO("/without-controller", &u); r.err != nil {
			t.Errorf("version 2 %v: %v", unified, r.err)
		}
		if r.readCgroup("/gone", &u); r.err == nil {
			t.Errorf("version 2 %v: no error for a missing cgroup", unified)
		}
	}
}
