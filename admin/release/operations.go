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

// Operating a service is not releasing it, yet both change its spec. This file splits a spec in two. Its operations
// are the fields that scaling, a maintenance page and "secret update" change. All the rest is its code. A restart
// changes neither: see [normal].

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

// with returns o with the changes that lead from one set of operations to another.
func (o operations) with(from, to operations) operations {
	if !reflect.DeepEqual(from.mode, to.mode) {
		o.mode = to.mode
	}
	o.maintenance = withChanges(o.maintenance, from.maintenance, to.maintenance)
	o.secrets = withChanges(o.secrets, from.secrets, to.secrets)
	return o
}

func withChanges(values, from, to map[string]string) map[string]string {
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

// appliedTo returns a copy of spec with these operations, as far as it has their routes and secrets.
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
func sameCode(a, b swarm.ServiceSpec) bool { return same(a, operationsOf(&a).appliedTo(b)) }

// deployedIn returns the operations that a deploy has given a service of release r. A rollback, and a record of the
// stack as it was found, also have what users had changed by then, so for them an earlier release has the answer.
// ok is false if that is no longer kept. The result is then r's own.
func (s State) deployedIn(r *object.Release, service string) (_ operations, ok bool) {
	source := s.deployOf(r, service)
	return operationsOf(specIn(cmp.Or(source, r), service)), source != nil
}

// deployOf returns the deploy from which release r has a service, or nil. That may be r itself.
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

// deployed returns the operations that a service got with its present code, in last or an earlier release. Whatever
// differs from them is a user's doing. The zero value, from which everything differs, stands for an unknown deploy.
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
	deployed.secrets = nil // those of r are newer
	return s.withArrivedFiles(r, deployed.appliedTo(*specIn(r, service)))
}

// withOperations is [State.asOperated], with a note if the service keeps another number of replicas than the release had.
func (p *planner) withOperations(earlier swarm.ServiceSpec) swarm.ServiceSpec {
	spec := p.now.asOperated(p.last, earlier)
	before, after := operationsOf(&earlier).mode.Replicated, operationsOf(&spec).mode.Replicated
	if before != nil && after != nil && *before.Replicas != *after.Replicas {
		p.Notes = append(p.Notes, fmt.Sprintf("%s stays scaled to %d. To undo that too, run 'skep service scale %[1]s=%[3]d'", spec.Name, *after.Replicas, *before.Replicas))
	}
	return spec
}

// asOperated returns the spec of an earlier release with what users have done to its service since the last deploy.
func (s State) asOperated(last *object.Release, spec swarm.ServiceSpec) swarm.ServiceSpec {
	live := s.Service(spec.Name)
	if live == nil {
		return withoutOldPages(spec, nil)
	}
	deployed, _ := s.deployed(last, live)
	operated := operationsOf(&spec).with(deployed, operationsOf(&live.Spec))
	return withoutOldPages(operated.appliedTo(spec), live.Spec.Labels)
}

// withoutOldPages returns a copy of spec whose maintenance pages are as in the present labels. A page that is down
// stays down, even if a file had put it up.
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

// undoneBy names what users have done to a service since its last deploy, and a deploy of spec takes back.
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
		// An older manager updates a secret only in the services, and so the release still has the one before.
		isAhead := last.Outcome == object.Succeeded && present.secrets[name] != deployed.secrets[name] && !s.Rotated[deployed.secrets[name]]
		isRotated := s.Rotated[present.secrets[name]] || isAhead
		if getsOtherData && isRotated {
			undone = append(undone, "the update of secret "+name)
		}
	}
	return undone
}

// WithSecret returns a copy of r whose services have the version id of a secret, or nil if none has another.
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
