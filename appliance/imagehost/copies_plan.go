package imagehost

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/registry"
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

// need is an image of a service that nodes can fetch.
type need struct {
	revision          *object.Revision
	auth              *registry.AuthConfig
	image, repository string
	held              holding
	// isKept is set if the service does not have the image now, but gets it with the next rollback or with a deploy that
	// is under way. The revision is then made up, and has no version.
	isKept bool
}

// needsOf returns the needs of all services, also of those without tasks. These are the images that no node removes.
func needsOf(s *store.Snapshot, index *Index, planned PlannedSpecs) (all []need) {
	type use struct{ service, image string }
	known, listed := map[string]holding{}, map[use]bool{}
	add := func(n need) {
		if n.revision == nil || n.revision.Spec.ContainerSpec == nil {
			return
		}
		n.image = n.revision.Spec.ContainerSpec.Image
		if listed[use{n.service(), n.image}] {
			return
		}
		listed[use{n.service(), n.image}] = true
		ref, _ := reference.ParseAnyReference(n.image)
		named, isName := ref.(reference.Named)
		if !isName || named.Name() == images.HelloName { // an ID cannot be pulled, and every node can make skep/hello
			return
		}
		if _, ok := known[n.image]; !ok {
			known[n.image] = index.holding(n.image)
		}
		n.repository, n.held = named.Name(), known[n.image]
		// A kept image is copied only between nodes. It may be a misspelt name, and its login may have ended.
		if !n.isKept || len(n.held.nodes) > 0 {
			all = append(all, n)
		}
	}
	ids := map[string]string{} // of services, by name
	for service := range s.Services.All() {
		ids[service.Spec.Name] = service.ID
		add(need{revision: s.Revision(service.ID, service.SpecVersion), auth: service.Auth})
	}
	for _, spec := range neededSpecs(s, planned) {
		if spec != nil {
			add(need{revision: &object.Revision{ServiceID: ids[spec.Name], Service: spec.Annotations, Spec: spec.TaskTemplate}, isKept: true})
		}
	}
	return all
}

func (n need) service() string { return n.revision.Service.Name }

// key changes when a service needs another image, or other nodes.
func (n need) key() string {
	return strings.Join([]string{n.service(), n.revision.Key(), n.image, n.held.pinned}, " ")
}

// String returns the image, and the reason why it is needed.
func (n need) String() string {
	if n.isKept {
		return n.image + " (for a rollback or deploy of service " + n.service() + ")"
	}
	return n.image + " (service " + n.service() + ")"
}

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
		default:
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
	for t := range s.Tasks.By(store.ByService, n.revision.ServiceID) {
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
	for t := range s.Tasks.By(store.ByService, n.revision.ServiceID) {
		if !object.Ended(t.DesiredState) {
			likely[t.NodeID]++
		}
	}
	for v := range s.Volumes.All() {
		for _, user := range usage.Users(v) {
			for _, c := range v.Copies {
				if user.Service.ID == n.revision.ServiceID && c.Standby() {
					likely[c.Node]++
				}
			}
		}
	}
	return likely
}
