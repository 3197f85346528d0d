package volumes

import (
	"cmp"
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire/volumerpc"
	"skep/store/labelspec"
	"skep/store/object"
)

// forRevision gives the results for images the key of the only service's revision.
func forRevision(r *pass, results map[bgKey]bgResult) map[bgKey]bgResult {
	keyed := map[bgKey]bgResult{}
	for key, res := range results {
		if key.purpose == fetchImage {
			key.subject = r.revisions(r.drafts)[0].Key()
		}
		keyed[key] = res
	}
	return keyed
}

func withConfig(spec *swarm.ServiceSpec) {
	c := spec.TaskTemplate.ContainerSpec
	c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeBind, Source: "/srv/{{.Service.Name}}.conf", Target: "/conf", ReadOnly: true})
}

// answers returns the results of nodes that are "fit", or have "no path", "a directory" or "no image".
func answers(nodes map[string]string) map[bgKey]bgResult {
	all := map[bgKey]bgResult{}
	kinds := map[string]volumerpc.PathKind{"no path": volumerpc.PathMissing, "a directory": volumerpc.PathDirectory}
	for node, answer := range nodes {
		all[bgKey{findPath, node, "/srv/db.conf"}] = bgResult{found: cmp.Or(kinds[answer], volumerpc.PathFile)}
		all[bgKey{fetchImage, node, ""}] = bgResult{err: map[string]string{"no image": "denied"}[answer]}
	}
	return all
}

func TestRule_AStandbyIsANodeWhereTheTaskCanStart(t *testing.T) {
	type nodes = map[string]string
	onB := object.Volume{Options: map[string]string{"copies": "2"}, Copies: copiedTo("b", time.Minute, "")}
	for name, c := range map[string]struct {
		pg      object.Volume
		answers nodes
		want    string
	}{
		"the first has the path":         {object.Volume{Options: onB.Options}, nodes{"b": "no path", "c": "fit"}, "c"},
		"it is replaced for a path":      {onB, nodes{"b": "no path", "c": "fit"}, "b c"},
		"it is replaced for a directory": {onB, nodes{"a": "fit", "b": "a directory", "c": "fit"}, "b c"},
		"it is replaced for an image":    {onB, nodes{"b": "no image", "c": "fit"}, "b c"},
		"not by an unproven node":        {onB, nodes{"b": "no image"}, "b"},
		"nor while a registry is down":   {onB, nodes{"b": "no image", "c": "no image"}, "b"},
		"a copy is better than none":     {object.Volume{Options: onB.Options}, nodes{"b": "no path", "c": "no path"}, "b"},
	} {
		r := twoVolumes{pg: c.pg, spec: withConfig, results: answers(c.answers)}.settle(t)
		if got := strings.Join(standbyNodes([]*object.Volume{r.byID["id"]}), " "); got != c.want {
			t.Errorf("%s: the standbys are %q, want %q", name, got, c.want)
		}
	}

	r := twoVolumes{pg: onB, spec: withConfig, results: answers(nodes{"b": "no image"})}.settle(t)
	if !slices.ContainsFunc(r.failovers.bgRequests(), func(e bgRequest) bool { return e.purpose == fetchImage && e.node == "c" }) {
		t.Error("no other node tries the image")
	}
	r = twoVolumes{nodes: nodes{"a": "drain"}, spec: withConfig, results: answers(nodes{"b": "no path"})}.settle(t)
	if move := r.byID["id"].Move; move == nil || move.To != "c" {
		t.Errorf("a drain moves it by %+v, want to c", move)
	}

	seeded := newLeased()
	seeded.more = service(func(spec *swarm.ServiceSpec) {
		withConfig(spec)
		spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	}, swarm.TaskStateComplete)
	seeded.results = map[bgKey]bgResult{{findPath, "b", "/srv/db.conf"}: {found: volumerpc.PathMissing}}
	if got, want := seeded.outcome(t), "first is held: ready"; got != want {
		t.Errorf("with a service that has completed: got %q, want %q", got, want)
	}
	deployed := newLeased()
	deployed.more = service(nil, swarm.TaskStateRunning)
	if got, want := deployed.outcome(t), "first is held: b is still pulling"; !strings.HasPrefix(got, want) {
		t.Errorf("after a deploy: got %q, want %q", got, want)
	}
	for answer, want := range map[string]string{"fit": "fails over", "no path": "b is not eligible because it does not have /srv/db.conf", "no image": "denied"} {
		l := newLeased()
		l.more = service(withConfig, swarm.TaskStateRunning)
		l.results = answers(nodes{"b": answer})
		l.lose()
		if got := l.outcome(t); !strings.Contains(got, want) {
			t.Errorf("with %s on the standby: got %q, want %q", answer, got, want)
		}
	}
}

// A new leader asks for the images before the nodes have reconnected.
func TestRule_AStandbyThatHasNotReconnectedYetStays(t *testing.T) {
	unconnected := volumerpc.NewClient(func(context.Context, string) (net.Conn, error) { return nil, io.EOF })
	noConnection := unconnected.Fetch(t.Context(), "b", new(object.Revision))
	for name, c := range map[string]struct {
		err             error
		attempts        int
		standbys, lease string
	}{
		"just after an election":        {err: noConnection, attempts: 1, standbys: "b", lease: "first is held"},
		"it stays out of reach":         {err: noConnection, attempts: 10, standbys: "b c", lease: "no connection"},
		"its registry does not respond": {err: errdefs.ErrUnavailable, attempts: 1, standbys: "b c", lease: "cannot get the image"},
	} {
		results := answers(map[string]string{"b": "fit", "c": "fit"})
		key := bgKey{fetchImage, "b", ""}
		for range c.attempts {
			results[key] = results[key].followedBy("", c.err)
		}
		pg := object.Volume{Options: map[string]string{"copies": "2"}, Copies: copiedTo("b", time.Minute, "")}
		r := twoVolumes{pg: pg, spec: withConfig, results: results}.settle(t)
		if got := strings.Join(standbyNodes([]*object.Volume{r.byID["id"]}), " "); got != c.standbys {
			t.Errorf("%s: the standbys are %q, want %q", name, got, c.standbys)
		}
		l := newLeased()
		l.more = service(withConfig, swarm.TaskStateRunning)
		l.results = results
		if got := l.outcome(t); !strings.Contains(got, c.lease) {
			t.Errorf("%s: the lease: got %q, want %q", name, got, c.lease)
		}
	}
}

func TestUpdateLease_ReportsAMountThatRulesAFailoverOutAtOnce(t *testing.T) {
	pg := object.Volume{Options: map[string]string{"copies": "2", "failover": "auto"}}
	for onC, atOnce := range map[string]bool{"no path": true, "fit": false} {
		v := twoVolumes{pg: pg, spec: withConfig, results: answers(map[string]string{"b": "no path", "c": onC})}.settle(t).byID["id"]
		if got := v.NoFailoverSince <= ago(unreadyGrace); got != atOnce {
			t.Errorf("with %s on c, status reports at once: %t", onC, got)
		}
	}
}

func TestSuccessor_SaysThatOnlyADeployAdmitsANodeThatHasGotThePath(t *testing.T) {
	l := newLeased()
	l.v.Copies[0].Until = ago(-time.Hour)
	l.v.Lease = nil
	l.results = answers(map[string]string{"b": "no path", "c": "fit"})
	l.more = service(func(spec *swarm.ServiceSpec) {
		withConfig(spec)
		spec.Labels = map[string]string{"com.docker.stack.namespace": "shop"}
		spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.id!=b", "node.id!=c"}}
	}, swarm.TaskStateRunning)
	if got := l.outcome(t); !strings.Contains(got, "c is not eligible because it did not have") {
		t.Errorf("got %q", got)
	}
}

type pathNodes struct {
	volumerpc.Nodes
	found volumerpc.PathKind
	err   error
}

func (n pathNodes) Stat(context.Context, string, string) (volumerpc.PathKind, error) {
	return n.found, n.err
}

func (pathNodes) Fetch(context.Context, string, *object.Revision) error { return nil }

func TestPrepareNode_AsksForThePathsAgain(t *testing.T) {
	r := twoVolumes{spec: withConfig}.settle(t)
	for name, c := range map[string]struct {
		nodes pathNodes
		fails bool
	}{
		"it has the path":     {},
		"the path is gone":    {nodes: pathNodes{found: volumerpc.PathMissing}, fails: true},
		"it does not respond": {nodes: pathNodes{err: errdefs.ErrUnavailable}, fails: true},
	} {
		if err := prepareNode(t.Context(), c.nodes, r.snap, r.byID["id"], "b"); (err != nil) != c.fails {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestRule_WhatADeployUploadedIsNotDataUntilATaskChangesIt(t *testing.T) {
	for name, c := range map[string]struct {
		carried, uploaded string
		vacant            bool
	}{
		"unchanged":                     {carried: "pg=v1", uploaded: "v1", vacant: true},
		"a task has written":            {carried: "pg=v1"},
		"the release has other files":   {carried: "pg=v2", uploaded: "v1"},
		"the release has no such files": {uploaded: "v1"},
	} {
		carry := func(spec *swarm.ServiceSpec) {
			spec.TaskTemplate.ContainerSpec.Labels = map[string]string{labelspec.Versions: c.carried}
		}
		r := twoVolumes{uploaded: c.uploaded, spec: carry}.settle(t)
		if pg, wal := r.byID["id"].Vacant > 0, r.byID["wal"].Vacant > 0; pg != c.vacant || wal {
			t.Errorf("%s: the folder is vacant: %t, and the other volume: %t", name, pg, wal)
		}
	}
	carry := func(spec *swarm.ServiceSpec) {
		spec.TaskTemplate.ContainerSpec.Labels = map[string]string{labelspec.Versions: "pg=v1"}
	}
	carryInJob := func(spec *swarm.ServiceSpec) {
		carry(spec)
		spec.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
	}
	moved := object.Volume{Copies: []object.VolumeCopy{{Node: "b", Epoch: 2, Taken: ago(time.Hour), Until: ago(-time.Hour)}}}
	for name, c := range map[string]struct {
		twoVolumes
		vacant bool
	}{
		"a drain has left a copy":  {twoVolumes{pg: moved, uploaded: "v1", spec: carry}, true},
		"an entrypoint runs chown": {twoVolumes{uploaded: "v1", reowned: true, spec: carry}, true},
		"a job has run chown":      {twoVolumes{uploaded: "v1", reowned: true, spec: carryInJob}, false},
		"a job has not":            {twoVolumes{uploaded: "v1", spec: carryInJob}, true},
	} {
		if got := c.settle(t).byID["id"].Vacant > 0; got != c.vacant {
			t.Errorf("%s: the folder is vacant: %t", name, got)
		}
	}
	watched := object.Volume{Vacant: ago(time.Minute)}
	if (twoVolumes{pg: watched, wal: watched, nodes: map[string]string{"a": "stopped"}}).settle(t).byID["id"].Vacant > 0 {
		t.Error("it stays vacant while its tasks run without Skep")
	}
	// Nobody has agreed to lose what the task wrote in its last seconds.
	recent := object.Volume{Vacant: ago(time.Hour + time.Minute)}
	withLocalData := func(spec *swarm.ServiceSpec) {
		c := spec.TaskTemplate.ContainerSpec
		c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: "rows", Target: "/rows"})
	}
	if home := (twoVolumes{pg: recent, wal: recent, spec: withLocalData, nodes: map[string]string{"a": "down"}}).settle(t).byID["id"].Home; home != "a" {
		t.Errorf("the task has left its local volume for %s", home)
	}
	r := twoVolumes{pg: recent, wal: recent, nodes: map[string]string{"a": "down"}}.settle(t)
	if j := (&job{snap: r.snap, v: r.byID["id"], step: step{ref: volumerpc.Ref{Epoch: 2}}}); j.v.Home != "b" || j.replacedByUser() {
		t.Errorf("the home is %s, and the old files count as replaced by a user: %t", j.v.Home, j.replacedByUser())
	}
}

func TestLeftBehind_AdvisesToForceOnlyAMove(t *testing.T) {
	withLocal := func(spec *swarm.ServiceSpec) {
		c := spec.TaskTemplate.ContainerSpec
		c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: "uploads", Target: "/uploads"})
	}
	r := twoVolumes{pg: object.Volume{Options: map[string]string{"copies": "2", "failover": "auto"}}, spec: withLocal}.settle(t)
	group := []*object.Volume{r.byID["id"]}
	if why := r.failovers.localDataLeftBehind(group); !strings.HasSuffix(why, "keep that data in a swarm volume, too") {
		t.Errorf("of a failover: %q", why)
	}
	if _, why := r.failovers.nextHome(group); !strings.HasSuffix(why, "too, or use 'skep volume move --force'") {
		t.Errorf("of a move: %q", why)
	}
}
