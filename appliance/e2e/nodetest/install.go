package nodetest

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/store/needs"
)

// upgradePackage calls the package's scripts ($1) as dpkg does for an upgrade. Stand-ins for the
// tools of systemd are in $2, and print their calls.
const upgradePackage = `
mkdir -p /run/systemd/system "$2"
ln -sf /bin/true "$2/deb-systemd-helper" # it only enables the unit
for tool in systemctl deb-systemd-invoke; do
	printf '#!/bin/sh\necho %s "$@"\n' $tool >"$2/$tool"
	chmod +x "$2/$tool"
done
PATH=$2:$PATH
sh "$1/preremove" upgrade 2
sh "$1/postremove" upgrade 2
sh "$1/postinstall" configure 1`

// Install upgrades the node to the program under test as the Debian package does. The package's own
// scripts run on the machine. The restart that they ask for is done as the unit describes it: SIGTERM
// to the node alone, and a start that returns when the node has notified that it is ready.
func (n *Node) Install(tb testing.TB) {
	tb.Helper()
	top, err := needs.Top()
	if err != nil {
		tb.Fatal(err)
	}
	scripts := filepath.Join(top, "packaging", "host")
	var out []byte
	err = n.Do(func() (err error) {
		out, err = exec.Command("/bin/sh", "-ec", upgradePackage, "sh", scripts, n.Path("tools")).CombinedOutput()
		return err
	})
	if err != nil || string(out) != "systemctl daemon-reload\ndeb-systemd-invoke restart skep.service\n" {
		tb.Fatalf("the package's scripts do not just restart the node: %v\n%s", err, out)
	}
	n.Stop(tb)
	n.binary = n.swarm.binary
	n.startAsUnit(tb)
}

func (n *Node) startAsUnit(tb testing.TB) {
	tb.Helper()
	path := n.Path("notify")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path})
	if err != nil {
		tb.Fatal(err)
	}
	defer os.Remove(path)
	defer manager.Close()
	n.launch(tb, "/usr/bin/env", "NOTIFY_SOCKET="+path, n.Program(tb), "boot", "--config", n.Path("swarm.yaml"))
	_ = manager.SetReadDeadline(time.Now().Add(ready))
	text := make([]byte, 256)
	if size, err := manager.Read(text); err != nil || !strings.Contains(string(text[:size]), "READY=1") {
		tb.Fatalf("node %s does not notify that it is ready: %v\n%s", n.Name, err, n.Log())
	}
}
