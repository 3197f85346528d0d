package boot

import (
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

func TestAwaitNodeExit_WaitsWhileContainersStop(t *testing.T) {
	const never = 24 * time.Hour
	for name, c := range map[string]struct {
		busy, ends, want time.Duration
		ended            bool
	}{
		"a quick node":                   {ends: 3 * time.Second, want: 3 * time.Second, ended: true},
		"a node that hangs":              {ends: never, want: nodeTimeout},
		"a slow database":                {busy: 2 * time.Minute, ends: 2 * time.Minute, want: 2 * time.Minute, ended: true},
		"a node that hangs after that":   {busy: 2 * time.Minute, ends: never, want: 2*time.Minute + nodeTimeout},
		"a container that cannot be hit": {busy: never, ends: never, want: 15*time.Minute + nodeTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, done := time.Now(), make(chan struct{})
			defer time.AfterFunc(c.ends, func() { close(done) }).Stop()
			ended := awaitNodeExit(done, func() bool { return time.Since(began) < c.busy })
			if took := time.Since(began); ended != c.ended || (took-c.want).Abs() > time.Second {
				t.Errorf("%s: ended: %v after %v; want %v", name, ended, took, c.want)
			}
		})
	}
}

func TestContainersRun_WhereverTheirCgroupsAre(t *testing.T) {
	id := strings.Repeat("0f", 32)
	for cgroup, want := range map[string]bool{"/": false, "/skep-1/keeper": false, "/skep-1/" + id: true, "/own/" + id + "/init": true} {
		proc := fstest.MapFS{"1/cgroup": {Data: []byte("0::/\n")}, "70/cgroup": {Data: []byte("0::" + cgroup + "\n")}}
		if containersRun(proc) != want {
			t.Errorf("%s: want %v", cgroup, want)
		}
	}
}

func TestRunSteps_LeavesAStepThatHangsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, began := &shutdown{journal: &journal{}}, time.Now()
		var reached time.Duration
		m.runSteps(reboot, []shutdownStep{
			{name: "hang", timeout: 10 * time.Minute, run: func() error {
				<-t.Context().Done()
				return nil
			}},
			{name: "go on", timeout: time.Second, run: func() error {
				reached = time.Since(began)
				return nil
			}},
		})
		if reached != 10*time.Minute {
			t.Errorf("the second step began after %v", reached)
		}
		if err := checkAlive(began, m.deadline.get(), false); err != nil {
			t.Errorf("the watchdog cuts a shutdown short: %v", err)
		}
		time.Sleep(time.Minute)
		if checkAlive(began, m.deadline.get(), true) == nil {
			t.Error("the watchdog is fed although the shutdown gets no further")
		}
	})
}

func TestWatchdog_DoesNotLockASilentManager(t *testing.T) {
	answered := time.Now().Add(-2 * nodeSilence)
	for _, rebootLocks := range []bool{false, true} {
		if err := checkAlive(answered, time.Time{}, rebootLocks); (err == nil) != rebootLocks {
			t.Errorf("a reboot locks: %t; got %v", rebootLocks, err)
		}
	}
}
