package launch_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"golang.org/x/sys/unix"

	"skep/exec/containers/launch"
	"skep/exec/containers/record"
	"skep/exec/volumes"
	"skep/store/needs"
)

func TestResolve_ABindAboveTheDataFollowsTheMachine(t *testing.T) {
	needs.Root(t)
	top := t.TempDir()
	if err := unix.Mount("top", top, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(top, unix.MNT_DETACH) })
	data, beside := filepath.Join(top, "data"), filepath.Join(top, "dat")
	if err := errors.Join(os.Mkdir(data, 0o755), os.Mkdir(beside, 0o755)); err != nil {
		t.Fatal(err)
	}
	mounter := launch.Mounter{Volumes: new(volumes.Store), Dirs: record.Dirs{Data: data}}
	for _, tt := range []struct {
		name    string
		machine uintptr
		host    container.HostConfig
		follows bool
	}{
		{"-v", unix.MS_SHARED, container.HostConfig{Binds: []string{top + ":/host:ro"}}, true},
		{"--mount", unix.MS_SHARED, container.HostConfig{Mounts: []mount.Mount{{Type: mount.TypeBind, Source: top, Target: "/host"}}}, true},
		{"the user's choice", unix.MS_SHARED, container.HostConfig{Binds: []string{top + ":/host:rprivate"}}, false},
		{"beside the data", unix.MS_SHARED, container.HostConfig{Binds: []string{beside + ":/host"}}, false},
		{"nothing can propagate", unix.MS_PRIVATE, container.HostConfig{Binds: []string{top + ":/host"}}, false},
	} {
		if err := unix.Mount("", top, "", tt.machine, ""); err != nil {
			t.Fatal(err)
		}
		list, err := mounter.Resolve(t.Context(), &container.Config{}, &tt.host)
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		shown, mounted := list[0].Point.Propagation == mount.PropagationRSlave, slices.Contains(list[0].Mount.Options, "rslave")
		if shown != tt.follows || mounted != tt.follows {
			t.Errorf("%s: got %+v", tt.name, list[0])
		}
		warnings := launch.SlaveWarnings(&record.Container{Mounts: list})
		if laterAreWritable := tt.follows && !list[0].Point.RW; (len(warnings) > 0) != laterAreWritable {
			t.Errorf("%s: warns of %q", tt.name, warnings)
		}
	}
}
