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

// StartDockerd runs Docker's own daemon instead of Skep on a machine of a [Swarm], and makes it a swarm of one, for
// tests that compare the two. SKEP_DOCKERD_PATH must name its programs, which make bench unpacks.
func (n *Node) StartDockerd(tb testing.TB) {
	tb.Helper()
	n.launchDockerd(tb, func() error {
		_, err := n.Engine(tb).SwarmInit(tb.Context(), client.SwarmInitOptions{ListenAddr: n.Addr.String()})
		return err
	})
}

// JoinDockerd is [Node.StartDockerd] for a worker of the swarm that manager has started.
func (n *Node) JoinDockerd(tb testing.TB, manager *Node) {
	tb.Helper()
	s, err := manager.Engine(tb).SwarmInspect(tb.Context(), client.SwarmInspectOptions{})
	if err != nil {
		tb.Fatal(err)
	}
	n.launchDockerd(tb, func() error {
		_, err = n.Engine(tb).SwarmJoin(tb.Context(), client.SwarmJoinOptions{
			ListenAddr: n.Addr.String(), RemoteAddrs: []string{manager.Addr.String() + ":2377"}, JoinToken: s.Swarm.JoinTokens.Worker,
		})
		return err
	})
}

// launchDockerd starts the daemon, and calls enterSwarm until that succeeds.
func (n *Node) launchDockerd(tb testing.TB, enterSwarm func() error) {
	tb.Helper()
	if n.machine == nil || os.Getenv("SKEP_DOCKERD_PATH") == "" {
		tb.Fatal("dockerd needs a machine of a Swarm, and SKEP_DOCKERD_PATH=$(packaging/scripts/dockerd)")
	}
	n.launch(tb, "/bin/sh", "-ec", runDockerd, "sh", n.Dir, n.Host())
	var err error
	if !Eventually(func() bool {
		err = enterSwarm()
		return err == nil
	}) {
		tb.Fatalf("dockerd is in no swarm: %v", err)
	}
}
