package release

import (
	"context"
	"crypto/sha256"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/labelspec"
	"skep/store/object"
)

// State is a snapshot of one stack: its services and tasks, and the nodes of the swarm. A release is planned from a
// State, and its progress is judged by later ones.
type State struct {
	// Services refer to networks by name instead of ID: see [NameNetworks].
	Services []swarm.Service
	Tasks    []Task
	Nodes    []swarm.Node
	// Unfilled has the names of the new volumes whose initial files a client has not finished copying.
	Unfilled map[string]bool
	// Variables are those that the stack was last deployed with, or nil.
	Variables *object.StackVariables
	// History has the stack's releases, the oldest first.
	History []*object.Release
	// Updates has the update defaults that earlier deploys chose for each service ([object.Decisions.Updates]).
	Updates map[string]object.UpdateDefaults
	// Mounts says what earlier deploys turned each mount into ([object.Decisions.Mounts]).
	Mounts []object.MountDecision
	// Rotated has the IDs of the secret versions that the services got from "secret update".
	Rotated map[string]bool
	// Writers has the names of the services that write to a volume or a directory, and DataStores those among them that
	// are data stores, and that the last release updates. Only the leader fills them in. For a watch, it adds the data
	// stores of other stacks that this one can reach.
	Writers, DataStores []string
}

// Task is a task of one of the services.
type Task struct {
	api.Task
	// UpToDate is set if the task runs the present spec of its service.
	UpToDate bool
	// PreDeploy is set if it runs the service's pre-deploy command.
	PreDeploy bool
	// Serving and Served say which ports and routes the task serves, as observed by its node. Docker's API shows
	// neither.
	Serving object.Serving
	Served  object.Served
	// RunningSince is when it began to count as running, or zero.
	RunningSince time.Time
}

// Look reads the current state of a stack.
type Look func(context.Context) (State, error)

// Service returns the service of a name, or nil.
func (s State) Service(name string) *swarm.Service {
	if i := slices.IndexFunc(s.Services, func(o swarm.Service) bool { return o.Spec.Name == name }); i >= 0 {
		return &s.Services[i]
	}
	return nil
}

// tasksOf returns the tasks of a service, the newest first.
func (s State) tasksOf(service *swarm.Service) (tasks []Task) {
	for _, t := range s.Tasks {
		if t.ServiceID == service.ID {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, func(a, b Task) int { return b.CreatedAt.Compare(a.CreatedAt) })
	return tasks
}

// newestTaskVersion returns the value of [object.Release.Since] for a release that begins now.
func (s State) newestTaskVersion() (version uint64) {
	for _, t := range s.Tasks {
		version = max(version, t.Version.Index)
	}
	return version
}

// upTo returns the history that ends with r, which may be nil.
func (s State) upTo(r *object.Release) []*object.Release {
	if r == nil {
		return nil
	}
	earlier := slices.DeleteFunc(slices.Clone(s.History), func(other *object.Release) bool { return other.Number >= r.Number })
	return append(earlier, r)
}

// specIn returns the spec that a release has for a service, or nil. r may be nil.
func specIn(r *object.Release, service string) *swarm.ServiceSpec {
	if step := r.Step(service); step != nil {
		return step.Spec
	}
	return nil
}

// normalized returns a copy of a spec in the form in which specs are compared: with all defaults filled in, and without
// the counter of forced updates, which no Compose file has.
func normalized(spec swarm.ServiceSpec) swarm.ServiceSpec {
	spec = object.WithDefaults(spec)
	spec.TaskTemplate.ForceUpdate = 0
	if c := spec.TaskTemplate.ContainerSpec; c != nil && c.Isolation == "" {
		c.Isolation = "default"
	}
	return spec
}

// comparedForm is [normalized], but adds no grace period. A task without one gets time to save, which it does not get
// with the ten seconds that the API shows as the default.
func comparedForm(spec swarm.ServiceSpec) swarm.ServiceSpec {
	full := normalized(spec)
	if c := spec.TaskTemplate.ContainerSpec; c != nil && c.StopGracePeriod == nil {
		full.TaskTemplate.ContainerSpec.StopGracePeriod = nil
	}
	return full
}

// Differences returns what an update from one spec to another changes.
func Differences(from, to swarm.ServiceSpec) []api.StackChange {
	from, to = comparedForm(from), comparedForm(to)
	// Clients list the platforms of one image in different ways.
	if imageOf(&from) == imageOf(&to) {
		to.TaskTemplate.Placement.Platforms = from.TaskTemplate.Placement.Platforms
	}
	if reflect.DeepEqual(from, to) { // the usual case, in which a runner need not list every field at every poll
		return nil
	}
	return api.DiffSpecs(from, to)
}

// sameSpec reports whether two specs are equal, apart from the label that Skep sets if it could not look an image up.
func sameSpec(a, b swarm.ServiceSpec) bool {
	if reflect.DeepEqual(&a, &b) { // a runner compares all specs before each request, and Differences copies them
		return true
	}
	return !slices.ContainsFunc(Differences(a, b), func(c api.StackChange) bool { return c.Field != "Labels."+labelspec.UnconfirmedImage })
}

// digest returns a short text that differs for specs that differ.
func digest(spec swarm.ServiceSpec) string {
	return fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%q", api.DiffSpecs(nil, normalized(spec)))))
}

func imageOf(spec *swarm.ServiceSpec) string { return object.ImageOf(&spec.TaskTemplate) }

func isScheduled(spec *swarm.ServiceSpec) bool { return spec.Labels[labelspec.Cron] != "" }

func updateState(s *swarm.Service) swarm.UpdateState {
	if s.UpdateStatus == nil {
		return ""
	}
	return s.UpdateStatus.State
}
