package release

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

// Between deploys, users scale services, turn maintenance pages on and off, and run "secret update". All of these
// change a service's spec, but none is a deploy, and a rollback must not undo them.
//
// This file therefore splits a spec in two. Its "operations" are the fields that those three actions change. Everything
// else is its "code". A forced restart changes neither: see [normalized].

// operations are the fields of a spec that users change between releases.
type operations struct {
	// mode has the number of replicas.
	mode swarm.ServiceMode
	// maintenance has the labels of the maintenance pages.
	maintenance map[string]string
	// secrets has the ID of each secret's version, by its name.
	secrets map[string]string
}

func operationsOf(spec *swarm.ServiceSpec) operations {
	o := operations{mode: object.Copy(spec.Mode), maintenance: map[string]string{}, secrets: map[string]string{}}
	object.FillMode(&o.mode)
	for label, value := range spec.Labels {
		if isMaintenance(spec, label) {
			o.maintenance[label] = value
		}
	}
	for _, ref := range secretsOf(spec) {
		o.secrets[ref.SecretName] = ref.SecretID
	}
	return o
}

func secretsOf(spec *swarm.ServiceSpec) []*swarm.SecretReference {
	return cmp.Or(spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{}).Secrets
}

// isMaintenance reports whether a label sets up the maintenance page of a route that spec has.
func isMaintenance(spec *swarm.ServiceSpec, label string) bool {
	route, found := strings.CutSuffix(strings.TrimSuffix(label, "-allow"), "maintenance")
	return found && strings.HasPrefix(route, labelspec.HTTPPrefix) && spec.Labels[route+"host"] != ""
}

// merge returns o with the differences between from and to applied to it, like a three-way merge.
func (o operations) merge(from, to operations) operations {
	if !reflect.DeepEqual(from.mode, to.mode) {
		o.mode = to.mode
	}
	o.maintenance = applyChanges(o.maintenance, from.maintenance, to.maintenance)
	o.secrets = applyChanges(o.secrets, from.secrets, to.secrets)
	return o
}

// applyChanges returns a copy of values in which each key that differs between from and to is set or deleted as in to.
func applyChanges(values, from, to map[string]string) map[string]string {
	changed := map[string]string{}
	for key, value := range values {
		if from[key] == to[key] {
			changed[key] = value
		}
	}
	for key, value := range to {
		if from[key] != value {
			changed[key] = value
		}
	}
	return changed
}

// appliedTo returns a copy of spec with these operations. Those for a route, a secret or a mode that spec does not have
// are skipped.
func (o operations) appliedTo(spec swarm.ServiceSpec) swarm.ServiceSpec {
	spec = object.Copy(spec)
	own := operationsOf(&spec)
	bothReplicated := own.mode.Replicated != nil && o.mode.Replicated != nil
	bothJobs := own.mode.ReplicatedJob != nil && o.mode.ReplicatedJob != nil
	if bothReplicated || bothJobs {
		spec.Mode = object.Copy(o.mode)
	}
	for label := range own.maintenance {
		delete(spec.Labels, label)
	}
	for label, value := range o.maintenance {
		if isMaintenance(&spec, label) {
			spec.Labels[label] = value
		}
	}
	for _, ref := range secretsOf(&spec) {
		ref.SecretID = cmp.Or(o.secrets[ref.SecretName], ref.SecretID)
	}
	return spec
}

// sameCode reports whether two specs differ at most in their operations.
func sameCode(a, b swarm.ServiceSpec) bool { return sameSpec(a, operationsOf(&a).appliedTo(b)) }

// deployedIn returns the operations that a service of release r was deployed with. The specs of a rollback, or of a
// release from [AsFound], also include what users had changed by then, so for those the answer comes from an earlier
// deploy. If that deploy has expired, ok is false and the result is taken from r itself.
func (s State) deployedIn(r *object.Release, service string) (_ operations, ok bool) {
	source := s.deployOf(r, service)
	return operationsOf(specIn(cmp.Or(source, r), service)), source != nil
}

// deployOf returns the deploy from which release r has its spec of a service, or nil. That may be r itself.
func (s State) deployOf(r *object.Release, service string) *object.Release {
	for _, earlier := range slices.Backward(s.upTo(r)) {
		isDeploy := !earlier.IsRollback() && earlier.By != ""
		isSource := isDeploy && earlier.Number <= cmp.Or(r.Origin, r.Number)
		if isSource && specIn(earlier, service) != nil {
			return earlier
		}
	}
	return nil
}

// deployed returns the operations that a service was given when its current code was deployed, in last or an earlier
// release. Any difference between them and the live spec was made by a user. If that deploy is unknown, the result is
// the zero value, so that all live operations count as a user's changes.
func (s State) deployed(last *object.Release, live *swarm.Service) (_ operations, ok bool) {
	if source := s.sourceOf(last, live); source != nil {
		if o, isKept := s.deployedIn(source, live.Spec.Name); isKept {
			return o, true
		}
	}
	return operations{}, false
}

// restored returns the spec of a service as it ran in release r, but without the scaling and the maintenance pages of
// that time.
func (s State) restored(r *object.Release, service string) swarm.ServiceSpec {
	deployed, _ := s.deployedIn(r, service)
	deployed.secrets = nil // keep the secret versions of r, which are newer
	return s.withAppliedVersions(r, deployed.appliedTo(*specIn(r, service)))
}

// withOperations is [State.withUserChanges], with a note if the service keeps another number of replicas than the
// release had.
func (p *planner) withOperations(earlier swarm.ServiceSpec) swarm.ServiceSpec {
	spec := p.now.withUserChanges(p.last, earlier)
	before, after := operationsOf(&earlier).mode.Replicated, operationsOf(&spec).mode.Replicated
	if before != nil && after != nil && *before.Replicas != *after.Replicas {
		p.Notes = append(p.Notes, fmt.Sprintf("%s stays scaled to %d. To undo that too, run 'skep service scale %[1]s=%[3]d'", spec.Name, *after.Replicas, *before.Replicas))
	}
	return spec
}

// withUserChanges returns the spec of an earlier release, with the changes that users have made to the service's
// operations since its last deploy.
func (s State) withUserChanges(last *object.Release, spec swarm.ServiceSpec) swarm.ServiceSpec {
	live := s.Service(spec.Name)
	if live == nil {
		return withoutOldPages(spec, nil)
	}
	deployed, _ := s.deployed(last, live)
	operated := operationsOf(&spec).merge(deployed, operationsOf(&live.Spec))
	return s.withPresentNode(withoutOldPages(operated.appliedTo(spec), live.Spec.Labels), &live.Spec)
}

// withPresentNode moves a spec from a node that has been drained or removed to the one that its service is pinned to
// now. A deploy pins a project that reads Docker's socket in that way. It changes spec's constraints in place.
func (s State) withPresentNode(spec swarm.ServiceSpec, present *swarm.ServiceSpec) swarm.ServiceSpec {
	const onNode = "node.id=="
	isPin := func(constraint string) bool { return strings.HasPrefix(constraint, onNode) }
	if spec.TaskTemplate.Placement == nil || present.TaskTemplate.Placement == nil {
		return spec
	}
	was, is := spec.TaskTemplate.Placement.Constraints, present.TaskTemplate.Placement.Constraints
	from, to := slices.IndexFunc(was, isPin), slices.IndexFunc(is, isPin)
	if from < 0 || to < 0 {
		return spec
	}
	isInUse := func(n swarm.Node) bool {
		return onNode+n.ID == was[from] && n.Spec.Availability != swarm.NodeAvailabilityDrain
	}
	if !slices.ContainsFunc(s.Nodes, isInUse) {
		was[from] = is[to]
	}
	return spec
}

// withoutOldPages returns a copy of spec that turns on no maintenance page unless the present labels do. A rollback
// must not bring back a maintenance page that has been turned off, even if the earlier Compose file had turned it on.
func withoutOldPages(spec swarm.ServiceSpec, present map[string]string) swarm.ServiceSpec {
	o := operationsOf(&spec)
	for label, value := range o.maintenance {
		isOn, err := strconv.ParseBool(value)
		showsPage := !strings.HasSuffix(label, "-allow") && (isOn || err != nil) // any other text is that of the page
		if showsPage {
			o.maintenance[label] = present[label]
		}
	}
	maps.DeleteFunc(o.maintenance, func(_, value string) bool { return value == "" })
	return o.appliedTo(spec)
}

// undoneBy describes the changes that users have made to a service since its last deploy, and that a deploy of spec
// would undo.
func (s State) undoneBy(last *object.Release, live *swarm.Service, spec *swarm.ServiceSpec) (undone []string) {
	deployed, ok := s.deployed(last, live)
	if !ok {
		return nil
	}
	present, next := operationsOf(&live.Spec), operationsOf(spec)
	if !reflect.DeepEqual(present.mode, deployed.mode) && !reflect.DeepEqual(present.mode, next.mode) {
		undone = append(undone, fmt.Sprintf("the scaling of its replicas to %d", s.wantedTasks(live)))
	}
	if !maps.Equal(present.maintenance, deployed.maintenance) && !maps.Equal(present.maintenance, next.maintenance) {
		undone = append(undone, "the change of its maintenance page")
	}
	for _, name := range slices.Sorted(maps.Keys(present.secrets)) {
		nextID, stays := next.secrets[name]
		getsOtherData := stays && nextID != present.secrets[name]
		// A "secret update" may be missing from a stored history. The release then still has the previous version of
		// the secret.
		isAhead := last.Outcome == object.Succeeded && present.secrets[name] != deployed.secrets[name] && !s.Rotated[deployed.secrets[name]]
		isRotated := s.Rotated[present.secrets[name]] || isAhead
		if getsOtherData && isRotated {
			undone = append(undone, "the update of secret "+name)
		}
	}
	return undone
}

// WithSecret returns a copy of r in which all services use version id of the named secret. It returns nil if that
// changes nothing.
func WithSecret(r *object.Release, name, id string) (changed *object.Release) {
	r = object.Copy(r)
	for _, spec := range r.Specs() {
		for _, ref := range secretsOf(spec) {
			if ref.SecretName == name && ref.SecretID != id {
				ref.SecretID = id
				changed = r
			}
		}
	}
	return changed
}
