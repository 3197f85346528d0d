package boottest_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestImage_ObeysItsOperator goes through the commands that end in another start: an
// update that the machine fetches and the way back (not with -short), a restart, a reset, and the end.
func TestImage_ObeysItsOperator(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	disk := testDisk(t, "-cloud")
	o := newOperator(t, api)
	o.lines += tool(t, o.dir, o.binary, "os", "key", "key")
	o.writeNodeFile(disk + "@@1M")
	web := httptest.NewServer(http.FileServer(http.Dir(o.dir)))
	defer web.Close()

	tool(t, "", "qemu-img", "resize", "-q", "-f", "raw", disk, "1G")
	m := start(
		t, dir, "operated", "-m", roomy, "-drive", "if=none,id=d,format=raw,file="+disk, "-device", "virtio-blk-pci,drive=d",
		"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376,%s", api, forward(web)),
		"-device", "virtio-net-pci,netdev=u,romfile=",
	)
	node := m.until(".", o.skep("node", "ls", "-q"))
	keepsAll := o.makeEveryKind(m)
	starts := 1
	if !testing.Short() {
		m.once("Restarting with next", o.skep("os", "update", "--detach", "http://10.0.2.100/"+filepath.Base(o.nextUpdate())))
		m.until("B +next +runs\nA +test +is kept", o.skep("os", "status"))
		keepsAll(m, "an update")
		m.once("Restarting with slot A test", o.skep("os", "rollback"))
		m.until("A +test +runs\n", o.skep("os", "status"))
		starts += 2
	}
	m.until("(?s)MARK.* api", o.skep("os", "logs", "kernel"))
	m.once("", o.skep("os", "reboot"))
	m.starts(starts + 1)
	if again := m.until(".", o.skep("node", "ls", "-q")); again != node {
		t.Errorf("the node is %s after a restart; it was %s", again, node)
	}
	keepsAll(m, "a restart")
	m.until("(?s)became the leader.*became the leader", o.skep("os", "logs"))
	m.once("", o.skep("os", "reset", "--force"))
	m.starts(starts + 2)
	if again := m.until(".", o.skep("node", "ls", "-q")); again == node {
		t.Error("the node is the same after a reset")
	}
	m.once("", o.skep("os", "poweroff"))
	m.awaitEnd()
}

// roomy is the memory of a machine that runs several containers, in MiB.
const roomy = "768"

// makeEveryKind makes objects of every kind on a machine. What it returns compares them with
// those that the machine has later.
func (o operator) makeEveryKind(m *bootedMachine) (keepsAll func(m *bootedMachine, after string)) {
	o.t.Helper()
	m.until("Ready +Active +Leader", o.skep("node", "ls"))
	m.once("", o.everyKind("make"))
	objects := m.until("", o.everyKind("list"))
	return func(m *bootedMachine, after string) {
		o.t.Helper()
		if diff := cmp.Diff(objects, m.until("", o.everyKind("list"))); diff != "" {
			o.t.Errorf("after %s: -before +after\n%s", after, diff)
		}
	}
}

var nodeStarted = regexp.MustCompile(`MARK \S+ api`)

// starts waits until the machine has started its node n times.
func (m *bootedMachine) starts(n int) {
	m.t.Helper()
	m.until("", func(context.Context) (string, error) {
		if got := m.started(); got < n {
			return "", fmt.Errorf("%d starts", got)
		}
		return "", nil
	})
}

// started returns how often the machine has started its node.
func (m *bootedMachine) started() int {
	log, _ := os.ReadFile(m.log) // QEMU may not have made it yet
	return len(nodeStarted.FindAll(log, -1))
}
