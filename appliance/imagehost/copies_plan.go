package imagehost

import (
	"cmp"
	"slices"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/swarm"
	"github.com/opencontainers/go-digest"

	"skep/appliance/manager/scheduler"
	"skep/exec/images"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

const (
	// wantedCopies is how many of the nodes that could run a service have its image.
	wantedCopies = 2
	// answerLasts is how long a node is believed that it has an image, or that its trust policy refuses it.
	answerLasts = 5 * time.Minute
)

// need is a service with an image that nodes can fetch.
type need struct {
	service           *object.Service
	revision          *object.Revision
	image, repository string
	held              holding
}

// needsOf returns the needs of all services, also of those without tasks.
func needsOf(s *store.Snapshot, index *Index) (all []need) {
	known := map[string]holding{}
	for service := range s.Services.All() {
		rev := s.Revision(service.ID, service.SpecVersion)
		if rev == nil || rev.Spec.ContainerSpec == nil {
			continue
		}
		image := rev.Spec.ContainerSpec.Image
		ref, _ := reference.ParseAnyReference(image)
		named, isName := ref.(reference.Named)
		if !isName || named.Name() == images.HelloName { // an ID cannot be pulled, and every node can make skep/hello
			continue
		}
		if _, ok := known[image]; !ok {
			known[image] = index.holding(image)
		}
		all = append(all, need{service: service, revision: rev, image: image, repository: named.Name(), held: known[image]})
	}
	return all
}

// key changes when a service needs another image, or other nodes.
func (n need) key() string { return n.revision.Key() + n.held.pinned }

// attempt is how the last request to a node to fetch an image has ended.
type attempt struct {
	at  time.Time
	err error
	// refused is set if err comes from the node's trust policy, so that it could not run the service.
	refused bool
}

// nextHolder returns the node that should fetch the image next, or "" if none should. attempts are by node.
func (n need) nextHolder(s *store.Snapshot, attempts map[string]attempt, now time.Time) string {
	suits, copies := scheduler.Suits(n.revision), 0
	var lacking []string
	for node := range s.Nodes.All() {
		last := attempts[node.ID]
		recent := now.Sub(last.at) < answerLasts
		_, listed := slices.BinarySearch(n.held.nodes, node.ID)
		switch {
		case !suits(node), recent && last.refused:
		case listed && !last.refused, recent && last.err == nil: // an inventory has only images that the node can pass on
			copies++
		case object.FormatOf(&node.Description) >= volumes.FailoverFormat: // older nodes fetch only for a task
			lacking = append(lacking, node.ID)
		}
		if copies == wantedCopies {
			return ""
		}
	}
	if len(lacking) == 0 || len(n.held.nodes) == 0 && n.awaitsFirstTask(s) {
		return ""
	}
	likely := n.likelyNodes(s)
	return slices.MinFunc(lacking, func(a, b string) int {
		return cmp.Or(
			attempts[a].at.Compare(attempts[b].at), // after a failure, all others have their turn
			likely[b]-likely[a],
			// The hash spreads the copies. The versions of one repository share layers, and get the same node.
			cmp.Compare(digest.FromString(n.repository+a), digest.FromString(n.repository+b)))
	})
}

// awaitsFirstTask reports whether the revision has tasks, none of which has run. They pull the image themselves, and
// their failure is already a problem.
func (n need) awaitsFirstTask(s *store.Snapshot) (awaits bool) {
	for t := range s.Tasks.By(store.ByService, n.service.ID) {
		if t.SpecVersion != n.revision.SpecVersion {
			continue
		}
		if hasRun(t) {
			return false
		}
		awaits = true
	}
	return awaits
}

func hasRun(t *object.Task) bool {
	return t.RunningSince != 0 || t.Status.State == swarm.TaskStateComplete
}

// likelyNodes counts for each node the service's tasks and the standby copies of its volumes. Such a node gets the image
// anyway, so a copy there takes no further space.
func (n need) likelyNodes(s *store.Snapshot) map[string]int {
	likely, usage := map[string]int{}, volumes.NewUsage(s)
	for t := range s.Tasks.By(store.ByService, n.service.ID) {
		if !object.Ended(t.DesiredState) {
			likely[t.NodeID]++
		}
	}
	for v := range s.Volumes.All() {
		for _, user := range usage.Users(v) {
			for _, c := range v.Copies {
				if user.Service.ID == n.service.ID && c.Standby() {
					likely[c.Node]++
				}
			}
		}
	}
	return likely
}
