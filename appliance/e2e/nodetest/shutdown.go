package nodetest

import (
	"errors"
	"os"
	"testing"
	"time"
)

// timeoutStop is the unit's TimeoutStopSec.
const timeoutStop = 16 * time.Minute

// systemctl stands in for systemd's. A file in the machine's own /run has the target of a shutdown.
const systemctl = `#!/bin/sh
[ -e /run/target ] || exit 0
case $1 in
list-jobs) echo "1 $(cat /run/target).target start waiting" ;;
is-system-running) echo stopping ;;
esac
`

// unitEnvironment returns the variables by which a node takes itself for a unit of systemd, if the swarm asks for that.
func (n *Node) unitEnvironment(tb testing.TB) []string {
	tb.Helper()
	if n.swarm == nil || !n.swarm.Systemd {
		return nil
	}
	if err := errors.Join(os.MkdirAll(n.Path("systemd"), 0o755), os.WriteFile(n.Path("systemd", "systemctl"), []byte(systemctl), 0o755)); err != nil {
		tb.Fatal(err)
	}
	return []string{"NOTIFY_SOCKET=" + n.Path("notify"), "PATH=" + n.Path("systemd") + ":" + os.Getenv("PATH")}
}

// ShutDown ends the machine in good order, as systemd does with the package's unit, and leaves it off.
// The target is poweroff or reboot. It needs [Swarm.Systemd].
func (n *Node) ShutDown(tb testing.TB, target string) {
	tb.Helper()
	if !n.swarm.Systemd {
		tb.Fatal("only a machine with systemd can be shut down")
	}
	if err := n.Do(func() error { return os.WriteFile("/run/target", []byte(target), 0o644) }); err != nil {
		tb.Fatal(err)
	}
	if n.Running() {
		n.stopWithin(tb, timeoutStop)
	}
	n.launch(tb, n.binary, "reset", "--keep-data", "--config", n.Path("swarm.yaml"))
	select {
	case err := <-n.ended:
		n.cmd = nil
		if err != nil { // systemd goes on, too
			tb.Logf("node %s: stop the containers: %v", n.Name, err)
		}
	case <-time.After(timeoutStop):
		tb.Fatalf("the containers of %s do not stop", n.Name)
	}
	n.PowerOff(tb)
}

// AwaitHalt waits until the systemd of [Node.BootDebian] has finished a shutdown, and leaves the machine off.
func (n *Node) AwaitHalt(tb testing.TB) {
	tb.Helper()
	select {
	case <-n.ended: //nolint:errcheck // its status says only whether it was a reboot
		n.cmd = nil
	case <-time.After(timeoutStop):
		tb.Fatalf("%s does not shut down\n%s", n.Name, n.Log())
	}
	n.PowerOff(tb)
}
