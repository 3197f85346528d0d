package nodetest

import (
	"os"
	"testing"

	"github.com/moby/moby/client"
)

// runDockerd keeps the daemon's files in the directory $1 and in the machine's own mounts.
const runDockerd = `
mount -t tmpfs tmpfs /opt
echo '{"deprecated-key-path": "'$1/key.json'"}' >"$1/daemon.json"
PATH=$SKEP_DOCKERD_PATH exec dockerd --config-file "$1/daemon.json" --data-root "$1/docker" -H "$2"`

// StartDockerd runs dockerd instead of the node on a machine of a [Swarm], and makes it a
// swarm of one. make bench unpacks it.
func (n *Node) StartDockerd(tb testing.TB) {
	tb.Helper()
	if n.machine == nil || os.Getenv("SKEP_DOCKERD_PATH") == "" {
		tb.Fatal("dockerd needs a machine of a Swarm, and SKEP_DOCKERD_PATH=$(packaging/scripts/dockerd)")
	}
	n.launch(tb, "/bin/sh", "-ec", runDockerd, "sh", n.Dir, n.Host())
	var err error
	if !Eventually(func() bool {
		_, err = n.Engine(tb).SwarmInit(tb.Context(), client.SwarmInitOptions{ListenAddr: n.Addr.String()})
		return err == nil
	}) {
		tb.Fatalf("dockerd is no swarm: %v", err)
	}
}
