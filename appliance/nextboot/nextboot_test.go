package nextboot

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skep/admin/config"
	"skep/store/object"
)

func TestObstacles(t *testing.T) {
	volumes := config.Disk{Serial: "3C4D", Mount: "/var/lib/skep/volumes"}
	for name, tt := range map[string]struct {
		change func(*facts)
		want   string
	}{
		"nothing is wrong":       {change: func(*facts) {}},
		"another data directory": {change: func(f *facts) { f.dataDir = "/srv/skep" }, want: "its data is in /srv/skep"},
		"a disk is left out":     {change: func(f *facts) { f.disks = []disk{{entry: volumes}} }, want: "serial 3C4D, which the node file does not list"},
		"the volumes move away":  {change: func(f *facts) { f.disks = []disk{{entry: volumes, next: "/mnt/a", hasVolumes: true}} }, want: "mounts on /mnt/a"},
		"a disk takes them over": {change: func(f *facts) { f.disks = []disk{{entry: config.Disk{Mount: "/mnt/new"}, next: volumes.Mount}} }},
		"a disk is named anew":   {change: func(f *facts) { f.disks = []disk{{entry: volumes, next: volumes.Mount, hasVolumes: true}} }},
		"nobody can unlock it":   {change: func(f *facts) { f.needsKey = true }, want: "wait for a key"},
		"its users can":          {change: func(f *facts) { f.needsKey, f.hasOtherWayIn = true, true }},
		"a system is too old":    {change: func(f *facts) { f.swarmLevel = 6 }, want: "format level 6, and that system reads levels up to 5"},
		"but not for a worker":   {change: func(f *facts) { f.swarmLevel, f.systemLevel = 0, 2 }},
	} {
		file, _ := config.Parse(nil, "")
		f := facts{file: file, dataDir: file.DataDir, swarmLevel: 5, systemLevel: 5}
		tt.change(&f)
		if err := refusal(obstacles(f)); (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", name, err, tt.want)
		}
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestSystemd_KnowsWhatItWouldMountAndStart(t *testing.T) {
	s := systemd{root: t.TempDir()}
	write(t, s.root+"/run/systemd/system/any", "")
	write(t, s.root+"/etc/fstab", "#UUID=1 /by/hand ext4\n  UUID=2\t/my\\040disk/ ext4 nofail 0 0")
	write(t, s.root+"/etc/systemd/system/srv.mount", "[Mount]\nWhere = /srv\n")
	write(t, s.root+"/proc/self/cgroup", "0::/system.slice/skep.service\n")
	if got := s.unlisted([]string{"/my disk", "/by/hand", "/srv"}); !slices.Equal(got, []string{"/by/hand"}) {
		t.Errorf("not mounted: %q", got)
	}
	before := s.disabledUnit()
	write(t, s.root+"/etc/systemd/system/multi-user.target.wants/skep.service", "")
	if after := s.disabledUnit(); before != "skep.service" || after != "" {
		t.Errorf("disabled: %q, and then %q", before, after)
	}
}

func TestChecker_LetsAFileRepairOneOfTwoObstacles(t *testing.T) {
	started, stored := &config.Config{DataDir: t.TempDir()}, &config.Config{DataDir: "/elsewhere"}
	write(t, started.DataDir+"/keystore", "")
	c := Checker{Started: started, Stored: func() *config.Config { return stored }, Node: func() Node { return Node{} }}
	if got := c.Problems(); len(got) != 2 || c.CheckReboot() == nil {
		t.Errorf("problems: %v", got)
	}
	if err := c.CheckFile(started); err != nil || c.CheckFile(&config.Config{DataDir: "/third"}) == nil {
		t.Errorf("the repair: %v", err)
	}
}

func TestLevels_OutlastARestart(t *testing.T) {
	for _, isNew := range []bool{true, false} {
		path := t.TempDir() + "/os/levels"
		OpenLevels(path, isNew).SetSwarm(object.CurrentFormat)
		if l := OpenLevels(path, false); l.NeverOlder() != isNew || l.Swarm() != object.CurrentFormat {
			t.Errorf("a node that is new (%v) remembers %v", isNew, l.known)
		}
	}
}

func TestFstab_SaysWhatTheBootWouldMountAndWaitFor(t *testing.T) {
	for line, want := range map[string]struct{ mounts, blocks bool }{
		`UUID="here" /mnt/a ext4`:                            {mounts: true},
		"UUID=here /mnt/a ext4 noauto 0 0":                   {},
		"UUID=here /mnt/a ext4 noauto,x-systemd.automount":   {mounts: true},
		"UUID=typo /mnt/a ext4 defaults,nofail 0 0":          {},
		"UUID=typo /mnt/a ext4 defaults 0 0":                 {blocks: true},
		"/dev/disk/by-id/detached /mnt/b ext4 defaults 0 0":  {blocks: true},
		"/dev/sr0 /media/cdrom udf,iso9660 user,noauto 0 0":  {},
		"UUID=gone none swap sw 0 0":                         {},
		"/dev/root / ext4 defaults 0 1":                      {},
		`LABEL=my\040disk /mnt/a ext4 defaults 0 0`:          {mounts: true},
		"nas:/export /mnt/a nfs defaults 0 0":                {mounts: true},
		"admin@1.fs=/volumes /mnt/a ceph defaults,noatime 0": {mounts: true},
	} {
		s := systemd{root: t.TempDir()}
		write(t, s.root+"/run/systemd/system/any", "")
		write(t, s.root+"/dev/disk/by-uuid/here", "")
		write(t, s.root+"/etc/fstab", line)
		if mounts, blocks := len(s.unlisted([]string{"/mnt/a"})) == 0, len(s.blocking()) > 0; mounts != want.mounts || blocks != want.blocks {
			t.Errorf("%s: mounts %v, blocks %v", line, mounts, blocks)
		}
	}
}

func TestCheckDataDir_BeginsNoNodeBeneathAnAbsentDisk(t *testing.T) {
	s, disk := systemd{root: t.TempDir()}, t.TempDir()
	write(t, s.root+"/etc/fstab", "proc /proc proc\nUUID=1 "+disk+" ext4 nofail 0 0")
	write(t, disk+"/existing/keystore", "")
	link := s.root + "/link"
	if err := os.Symlink(disk, link); err != nil {
		t.Fatal(err)
	}
	for dir, refused := range map[string]bool{link + "/skep": true, disk: true, disk + "/skep": true, disk + "/existing": false, disk + "2": false, "/proc/skep": false} {
		if err := s.checkDataDir(dir); (err != nil) != refused {
			t.Errorf("%s: %v", dir, err)
		}
	}
}
