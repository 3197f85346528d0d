package status

import (
	"errors"
	"strings"
	"testing"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"
)

func TestNoCgroups(t *testing.T) {
	group := []cgroups.Mount{{Mountpoint: "/sys/fs/cgroup/pids"}}
	for _, tt := range []struct {
		name string
		fs   unix.Statfs_t
		err  error
		v1   []cgroups.Mount
		want string // empty: containers can run
	}{
		{"the second version", unix.Statfs_t{Type: unix.CGROUP2_SUPER_MAGIC}, nil, nil, ""},
		{"that cannot be written", unix.Statfs_t{Type: unix.CGROUP2_SUPER_MAGIC, Flags: unix.ST_RDONLY}, nil, nil, "/groups is mounted read-only"},
		{"the first version", unix.Statfs_t{Type: unix.TMPFS_MAGIC}, nil, group, ""},
		{"an empty directory", unix.Statfs_t{Type: unix.SYSFS_MAGIC}, nil, nil, "no control groups are mounted on /groups"},
		{"no directory", unix.Statfs_t{}, unix.ENOENT, group, "/groups: no such file or directory"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			stat := func(path string, fs *unix.Statfs_t) error {
				if path != "/groups" {
					t.Errorf("looks at %s", path)
				}
				*fs = tt.fs
				return tt.err
			}
			got := noCgroups("/groups", stat, func(bool) ([]cgroups.Mount, error) { return tt.v1, nil })
			if got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
	broken := func(bool) ([]cgroups.Mount, error) { return nil, errors.New("no") }
	if got := noCgroups(t.TempDir(), unix.Statfs, broken); !strings.HasPrefix(got, "no control groups are mounted on ") {
		t.Errorf("a usual directory: got %q", got)
	}
}
