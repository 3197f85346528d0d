package volumetest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
)

// Regular syncs are five minutes apart, so every later sync in this test is a quick one.
func TestQuickSyncs_FollowTheWritesOfATaskWithTwoVolumes(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.Hardware = func(string) nodetest.Hardware { return nodetest.Hardware{FileSystem: "ext4", DiskBytes: 2 << 30} }
	r.form("mgr1", "mgr2", "mgr3")
	for _, name := range []string{"mgr1", "mgr2", "mgr3"} {
		r.node(name).CLI(t, r.Docker).LoadBusybox()
		r.node(name).CLI(t, r.Docker).Run("tag", "busybox", "127.0.0.1:1/app")
	}
	r.skep().Run("volume", "defaults", "-o", "failover=auto")
	r.docker().Run("service", "create", "-q", "--no-resolve-image", "--name", "app", "--init",
		"--mount", "src=data,dst=/data,volume-driver=skep", "--mount", "src=log,dst=/log,volume-driver=skep", "127.0.0.1:1/app", "sleep", "1d")
	v := r.await("data", "is ready to fail over", func(v api.Volume) bool { return v.State == "ready to fail over" })
	home, standby := r.node(v.Home), r.node(v.Failover.To)
	r.manager = standby
	inTask := func(n *nodetest.Node, script string, flags ...string) string {
		return n.CLI(t, r.Docker).Run(append(append([]string{"exec"}, flags...), r.task(n, "app"), "sh", "-ec", script)...)
	}
	awaitSync := func() time.Time {
		t.Helper()
		now := time.Now()
		if !nodetest.Eventually(func() bool { return copyTime(t, standby, v.ID).After(now) }) {
			t.Fatal("the copy is not synced")
		}
		return now
	}

	// A write to either volume syncs both, and then nothing happens while the leader records that.
	began := time.Now()
	inTask(home, "echo 0 >/data/n; echo 0 >/log/n")
	r.await("data", "has the write", func(v api.Volume) bool { return v.Newest() != nil && v.Newest().Taken.After(began) })
	began = time.Now()
	inTask(home, "echo 0 >/log/n")
	recorded := r.await("data", "has the write to the log", func(v api.Volume) bool { return v.Newest() != nil && v.Newest().Taken.After(began) })
	if onDisk := copyTime(t, standby, v.ID); !onDisk.Equal(recorded.Newest().Taken) {
		t.Errorf("the idle volume was synced at %v, after %v", onDisk, recorded.Newest().Taken)
	}

	inTask(home, "n=0; while n=$((n+1)); do echo $n >>/log/n; echo $n >>/data/n; sleep 0.02; done", "-d")
	for range 5 {
		awaitSync()
		if state := r.volumes()["data"].State; state != "ready to fail over" {
			t.Errorf("between syncs the volume is %s", state)
		}
	}
	synced := awaitSync()
	var measured []api.Volume
	if !r.get("/skep/volumes?measure=1", &measured) || measured[0].Name != "data" || measured[0].Newest().Taken.Before(synced) {
		t.Errorf("a sync after %v is not listed: %+v", synced, measured)
	}

	written := strings.TrimSpace(inTask(home, "tail -n 1 /data/n"))
	awaitSync()
	awaitSync() // the sync before it has reached both volumes
	// The worst moment for a crash is between the syncs of the two.
	logID := r.volumes()["log"].ID
	for tries := 0; tries < 10_000 && copyTime(t, standby, v.ID).Equal(copyTime(t, standby, logID)); tries++ {
		time.Sleep(time.Millisecond)
	}
	home.FailDisk(t)
	home.PowerOff(t)
	t.Logf("the copies are from %v and %v", copyTime(t, standby, v.ID), copyTime(t, standby, logID))
	r.await("data", "has failed over", func(v api.Volume) bool { return v.Home == standby.Name })
	if !nodetest.Eventually(func() bool { return standby.CLI(t, r.Docker).Run("ps", "-q", "-f", "name=app") != "" }) {
		t.Fatal("the task does not start on the standby")
	}
	var data, log int
	_, err := fmt.Sscan(inTask(standby, "grep -qx "+written+" /data/n; tail -qn 1 /data/n /log/n"), &data, &log)
	if isOneInstant := log == data || log == data+1; err != nil || !isOneInstant {
		t.Errorf("the data ends with %d, and the log with %d: %v", data, log, err)
	}
}
