package status

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"skep/store/needs"
)

// watchAMinute returns a watch that has probed the rig's disk. Its clock stands still during each probe.
func (r *diskRig) watchAMinute() *DirWatch {
	w := &DirWatch{Path: r.dir, Eager: true}
	synctest.Test(r.T, func(t *testing.T) {
		go func() { _ = w.Run(t.Context()) }()
		<-time.After(time.Minute)
	})
	return w
}

func TestDirWatch_AFullDiskHasNotFailed(t *testing.T) {
	r := newDiskRig(t, "volumes")
	r.run("for i in 1 2 3; do dd if=/dev/zero of=$DIR/$i bs=1k; sync -f $DIR; done")
	if err := testWrite(r.dir); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("a write to the full disk: %v", err)
	}
	if r.watchAMinute().FailedSince() != 0 {
		t.Error("the full disk has failed")
	}
	if got := resultOf("write", unix.EDQUOT); got.failure != "" {
		t.Errorf("a full quota has the failure %q", got.failure)
	}
	r.run("mount -o remount,ro $DIR")
	if r.watchAMinute().FailedSince() == 0 {
		t.Error("the read-only disk has not failed")
	}
}

func TestDirWatch_ASlowDiskHasNotFailed(t *testing.T) {
	for _, fs := range []string{"ext4", "btrfs"} {
		t.Run(fs, func(t *testing.T) {
			r := newDiskRig(t, "volumes")
			r.run("umount $DIR && rm $IMAGE && truncate -s 128M $IMAGE && " + needs.Program(t, "mkfs."+fs) + " -q $IMAGE")
			if err := r.shell(t.Context(), "mount -o loop $IMAGE $DIR"); err != nil {
				needs.Extra(t, "this kernel cannot mount %s: %v", fs, err)
			}
			mount := r.watchAMinute().mount.Load()
			// Its probe never ends, while the writes of others do.
			var health diskHealth
			for range 2 * hangLooks {
				if err := testWrite(r.dir); err != nil {
					t.Fatal(err)
				}
				health.look(sight{device: mount.readDevice()})
			}
			if health.failure != "" {
				t.Errorf("the disk %s", health.failure)
			}
		})
	}
}
