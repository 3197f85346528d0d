package status

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sys/unix"

	"skep/admin/problems"
	"skep/store/labelspec"
	"skep/store/needs"
	"skep/store/pace"
)

func TestDiskHealth_WritesOnlyWhileOthersDo(t *testing.T) {
	writesInAnHour := func(sectorsPerLook uint64) (n int) {
		h, s := new(diskHealth), sight{device: deviceState{present: true}}
		for range time.Hour / diskInterval {
			s.device.sectors += sectorsPerLook
			if _, write := h.look(s); write {
				n++
				s.device.sectors += busySectors / 2 // its own
			}
			h.result = &probeResult{}
		}
		return n
	}
	if idle, busy := writesInAnHour(0), writesInAnHour(busySectors); idle != 1 || busy != 240 {
		t.Errorf("%d writes to an idle disk, and %d to a busy one", idle, busy)
	}
}

func TestDiskHealth_RaisesNoFalseAlarm(t *testing.T) {
	h, s := new(diskHealth), sight{device: deviceState{present: true}}
	h.look(s)
	h.result = &probeResult{failure: problems.FailureIO}
	if _, write := h.look(s); h.failure != "" || !write {
		t.Errorf("after one error the failure is %q, and the next probe writes: %v", h.failure, write)
	}
	for range 10 * hangLooks {
		s.device.writes++
		if begin, _ := h.look(s); begin || h.failure != "" {
			t.Fatalf("a slow disk has the failure %q, and gets a second probe: %v", h.failure, begin)
		}
	}
	if h.look(sight{device: deviceState{absent: true}}); h.failure != problems.FailureGone {
		t.Errorf("without its device the failure is %q", h.failure)
	}
	if r := resultOf("write", unix.ENOSPC); r.failure != "" {
		t.Errorf("a full disk has the failure %q", r.failure)
	}
}

func TestLastKnown_DoesNotWaitForADiskThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var k LastKnown[int]
		k.Get(func() int { return 1 })
		mended, began := make(chan int), time.Now()
		for range 3 {
			if got := k.Get(func() int { return <-mended }); got != 1 || time.Since(began) != patience {
				t.Errorf("got %d after %v", got, time.Since(began))
			}
		}
		mended <- 2
	})
}

// diskRig is a data directory with an ext4 of its own on one of its directories.
type diskRig struct {
	*testing.T
	disks      *Disks
	dir, image string
}

func newDiskRig(t *testing.T, below string) *diskRig {
	t.Helper()
	needs.Root(t)
	needs.Program(t, "mkfs.ext4")
	root := t.TempDir()
	r := &diskRig{T: t, dir: filepath.Join(root, below), image: filepath.Join(t.TempDir(), "disk")}
	r.disks = &Disks{DataDir: root, Changed: func() {}, Logger: slog.New(slog.DiscardHandler)}
	r.run("mkdir -p $DIR && truncate -s 16M $IMAGE && mkfs.ext4 -q $IMAGE")
	if err := r.shell(t.Context(), "mount -o loop $IMAGE $DIR"); err != nil {
		needs.Missing(t, "cannot mount a loop device: %v", err)
	}
	t.Cleanup(func() { _ = r.shell(context.WithoutCancel(t.Context()), "fsfreeze -u $DIR; umount -l $DIR") })
	r.want("")
	return r
}

func (r *diskRig) shell(ctx context.Context, script string) error {
	cmd := exec.CommandContext(ctx, "sh", "-c", script)
	cmd.Env = append(os.Environ(), "DIR="+r.dir, "IMAGE="+r.image)
	return cmd.Run()
}

func (r *diskRig) run(script string) {
	r.Helper()
	if err := r.shell(r.Context(), script); err != nil {
		r.Fatalf("%s: %v", script, err)
	}
}

func (r *diskRig) look() { r.disks.look(r.Context(), dataDirs(r.disks.DataDir, r.disks.Further)) }

// settle looks often enough for a verdict, and lets each probe end.
func (r *diskRig) settle() {
	r.Helper()
	waits := func() bool {
		r.disks.mu.Lock()
		defer r.disks.mu.Unlock()
		return slices.ContainsFunc(r.disks.watched, func(d *watchedDisk) bool { return d.health.probing && d.health.result == nil })
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	for range 4 {
		r.look()
		for waits() {
			if pace.Pause(ctx, time.Millisecond) != nil {
				r.Fatal("a probe does not end")
			}
		}
	}
}

func (r *diskRig) label(name string) string {
	return r.disks.Describe(swarm.NodeDescription{}).Engine.Labels[name]
}

func (r *diskRig) want(failure string) {
	r.Helper()
	r.settle()
	if got := strings.TrimPrefix(r.label(labelspec.FailedDisk), r.dir+" "); got != failure {
		r.Fatalf("the failure is %q, want %q: %+v", got, failure, r.disks.List())
	}
}

func TestDisks_AFailureLastsUntilTheDiskIsMended(t *testing.T) {
	r := newDiskRig(t, "volumes")
	r.run("cat /dev/zero >$DIR/all; true")
	r.want("")
	if d := r.disks.List()[1]; d.Size == 0 || d.Free > 1<<16 {
		t.Errorf("the full disk is %+v", d)
	}

	r.run("rm $DIR/all && mount -o remount,ro $DIR")
	r.want("is read-only")
	if got := r.label(labelspec.FailedVolumes); got != labelspec.AllVolumes {
		t.Errorf("the failed volumes are %q", got)
	}
	r.run("mount -o remount,rw $DIR")
	r.want("")

	r.run("umount $DIR")
	r.want("is gone")
	r.run("mount -o loop $IMAGE $DIR")
	r.want("")

	const shutDown, withoutFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN
	dir, err := os.Open(r.dir)
	if err != nil {
		t.Fatal(err)
	}
	err = unix.IoctlSetPointerInt(int(dir.Fd()), shutDown, withoutFlush)
	dir.Close()
	if err != nil {
		t.Fatal(err)
	}
	r.want("returns I/O errors")
	// The mount namespace of another test may keep the old file system alive, so it is replaced.
	r.run("umount $DIR && rm $IMAGE && truncate -s 16M $IMAGE && mkfs.ext4 -q $IMAGE && mount -o loop $IMAGE $DIR")
	r.want("")

	r.run("fsfreeze -f $DIR")
	for i := 0; r.label(labelspec.FailedDisk) != r.dir+" does not respond"; i++ {
		if r.look(); i > 1000 || pace.Pause(t.Context(), 10*time.Millisecond) != nil {
			t.Fatalf("the frozen disk is %+v", r.disks.List())
		}
	}
	r.run("fsfreeze -u $DIR")
	r.want("")

	r.run("echo test >/sys/fs/ext4/$(basename $(findmnt -no SOURCE $DIR))/trigger_fs_error")
	r.run("mount -o remount $DIR") // waits until the error is recorded
	r.want("")
	if d := r.disks.List()[1]; d.Errors != 1 || d.FirstError.IsZero() {
		t.Errorf("the disk with an error is %+v", d)
	}
}

func TestDisks_TheMountOfOneVolumeFailsOnlyThat(t *testing.T) {
	r := newDiskRig(t, "volumes/pg/_data")
	r.run("mount -o remount,ro $DIR")
	r.want("is read-only")
	if got := r.label(labelspec.FailedVolumes); got != "pg" {
		t.Errorf("the failed volumes are %q", got)
	}
	r.run("umount $DIR")
	r.want("is gone")
	r.run("rmdir $DIR")
	r.want("")

	r.run("mkdir $DIR && mount -o loop,ro $IMAGE $DIR") // on purpose
	r.want("")
}

func TestDisks_AnArchiveFailsAlone(t *testing.T) {
	r := newDiskRig(t, "../archive")
	r.disks.Further = []string{r.dir}
	r.want("")
	r.run("mount -o remount,ro $DIR")
	r.want("")
	if d := r.disks.List()[1]; d.Failure == "" || !d.OnlyFolders {
		t.Errorf("status does not learn of the failure: %+v", d)
	}
}
