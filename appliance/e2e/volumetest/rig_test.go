// Package volumetest tests and measures the swarm's volumes on real nodes. Its tests take minutes,
// so they run only with the flag -volumes, which make test-volumes sets.
package volumetest

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

var enabled = flag.Bool("volumes", false, "run the tests of volumes on real nodes")

// rig is a swarm, and a machine beside it for its clients.
type rig struct {
	*nodetest.Swarm
	tb      testing.TB
	binary  string
	outside *nodetest.Node
	// manager is the node that gets the commands.
	manager *nodetest.Node
}

func newRig(tb testing.TB) *rig {
	tb.Helper()
	if _, test := tb.(*testing.T); test && !*enabled {
		needs.Extra(tb, "needs -volumes: run make test-volumes")
	}
	needs.Root(tb)
	docker, err := exec.Command("../../../packaging/scripts/docker-cli").Output()
	must(tb, err)
	r := &rig{tb: tb, binary: nodetest.Binary(tb)}
	r.Swarm = nodetest.NewSwarm(tb, r.binary, strings.TrimSpace(string(docker)))
	r.outside = r.Add(tb, "outside", "")
	return r
}

func (r *rig) form(names ...string) {
	r.tb.Helper()
	r.Form(r.tb, names...)
	r.manager = r.node(names[0])
}

func (r *rig) node(name string) *nodetest.Node { return r.Node(r.tb, name) }

func (r *rig) docker() *nodetest.CLI { return r.manager.CLI(r.tb, r.Docker) }

func (r *rig) skep() *nodetest.CLI { return r.manager.CLI(r.tb, r.binary) }

// get decodes the manager's answer for a route, and reports whether it has one.
func (r *rig) get(path string, answer any) bool {
	client := r.manager.API()
	defer client.CloseIdleConnections()
	resp, err := client.Get("http://skep" + path)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK && json.NewDecoder(resp.Body).Decode(answer) == nil
}

// volumes returns the swarm's volumes by name, or none if the manager has no answer.
func (r *rig) volumes() map[string]api.Volume {
	var list []api.Volume
	if !r.get("/skep/volumes", &list) {
		return nil
	}
	all := map[string]api.Volume{}
	for _, v := range list {
		all[v.Name] = v
	}
	return all
}

// await returns a volume once it is at rest on a home that is up, and ok accepts it.
func (r *rig) await(name, what string, ok func(api.Volume) bool) (v api.Volume) {
	r.tb.Helper()
	if !nodetest.Eventually(func() bool {
		v = r.volumes()[name]
		return v.HomeUp && v.Move == nil && v.Origin == "" && v.Error == "" && ok(v)
	}) {
		text, _ := json.Marshal(v)
		problems, _ := r.manager.Problems()
		r.tb.Fatalf("not in time: volume %s %s\n%s\n%s", name, what, text, strings.Join(problems, ""))
	}
	return v
}

// home returns the home of a volume once that is at rest.
func (r *rig) home(name string) *nodetest.Node {
	r.tb.Helper()
	return r.node(r.await(name, "is at rest", func(api.Volume) bool { return true }).Home)
}

// dir returns the directory of a volume on its home.
func (r *rig) dir(name string) string {
	r.tb.Helper()
	return r.home(name).Path("data", "volumes", name, "_data")
}

// other returns a running node whose name has a prefix, and which is none of the given ones.
func (r *rig) other(prefix string, not ...*nodetest.Node) *nodetest.Node {
	r.tb.Helper()
	for _, n := range r.Nodes() {
		if n.Running() && strings.HasPrefix(n.Name, prefix) && !slices.Contains(not, n) {
			return n
		}
	}
	r.tb.Fatalf("no other node's name begins with %q", prefix)
	return nil
}

// dial connects from the clients' machine to a port of a node.
func (r *rig) dial(ctx context.Context, n *nodetest.Node, port int) (c net.Conn, err error) {
	err = r.outside.DoInNetwork(func() (err error) {
		c, err = (&net.Dialer{Timeout: 100 * time.Millisecond}).DialContext(ctx, "tcp", fmt.Sprintf("%s:%d", n.Addr, port))
		return err
	})
	return c, err
}

// repeat calls f again and again, with a pause, until stop is called or the test ends.
func repeat(tb testing.TB, pause time.Duration, f func(context.Context)) (stop func()) {
	tb.Helper()
	ctx, cancel := context.WithCancel(tb.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ; ctx.Err() == nil; time.Sleep(pause) {
			f(ctx)
		}
	}()
	stop = func() {
		cancel()
		<-done
	}
	tb.Cleanup(stop)
	return stop
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}
