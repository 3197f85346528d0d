package endpoints_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/endpoints"
	"skep/appliance/wire"
	"skep/store/object"
)

// edgeWorld has the nodes n1, which meets the constraint of a proxy, and n2.
func edgeWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.put(&object.Cluster{ID: "c", Format: object.CurrentFormat})
	w.put(network("ingress"), edgeNode("n1", "yes"), edgeNode("n2", "no"))
	return w
}

func edgeNode(id, edge string) *object.Node {
	n := node(id, swarm.NodeStateReady)
	n.Spec.Labels, n.Description.Engine.Labels = map[string]string{"edge": edge}, object.WithFormat(nil)
	return n
}

func edgeProxy(enabled bool) *object.Proxy {
	return &object.Proxy{ID: object.ProxyID, Enabled: enabled, Constraints: []string{"node.labels.edge==yes"}}
}

func site(id, host string) (*object.Service, *object.Revision) {
	s, r := service(id), revision(id)
	s.Spec.Labels, r.Routed = map[string]string{"skep.http.host": host, "skep.http.port": "80"}, []uint16{80}
	publish(s)
	return s, r
}

func ordered(host, token string) *object.Certificate {
	return &object.Certificate{ID: "auto/" + host, Chain: []byte("chain"), PrivateKey: []byte("key"), Order: object.ACMEOrder{Token: token}}
}

func TestState_SendsKeysToProxiesAlone(t *testing.T) {
	w := edgeWorld(t)
	s, r := site("s", "a.test")
	w.put(s, r, edgeProxy(true), ordered("a.test", "token"), &object.Address{ID: "192.0.2.50"},
		task("t", "s", "n2", swarm.TaskStateRunning, swarm.TaskStateRunning, "ingress"))
	w.follow()
	const common = "address/192.0.2.50 service/s/relay"
	for f, want := range map[*follower]string{
		newFollower("n1"): "address/192.0.2.50 certificate/auto/a.test certificate/auto/a.test/challenge proxy/proxy service/s service/s/relay",
		newFollower("n2"): common,
	} {
		v := f.hear(t, w.state)
		if got := strings.Join(slices.Sorted(maps.Keys(v.Edge)), " "); got != want {
			t.Errorf("%s: got %s, want %s", f.node, got, want)
		}
		if got := fmt.Sprint(v.Networks["ingress"].Endpoints["t"].Ports); got != "[{tcp 0 80 40}]" {
			t.Errorf("%s: the task has the ports %s", f.node, got)
		}
	}
}

func ipv6Node(id string) *object.Node {
	n := edgeNode(id, "yes")
	n.DataPath = "2001:db8::" + id[1:]
	n.Description.Engine.Labels["skep.ipv6-only"] = "true"
	return n
}

func TestState_RelaysByDefaultOnlyOnNodesWithoutIPv4(t *testing.T) {
	w := edgeWorld(t)
	dualStack, private := ipv6Node("n2"), ipv6Node("n3")
	delete(dualStack.Description.Engine.Labels, "skep.ipv6-only")
	private.DataPath = "10.1.0.3"
	web, webRevision := site("web", "a.test")
	db, dbRevision := site("db", "b.test")
	db.Spec.Labels["skep.ingress.ipv6"] = "false"
	w.put(ipv6Node("n1"), dualStack, private, web, webRevision, db, dbRevision)
	w.follow()
	for node, want := range map[string][]string{"n1": {"web"}, "n2": nil, "n3": nil} {
		var got []string
		for _, f := range newFollower(node).hear(t, w.state).Edge {
			got = append(got, f.Relay.Service)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s relays %v, want %v", node, got, want)
		}
	}
}

func TestState_ClosesARouteWhileItsLoginServiceIsGone(t *testing.T) {
	w, f := edgeWorld(t), newFollower("n1")
	wiki, wikiRevision := site("wiki", "b.test")
	wiki.Spec.Labels["skep.http.forward-auth"] = "https://a.test/oauth2/auth"
	wiki.AuthPaths = map[string]string{"a.test/oauth2/auth": "/oauth2"}
	pages, pagesRevision := site("pages", "a.test")
	w.put(wiki, wikiRevision, pages, pagesRevision, edgeProxy(true))
	asks := func() string {
		w.follow()
		return f.hear(t, w.state).Edge["service/wiki"].Routes.Routes[0].Spec.AuthHost
	}
	if got := asks(); got != "removed.invalid" {
		t.Errorf("without the login service it asks %q", got)
	}
	login, loginRevision := site("login", "a.test")
	login.Spec.Labels["skep.http.path"] = "/oauth2"
	w.put(login, loginRevision)
	if got := asks(); got != "a.test" {
		t.Errorf("with the login service it asks %q", got)
	}
}

// A node that has followed all changes has what a new leader would send it.
func TestState_FollowsTheEdgeAsItWouldBegin(t *testing.T) {
	w, rng := edgeWorld(t), rand.New(rand.NewPCG(26, 1))
	followers := []*follower{newFollower("n1"), newFollower("n2")}
	for step := range 600 {
		id, either := fmt.Sprint(rng.IntN(3)), rng.IntN(2) == 0
		s, r := site(id, fmt.Sprint(step, ".test"))
		changes := [][]object.Object{
			{edgeProxy(either)},
			{edgeNode(followers[rng.IntN(2)].node, map[bool]string{true: "yes"}[either])},
			{s, r},
			{ordered(id, map[bool]string{true: "token"}[either])},
			{&object.Address{ID: "192.0.2.5" + id, Epoch: uint64(step)}},
			{ipv6Node(followers[rng.IntN(2)].node)},
		}[rng.IntN(6)]
		if o := changes[0]; rng.IntN(3) == 0 && o.Kind() != object.KindNode && w.store.Snapshot().Get(o.Kind(), o.Key()) != nil {
			w.remove(o.Kind(), o.Key())
		} else {
			w.put(changes...)
		}
		news, fresh := w.follow(), endpoints.NewState()
		fresh.Follow(w.store.Since(0))
		for _, f := range followers {
			if news.All || news.Nodes[f.node] || f.now == nil {
				f.hear(t, w.state)
			}
			if got, want := f.now.Edge, newFollower(f.node).hear(t, fresh).Edge; len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
				t.Fatalf("step %d, %s: got %v, want %v", step, f.node, got, want)
			}
		}
	}
}

func TestSubscribers_KnowWhichProxiesLackAChallenge(t *testing.T) {
	w := edgeWorld(t)
	w.put(edgeProxy(true), edgeNode("n3", "yes"), edgeNode("n4", "yes"))
	all := endpoints.NewSubscribers()
	all.Follow(w.store.Since(0), time.Now())
	before := w.store.Snapshot().Index
	cursor := all.Join("n1")
	hear := func() []*wire.Networks { return all.Since("n1", cursor) }
	all.NetworksApplied("n1", cursor, hear()[0].Version)
	down := edgeNode("n4", "yes")
	down.Status.State = swarm.NodeStateDown
	w.put(down, ordered("a.test", "token"))
	version := w.store.Snapshot().Index
	all.Follow(w.store.Since(before), time.Now())
	sent := hear()[0].Version
	if got := fmt.Sprint(all.Unconfirmed(version)); got != "[n1 n3]" {
		t.Errorf("before the confirmation: %s", got)
	}
	all.NetworksApplied("n1", cursor, sent)
	if got := fmt.Sprint(all.Unconfirmed(version)); got != "[n3]" {
		t.Errorf("after it: %s", got)
	}
}
