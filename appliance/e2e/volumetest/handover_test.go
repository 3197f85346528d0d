package volumetest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
	"skep/net/lease"
	"skep/store/pace"
)

// notebook is a volume on three managers and perhaps a worker, with notes that the test writes through its task.
type notebook struct {
	*rig
	first *nodetest.Node
	notes string
}

// newNotebook puts the volume on the node home, with a copy. Another container runs on each node, so a node whose
// process has ended is not down.
func newNotebook(t *testing.T, home string, options ...string) *notebook {
	t.Helper()
	t.Parallel()
	b := &notebook{rig: newRig(t)}
	b.Systemd = true
	b.Hardware = func(name string) (h nodetest.Hardware) {
		if name == home {
			h = nodetest.Hardware{FileSystem: "ext4", DiskBytes: 2 << 30}
		}
		return h
	}
	names := []string{"mgr1", "mgr2", "mgr3"}
	if !strings.HasPrefix(home, "mgr") {
		names = append(names, home)
	}
	b.form(names...)
	b.first = b.node(home)
	b.manager = b.other("mgr", b.first)
	const image = "127.0.0.1:1/notes"
	for _, name := range names {
		cli := b.node(name).CLI(t, b.Docker)
		cli.LoadBusybox()
		cli.Run("tag", "busybox", image)
	}
	create := func(args ...string) {
		b.docker().Run(append([]string{"service", "create", "-d", "--no-resolve-image"}, args...)...)
	}
	b.docker().Run("volume", "create", "-d", "skep", "-o", "copies=1", "notes")
	b.skep().Run("volume", "move", "notes", home)
	create("--name", "other", "--mode", "global", "--init", image, "sleep", "1d")
	// On a hung disk its first process cannot end, and the second one runs on.
	create("--name", "notes", "--mount", "src=notes,dst=/d", image, "sh", "-c", "trap exit TERM; sleep 2d & while sleep 1; do echo >>/d/ticks; done")
	b.write("first")
	b.skep().Run(append([]string{"volume", "update", "notes", "-o", "copies=2"}, options...)...)
	b.ready()
	return b
}

func (b *notebook) ready() api.Volume {
	b.tb.Helper()
	return b.await("notes", "has a copy, and may fail over", func(v api.Volume) bool {
		return v.Newest() != nil && (v.Failover == nil || v.Failover.NotReady == "")
	})
}

func (b *notebook) container(n *nodetest.Node) string {
	id, _ := n.CLI(b.tb, b.Docker).Try("ps", "-q", "-f", "name=notes")
	return strings.TrimSpace(id)
}

// write adds a note once the task runs, and fails unless all earlier ones are there.
func (b *notebook) write(note string) {
	b.tb.Helper()
	home, id := b.home("notes"), ""
	if !nodetest.Eventually(func() bool {
		id = b.container(home)
		return id != ""
	}) {
		b.tb.Fatalf("no task runs on %s:\n%s", home.Name, b.docker().Run("service", "ps", "--no-trunc", "notes"))
	}
	b.notes += note + "\n"
	if got := home.CLI(b.tb, b.Docker).Run("exec", id, "sh", "-c", "echo "+note+" >>/d/notes; sync /d/notes; cat /d/notes"); got != b.notes {
		b.tb.Fatalf("%s has %q, want %q", home.Name, got, b.notes)
	}
}

func (b *notebook) awaitOtherHome() api.Volume {
	b.tb.Helper()
	v := b.await("notes", "has another home", func(v api.Volume) bool { return v.Home != b.first.Name })
	b.write("elsewhere")
	return v
}

// runsOnFirst reports whether the second process of the task is on the first home.
func (b *notebook) runsOnFirst() bool {
	return strings.Contains(b.first.Shell(b.tb, "cat /proc/[0-9]*/cmdline || true"), "sleep\x002d\x00")
}

// hang makes every write to the first home's disk wait until the test ends.
func (b *notebook) hang() {
	b.tb.Helper()
	disk := b.first.Path("data")
	must(b.tb, exec.Command("mountpoint", "-q", disk).Run())
	must(b.tb, exec.Command("fsfreeze", "--freeze", disk).Run())
	b.tb.Cleanup(func() { must(b.tb, exec.Command("fsfreeze", "--unfreeze", disk).Run()) })
}

func TestHandOver_ALeaderThatRebootsMovesItsVolume(t *testing.T) {
	b := newNotebook(t, "mgr1", "-o", "failover=auto")
	b.first.CLI(t, b.Docker).Run("run", "-d", "--init", "-v", "notes:/d:ro", "127.0.0.1:1/notes", "sleep", "1d") // is no obstacle
	b.write("last")
	b.first.ShutDown(t, "reboot")
	if v := b.awaitOtherHome(); v.LastFailover != nil {
		t.Errorf("it has failed over: %+v", v.LastFailover)
	}
	b.manager.AwaitNamed(t, "mgr1")
	b.first.Start(t)
	b.manager.AwaitWell(t)
}

func TestHandOver_AManagerThatIsForcedToLeaveMovesItsVolume(t *testing.T) {
	b := newNotebook(t, "mgr1", "-o", "failover=auto")
	b.write("last")
	b.first.CLI(t, b.Docker).Run("swarm", "leave", "--force")
	if v := b.awaitOtherHome(); v.LastFailover != nil {
		t.Errorf("it has failed over: %+v", v.LastFailover)
	}
}

func TestHandOver_ADrainThatStillCopiesIsNoObstacle(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*testing.T, *nodetest.Node){
		"poweroff":  func(t *testing.T, n *nodetest.Node) { t.Helper(); n.ShutDown(t, "poweroff") },
		"power cut": func(t *testing.T, n *nodetest.Node) { t.Helper(); n.PowerOff(t) },
	} {
		t.Run(name, func(t *testing.T) {
			b := newNotebook(t, "mgr2", "-o", "failover=auto", "-o", "rate=1MB")
			b.first.CLI(t, b.Docker).Run("exec", b.container(b.first), "sh", "-c", "head -c 60000000 /dev/urandom >/d/large")
			b.docker().Run("node", "update", "--availability", "drain", "mgr2")
			if !nodetest.Eventually(func() bool {
				move := b.volumes()["notes"].Move
				return move != nil && move.Done > 0
			}) {
				t.Fatal("the drain copies nothing")
			}
			end(t, b.first)
			b.awaitOtherHome()
		})
	}
}

func TestHandOver_NeedsNoLease(t *testing.T) {
	b := newNotebook(t, "mgr2", "-o", "failover=auto")
	standby := b.ready().Failover.To
	b.docker().Run("node", "update", "--availability", "pause", b.other("mgr", b.first, b.node(standby)).Name)
	b.docker().Run("node", "update", "--availability", "pause", standby)
	b.await("notes", "has no lease", func(v api.Volume) bool { return v.Failover.To == "" })
	b.write("last")

	// The standby takes tasks again only when the home would refuse a new lease.
	var returning sync.WaitGroup
	defer returning.Wait()
	returning.Go(func() {
		nodetest.Eventually(func() bool { return b.container(b.first) == "" })
		if out, err := b.docker().Try("node", "update", "--availability", "active", standby); err != nil {
			t.Error(out, err)
		}
	})
	b.first.ShutDown(t, "poweroff")
	b.awaitOtherHome()
}

func TestHandOver_ADeadDiskFailsOverAlthoughItsMachineIsPoweredOff(t *testing.T) {
	b := newNotebook(t, "wrk1", "-o", "failover=auto", "-o", "failover_after=30s")
	b.first.FailDisk(t)
	b.manager.AwaitNamed(t, "the volume fails over automatically once")
	b.first.ShutDown(t, "poweroff")
	b.awaitOtherHome()
}

func TestHandOver_ALeaderThatDoesNotReturnLosesNothing(t *testing.T) {
	b := newNotebook(t, "mgr1", "-o", "failover=auto", "-o", "failover_after=30s")
	b.write("last")
	stop := b.keepCopyingIn()
	b.first.ShutDown(t, "reboot")
	copied := stop()
	if f := b.awaitOtherHome().LastFailover; f == nil || !f.LostFrom.Equal(f.LostUntil) {
		t.Errorf("the failover is %+v", f)
	}
	home := b.home("notes")
	home.CLI(t, b.Docker).Run(append([]string{"exec", b.container(home), "ls"}, copied...)...)
	b.first.Start(t)
	var all string
	nodetest.Eventually(func() bool {
		all = b.skep().Run("volume", "ls", "--all")
		return strings.Contains(all, "set aside") || slices.ContainsFunc(b.ready().Copies, func(c api.VolumeCopy) bool {
			return c.Node == "mgr1" && !c.Taken.IsZero()
		})
	})
	if strings.Contains(all, "set aside") {
		t.Fatal(all)
	}
	b.first.AwaitWell(t)
	b.manager.AwaitWell(t)
}

// keepCopyingIn repeats docker cp on the first home. stop returns the files that were acknowledged.
func (b *notebook) keepCopyingIn() (stop func() []string) {
	cli := b.first.CLI(b.tb, b.Docker)
	cli.Run("create", "--name", "idle", "-v", "notes:/d", "127.0.0.1:1/notes", "true")
	source, copied := b.tb.TempDir(), []string{"/d/0"}
	cli.Run("cp", source, "idle:/d/0")
	ctx, cancel := context.WithCancel(b.tb.Context())
	var copying sync.WaitGroup
	copying.Go(func() {
		for i := 1; pace.Pause(ctx, time.Second/4) == nil; i++ {
			path := fmt.Sprint("/d/", i)
			if _, err := cli.Try("cp", source, "idle:"+path); err == nil {
				copied = append(copied, path)
			}
		}
	})
	return func() []string {
		cancel()
		copying.Wait()
		return copied
	}
}

// paste types the command in a text that begins with "skep volume" and a verb.
func (b *notebook) paste(text, verb string, more ...string) {
	b.tb.Helper()
	command := regexp.MustCompile("skep volume " + verb + " [^#\n]*").FindString(text)
	if command == "" {
		b.tb.Fatalf("no hint in %q", text)
	}
	b.tb.Log(text, b.skep().Run(append(strings.Fields(command)[1:], more...)...))
}

func TestHandOver_AVolumeWithoutCopiesIsNamedBeforehand(t *testing.T) {
	b := newNotebook(t, "mgr3", "-o", "failover=auto", "-o", "every=10s")
	b.paste(b.docker().Run("service", "update", "-q", "--no-resolve-image", "--mount-add", "src=media,dst=/m,volume-driver=skep,volume-opt=copies=1", "notes"), "update")
	b.first.CLI(t, b.Docker).Run("exec", b.container(b.first), "sh", "-c", "echo picture >/m/1")
	refuse := func() string {
		if out := b.skep().Run("volume", "update", "media", "-o", "copies=1"); !strings.Contains(out, "media --rm copies") {
			t.Errorf("no warning in %q", out)
		}
		return b.manager.AwaitNamed(t, "volume notes cannot fail over: volume media")
	}
	b.paste(refuse(), "update")
	b.await("media", "may fail over", func(v api.Volume) bool { return v.Newest() != nil && v.Failover.NotReady == "" })
	b.manager.AwaitWell(t)

	refuse() // its old copy stays, as after an upgrade
	b.write("after the last copy of the media")
	written := time.Now()
	b.await("notes", "is copied", func(v api.Volume) bool { return v.Newest() != nil && v.Newest().Taken.After(written) })
	b.first.PowerOff(t)
	b.paste(b.manager.AwaitNamed(t, "(?s)volume media.*will not fail over automatically"), "promote", "-y")
	b.awaitOtherHome()
}

func TestHandOver_APromotionAfterAShutdownLosesNothing(t *testing.T) {
	b := newNotebook(t, "wrk1")
	b.write("last")
	b.first.ShutDown(t, "poweroff")
	b.manager.AwaitNamed(t, "wrk1 is down")
	b.skep().Run("volume", "promote", "-y", "notes")
	b.awaitOtherHome()
}

func TestHandOver_ALockedHomeIsWaitedFor(t *testing.T) {
	b := newNotebook(t, "mgr3", "-o", "failover=auto")
	b.docker().Run("swarm", "update", "--autolock")
	b.write("last")
	if !nodetest.Eventually(func() bool { // until it has learnt of the key
		b.first.Stop(t)
		b.first.Launch(t)
		var state string
		return nodetest.Eventually(func() bool {
			state, _ = b.first.CLI(t, b.Docker).Try("info", "--format", "{{.Swarm.LocalNodeState}}")
			return state == "locked\n" || state == "active\n"
		}) && state == "locked\n"
	}) {
		t.Fatal("it does not lock")
	}
	b.first.ShutDown(t, "poweroff")
	b.manager.AwaitNamed(t, "will not fail over automatically: mgr3 was shut down")
}

func TestHandOver_AHomeWithoutSystemdIsWaitedForAfterASignal(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*testing.T, *nodetest.Node){
		"SIGTERM": func(t *testing.T, n *nodetest.Node) { t.Helper(); n.Stop(t) },
		"SIGKILL": func(t *testing.T, n *nodetest.Node) { t.Helper(); n.Kill(t); terminateKeeper(t, n) },
	} {
		t.Run(name, func(t *testing.T) {
			b := newNotebook(t, "mgr3", "-o", "failover=auto")
			b.Systemd = false
			b.first.Stop(t)
			b.first.Start(t)
			b.manager.AwaitWell(t)
			b.ready()
			b.write("last")
			stop(t, b.first)
			b.first.PowerOff(t)
			b.manager.AwaitNamed(t, "will not fail over automatically: mgr3 .* Skep was stopped")
			b.first.Start(t)
			b.write("back")
		})
	}
}

// terminateKeeper sends the last signal of a shutdown to a node's keeper, and waits for its exit.
func terminateKeeper(t *testing.T, n *nodetest.Node) {
	t.Helper()
	isKeeper := func(environ string) bool {
		variables, _ := os.ReadFile(environ) // it is empty once the process has exited
		return strings.Contains(string(variables), "_SKEP_KEEPER="+n.Path("data", "run")+"\x00")
	}
	all, err := filepath.Glob("/proc/[0-9]*/environ")
	i := slices.IndexFunc(all, isKeeper)
	if i < 0 {
		t.Fatal("no keeper runs", err)
	}
	pid, err := strconv.Atoi(filepath.Base(filepath.Dir(all[i])))
	must(t, err)
	must(t, syscall.Kill(pid, syscall.SIGTERM))
	if !nodetest.Eventually(func() bool { return !isKeeper(all[i]) }) {
		t.Fatal("the keeper does not exit")
	}
}

func TestHandOver_TheTaskOutlastsAFlapAndTheRebootOfAllOthers(t *testing.T) {
	b := newNotebook(t, "mgr3", "-o", "failover=auto")
	before := b.container(b.first)
	b.Partition(t, []string{"mgr3"}, []string{"mgr1", "mgr2"})
	b.manager.AwaitNamed(t, "mgr3 is down")
	b.Heal(t)
	b.manager.AwaitWell(t)
	standby := b.node(b.ready().Failover.To)
	third := b.other("mgr", b.first, standby)
	standby.Kill(t) // no leader is left to end the lease
	third.PowerOff(t)
	standby.ShutDown(t, "reboot")
	time.Sleep(lease.Wait) // every promise has to run out
	standby.Start(t)
	third.Start(t)
	b.manager.AwaitWell(t)
	b.ready()
	if after := b.container(b.first); after != before {
		t.Errorf("container %q has become %q", before, after)
	}
}

func TestHandOver_AFailedDiskFailsOverWithinAMinute(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*notebook){
		"dead":      func(b *notebook) { b.first.FailDisk(b.tb) },
		"hung":      (*notebook).hang,
		"read-only": func(b *notebook) { b.first.ProtectVolumes(b.tb, true) },
	} {
		for _, home := range []string{"mgr1", "wrk1"} {
			t.Run(name+"-"+home, func(t *testing.T) {
				b := newNotebook(t, home, "-o", "failover=auto")
				ran := b.runsOnFirst()
				fail(b)
				failed := time.Now()
				b.awaitOtherHome()
				if t.Log(time.Since(failed)); time.Since(failed) > time.Minute {
					t.Error("the next write has taken more than a minute")
				}
				if runs := b.runsOnFirst(); !ran || runs {
					t.Errorf("the old task ran before: %t, and afterwards: %t", ran, runs)
				}
				b.manager.AwaitNamed(t, "has failed over from "+home)
			})
		}
	}
}

func TestHandOver_AHungDiskAllowsAPromotion(t *testing.T) {
	t.Parallel()
	for _, home := range []string{"mgr3", "wrk1"} {
		t.Run(home, func(t *testing.T) {
			b := newNotebook(t, home, "-o", "every=10s")
			b.hang()
			b.manager.AwaitNamed(t, "its disk on "+home+" has failed")
			b.skep().Run("volume", "promote", "-y", "notes")
			b.awaitOtherHome()
		})
	}
}
