package imagehost_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/stackstate"
	"skep/appliance/imagehost"
	"skep/appliance/wire"
	"skep/exec/imagetag"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

// copying is a leader whose nodes fetch an image in ten seconds.
type copying struct {
	imagehost.Copier
	t     *testing.T
	store *storetest.Local

	mu                     sync.Mutex
	failing                map[string]error // by node
	fetches, running, peak int
}

func pinnedName(n int) string { return "127.0.0.1:1/app@" + id(n).String() }

// withCopier runs a test on the node a, which has the images of some services without tasks. They must not run on x.
func withCopier(t *testing.T, services int, test func(*copying)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &copying{t: t, store: storetest.New(t), failing: map[string]error{}}
		c.Index, c.Fetch, c.Logger = open(), c.fetch, slog.New(slog.DiscardHandler)
		c.Planned = stackstate.NeededSpecs
		c.join("a", nil)
		for n := range services {
			c.Index.Set("a", &wire.ImageInventory{Images: []wire.Image{image(n)}})
			spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: fmt.Sprint("s", n)}}
			spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64)}
			spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: pinnedName(n)}
			spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname!=x"}}
			c.store.Write(t, func(tx *store.Tx) { store.CreateService(tx, spec, nil) })
		}
		go func() { _ = c.Run(t.Context(), c.store) }()
		test(c)
	})
}

func (c *copying) fetch(ctx context.Context, node string, rev *object.Revision) error {
	c.mu.Lock()
	c.fetches++
	c.running++
	c.peak = max(c.peak, c.running)
	c.mu.Unlock()
	select {
	case <-time.After(10 * time.Second):
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running--
	if found, _, ok := c.Index.Lookup(rev.Spec.ContainerSpec.Image); ok && c.failing[node] == nil {
		c.Index.Set(node, &wire.ImageInventory{Images: []wire.Image{found}})
	}
	return c.failing[node]
}

func (c *copying) join(name string, failure error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failing[name] = failure
	n := &object.Node{}
	n.ID, n.Description.Hostname = name, name
	n.Spec.Availability = swarm.NodeAvailabilityActive
	n.Status.State = swarm.NodeStateReady
	c.store.Write(c.t, func(tx *store.Tx) { tx.Create(n) })
}

func (c *copying) change(name string, change func(*object.Node)) {
	n, _ := c.store.Snapshot().Nodes.Get(name)
	n = n.Clone().(*object.Node)
	change(n)
	c.store.Write(c.t, func(tx *store.Tx) { tx.Update(n) })
}

func (c *copying) kill(name string) {
	c.change(name, func(n *object.Node) { n.Status.State = swarm.NodeStateDown })
	c.Index.Set(name, nil)
}

// expect checks the holders of the first image, and a part of the problem, after three minutes.
func (c *copying) expect(holders, problem string) {
	c.t.Helper()
	time.Sleep(3 * time.Minute)
	synctest.Wait()
	nodes, _ := c.Index.HoldersOf(pinnedName(0))
	found := c.Problems()
	if strings.Join(nodes, " ") != holders || (len(found) == 0) != (problem == "") || !strings.Contains(fmt.Sprint(found), problem) {
		c.t.Fatalf("the image is on %v with problems %v, want %s and %q", nodes, found, holders, problem)
	}
}

func TestCopier_RepairsAfterAJoinAPruneADeathAndADrain(t *testing.T) {
	withCopier(t, 1, func(c *copying) {
		c.join("x", nil)
		c.expect("a", "")
		c.join("b", nil)
		c.expect("a b", "")
		c.Index.Set("b", &wire.ImageInventory{Complete: true})
		c.expect("a b", "")
		c.join("c", nil)
		c.expect("a b", "")
		c.kill("a")
		c.expect("b c", "")
		c.join("d", nil)
		c.change("b", func(n *object.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
		c.expect("b c d", "")
	})
}

func TestCopier_ReportsFailuresAndTriesOtherNodes(t *testing.T) {
	withCopier(t, 1, func(c *copying) {
		c.join("strict", errdefs.ErrPermissionDenied)
		c.expect("a", "")
		c.join("full", errdefs.ErrResourceExhausted)
		c.expect("a", "full cannot fetch the image: resource exhausted] on full: skep system df")
		if c.fetches > 7 {
			c.t.Errorf("%d attempts", c.fetches)
		}
		c.join("b", nil)
		c.expect("a b", "")
	})
}

func TestCopier_MakesFewCopiesAtATime(t *testing.T) {
	withCopier(t, 10, func(c *copying) {
		c.join("b", nil)
		c.expect("a b", "")
		if c.fetches != 10 || c.peak != 3 {
			c.t.Errorf("%d copies, %d at a time", c.fetches, c.peak)
		}
	})
}

func TestLastCopiesOn_KnowsThoseOfADeadNode(t *testing.T) {
	withCopier(t, 1, func(c *copying) {
		isLast := func(node string, ofRegistry error) bool {
			resolve := func(context.Context, string, *registry.AuthConfig) (imagetag.Resolution, error) {
				return imagetag.Resolution{}, ofRegistry
			}
			return len(c.LastCopiesOn(c.t.Context(), c.store.Snapshot(), node, resolve).Images) > 0
		}
		c.join("x", nil)
		c.expect("a", "")
		c.kill("a")
		c.expect("", "")
		if !isLast("a", errdefs.ErrUnauthenticated) || isLast("a", nil) || isLast("x", errdefs.ErrNotFound) {
			c.t.Error("want a last copy only on a, and only while the registry refuses")
		}
		c.change("a", func(n *object.Node) { n.Status.Message = string(object.NodeNotRestored) })
		if isLast("a", errdefs.ErrNotFound) {
			c.t.Error("a manager from before a restore cannot be removed")
		}
	})
}

// deploy gives the only service another image, which a has.
func (c *copying) deploy(n int) {
	c.Index.Set("a", &wire.ImageInventory{Images: []wire.Image{image(n)}})
	for old := range c.store.Snapshot().Services.All() {
		spec := object.Copy(old).Spec
		spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: pinnedName(n)}
		c.store.Write(c.t, func(tx *store.Tx) { store.UpdateService(tx, old, spec, nil) })
	}
}

// record stores the only service as a release that has succeeded.
func (c *copying) record(number uint64) {
	for s := range c.store.Snapshot().Services.All() {
		r := &object.Release{ID: object.ReleaseID("app", number), Stack: "app", Number: number, Outcome: object.Succeeded}
		r.Steps = []object.ReleaseStep{{Name: s.Spec.Name, Action: object.StepUpdate, Spec: &s.Spec}}
		c.store.Write(c.t, func(tx *store.Tx) { tx.Create(r) })
	}
}

func TestCopier_KeepsTheImageOfTheNextRollback(t *testing.T) {
	withCopier(t, 1, func(c *copying) {
		c.deploy(1)
		c.join("full", errdefs.ErrResourceExhausted)
		c.expect("a", "for a rollback or deploy of service s0")
		if last := c.LastCopiesOn(c.t.Context(), c.store.Snapshot(), "a", nil); len(last.Images) != 2 {
			c.t.Errorf("last copies: %v", last.Images)
		}
		c.join("b", nil)
		c.expect("a b", "")
		c.deploy(2)
		c.join("c", nil)
		c.kill("b")
		c.expect("a", "")
	})
}

func TestCopier_KeepsTheImageOfAStacksLastGoodRelease(t *testing.T) {
	withCopier(t, 1, func(c *copying) {
		cluster := &object.Cluster{Format: object.CurrentFormat}
		cluster.ID = "swarm"
		c.store.Write(c.t, func(tx *store.Tx) { tx.Create(cluster) })
		c.record(1)
		c.deploy(1)
		c.deploy(2)
		c.record(2)
		c.join("b", nil)
		c.expect("a b", "")
	})
}

func TestCopier_AsksNoRegistryForTheImageOfARollback(t *testing.T) {
	withCopier(t, 1, func(c *copying) {
		c.deploy(1)
		c.Index.Set("a", has(image(1)))
		c.join("b", nil)
		c.expect("", "")
		if c.fetches != 1 {
			c.t.Errorf("%d fetches, want only that of the present image", c.fetches)
		}
	})
}
