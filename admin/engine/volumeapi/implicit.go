package volumeapi

// A local volume cannot follow its task, and has neither copies nor backups. So whichever client deploys, the new volumes
// of a service with one task become swarm volumes: those that it names, and its anonymous ones. Only records are
// created, and the spec stays as it was sent. Nothing here refuses a change: in doubt a volume stays local, and its
// task then stays with it (package homes).

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/pipeline"
	"skep/admin/engine/remote"
	"skep/store"
	"skep/store/datapath"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// declaredTimeout is how long a change of a service waits for the config of its image.
const declaredTimeout = 10 * time.Second

// ImplicitStep creates the swarm volumes that a service does not ask for by their driver. declared returns the paths
// that an image declares with VOLUME, and may be nil.
func (ed *Editor) ImplicitStep(declared func(context.Context, string, *registry.AuthConfig) ([]string, error)) pipeline.Step {
	return pipeline.Step{
		For: pipeline.Any &^ (pipeline.Probe | pipeline.Plan),
		Prepare: func(ctx context.Context, c *pipeline.Change) func(*store.Tx) {
			if !object.HasOneTask(c.Spec) {
				return nil
			}
			in := implicit{change: c, named: newNamed(c)}
			in.findAnonymous(ctx, declared)
			in.askNodes(ctx, ed)
			return in.write
		},
		Apply: func(_ context.Context, c *pipeline.Change, tx *store.Tx) error {
			for target, v := range volumes.Anonymous(c.State, c.Spec.Name) {
				if !keepsAnonymous(c.Spec, target) {
					tx.Update(withAnonymousLabel(v, ""))
				}
			}
			return nil
		},
	}
}

// implicit is what one change of a service does about the volumes that have no record.
type implicit struct {
	change *pipeline.Change
	// named are the mounts of volumes that the service is about to use for the first time.
	named []mount.Mount
	// anonymous are the paths of such anonymous volumes. returning are those that [labelspec.Anywhere] no longer lists,
	// or whose service is back to one task: they get their volume back if they had one.
	anonymous, returning []string
	// isImageKnown is set if anonymous has all paths that the image of a new service declares.
	isImageKnown bool
	// local has the local volumes of each node that is up. isUnsure is set if one of them did not answer.
	local    map[string]map[string]localVolume
	isUnsure bool
}

// newNamed returns the mounts that ask for no particular kind of volume, and that no task of the service has had yet.
func newNamed(c *pipeline.Change) (list []mount.Mount) {
	if object.ScaledToZero(c.Spec) { // it may be about to get several replicas
		return nil
	}
	for _, m := range object.MountsOf(&c.Spec.TaskTemplate) {
		hasPlainName := m.Type == mount.TypeVolume && volumes.CheckName(m.Source) == nil
		isSame := func(o mount.Mount) bool { return o.Source == m.Source }
		wasUsed := c.Old != nil && !object.ScaledToZero(&c.Old.Spec) && slices.ContainsFunc(object.MountsOf(&c.Old.Spec.TaskTemplate), isSame)
		isNew := hasPlainName && !wasUsed && volumes.Named(c.State, m.Source) == nil && !slices.ContainsFunc(list, isSame)
		if isNew && !labelspec.DataAnywhere(c.Spec.Labels)(m.Source) {
			list = append(list, m)
		}
	}
	return list
}

// mayConvert reports whether a new named volume becomes a swarm volume, if no node has it.
func mayConvert(c *pipeline.Change, m mount.Mount) bool {
	o := cmp.Or(m.VolumeOptions, &mount.VolumeOptions{})
	namesDriver := o.DriverConfig != nil && (o.DriverConfig.Name != "" || len(o.DriverConfig.Options) > 0)
	asksForLocal := namesDriver || o.Labels[labelspec.Local] == "true"
	hasSecondWriter := c.Spec.Labels[labelspec.PreDeploy] != ""
	// In a stack, the service that writes may come next.
	mayGetData := !m.ReadOnly || c.Spec.Labels[volumes.StackLabel] != ""
	// A release knows all services of its file, and has created its swarm volumes before.
	return c.Is(pipeline.Request) && mayGetData && !asksForLocal && !hasSecondWriter
}

// keepsAnonymous reports whether a service gets the same anonymous volume at a path in each task.
func keepsAnonymous(spec *swarm.ServiceSpec, target string) bool {
	isAnywhere := labelspec.DataAnywhere(spec.Labels)
	isGivenUp := isAnywhere(target) || isAnywhere(object.AnonymousName(spec.Name, target))
	return object.HasOneTask(spec) && !isGivenUp
}

func (in *implicit) findAnonymous(ctx context.Context, declared func(context.Context, string, *registry.AuthConfig) ([]string, error)) {
	c := in.change
	auth := c.Auth
	if c.Old != nil {
		auth = cmp.Or(auth, c.Old.Auth)
		in.returning, _ = labelspec.List(c.Old.Spec.Labels[labelspec.Anywhere]) // the API has checked it
	}
	targetsOf := func(spec *swarm.ServiceSpec) (targets []string, isKnown bool) {
		var paths []string
		if container := spec.TaskTemplate.ContainerSpec; declared != nil && container != nil {
			ctx, cancel := context.WithTimeout(ctx, declaredTimeout)
			defer cancel()
			var err error
			paths, err = declared(ctx, container.Image, auth)
			isKnown = err == nil
		}
		return anonymousTargets(spec, paths), isKnown
	}
	if c.Old == nil {
		in.anonymous, in.isImageKnown = targetsOf(c.Spec)
		return
	}
	if !object.HasOneTask(&c.Old.Spec) { // the task that remains may still have the volume from before the replicas
		targets, _ := targetsOf(c.Spec)
		in.returning = append(in.returning, targets...)
	}
	if !c.Is(pipeline.NewSpec) || !changesImageOrMounts(&c.Old.Spec, c.Spec) {
		return
	}
	targets, _ := targetsOf(c.Spec)
	if len(targets) == 0 {
		return
	}
	// The present task may have data in an anonymous volume of its node, which an empty swarm volume would hide.
	had, isKnown := targetsOf(&c.Old.Spec)
	if isKnown || !homes.HasRun(c.State, c.Old) {
		in.anonymous = slices.DeleteFunc(targets, func(target string) bool { return slices.Contains(had, target) && homes.HasRun(c.State, c.Old) })
	}
}

func changesImageOrMounts(old, next *swarm.ServiceSpec) bool {
	a, b := cmp.Or(old.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{}), cmp.Or(next.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{})
	return a.Image != b.Image || !slices.EqualFunc(a.Mounts, b.Mounts, func(x, y mount.Mount) bool { return x.Target == y.Target && x.Source == y.Source })
}

// anonymousTargets returns the paths at which a container of spec gets an anonymous volume that may hold data.
func anonymousTargets(spec *swarm.ServiceSpec, declared []string) []string {
	isAnonymous := map[string]bool{}
	for _, target := range declared {
		isAnonymous[path.Clean(target)] = true
	}
	for _, m := range object.MountsOf(&spec.TaskTemplate) {
		isAnonymous[path.Clean(m.Target)] = object.IsAnonymous(m)
	}
	var options container.HostConfig
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		_ = labelspec.Apply(labelspec.Options(c.Labels), &container.Config{}, &options) // an earlier step has refused a wrong label
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(isAnonymous)), func(target string) bool {
		_, inMemory := options.Tmpfs[target]
		holdsData := datapath.InContainer(target) && !inMemory && !strings.Contains(target, "{{")
		return !isAnonymous[target] || !holdsData
	})
}

func (in *implicit) askNodes(ctx context.Context, ed *Editor) {
	if len(in.named)+len(in.anonymous) == 0 {
		return
	}
	s := in.change.State
	up := slices.DeleteFunc(slices.Collect(s.Nodes.All()), func(n *object.Node) bool { return !volumes.Up(s, n.ID) })
	in.local = map[string]map[string]localVolume{}
	for _, answer := range remote.Each(up, func(n *object.Node) (map[string]localVolume, error) { return ed.localOn(ctx, s, n.ID) }) {
		in.local[answer.Node.ID] = answer.Value
		in.isUnsure = in.isUnsure || answer.Value == nil
	}
}

// write adds the records to the transaction. The state may be newer than the one that was prepared for.
func (in *implicit) write(tx *store.Tx) {
	c, s := in.change, tx.Base()
	claims := volumes.ClaimsOf(s, slices.Collect(s.Services.All()))
	created := 0
	create := func(name string, labels map[string]string) {
		e, err := volumes.Create(name, labels)
		if err == nil && in.isUnused(s, name, claims[name]) && volumes.CheckRoom(s, created+1) == nil {
			if slices.ContainsFunc(claims[name], func(o volumes.Claim) bool { return o.Service.ID != c.ID() && !o.Mount.ReadOnly }) {
				e.New.Options = map[string]string{"shared": "true"}
			}
			tx.Create(e.New)
			created++
		}
	}
	for _, m := range in.named {
		if mayConvert(c, m) {
			create(m.Source, userLabels(m))
		}
	}
	for _, target := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(in.anonymous, in.returning)))) {
		name, label := object.AnonymousName(c.Spec.Name, target), c.Spec.Name+":"+target
		switch v := volumes.Named(s, name); {
		case !keepsAnonymous(c.Spec, target):
		case v == nil && slices.Contains(in.anonymous, target):
			labels := map[string]string{labelspec.Anonymous: label}
			if stack := c.Spec.Labels[volumes.StackLabel]; stack != "" {
				labels[volumes.StackLabel] = stack
			}
			create(name, labels)
		case v != nil && !v.Removing && v.Labels[labelspec.Anonymous] != label && len(claims[name]) == 0:
			tx.Update(withAnonymousLabel(v, label))
		}
	}
	// A removed service of the same name may have had another image.
	for target, v := range volumes.Anonymous(s, c.Spec.Name) {
		isUndeclared := in.isImageKnown && !slices.Contains(in.anonymous, target)
		if isUndeclared && keepsAnonymous(c.Spec, target) && !mountsAt(c.Spec, target) {
			tx.Update(withAnonymousLabel(v, ""))
		}
	}
	in.leadToLocal(tx, claims)
}

func mountsAt(spec *swarm.ServiceSpec, target string) bool {
	return slices.ContainsFunc(object.MountsOf(&spec.TaskTemplate), func(m mount.Mount) bool { return path.Clean(m.Target) == target })
}

// userLabels returns the labels of a mount's volume, without those that would give orders to Skep.
func userLabels(m mount.Mount) map[string]string {
	labels := maps.Clone(cmp.Or(m.VolumeOptions, &mount.VolumeOptions{}).Labels)
	maps.DeleteFunc(labels, func(key, _ string) bool { return strings.HasPrefix(key, labelspec.Prefix) })
	return labels
}

// isUnused reports whether no record, node or other service has a volume of a name. A service that will share it does not count.
func (in *implicit) isUnused(s *store.Snapshot, name string, claims []volumes.Claim) bool {
	for _, local := range in.local {
		if _, has := local[name]; has {
			return false
		}
	}
	isOthers := slices.ContainsFunc(claims, func(c volumes.Claim) bool { return c.Service.ID != in.change.ID() && !in.willShare(s, c) })
	return !in.isUnsure && !isOthers && volumes.Named(s, name) == nil && checkUnused(s, name, claims) == nil
}

// willShare reports whether another service's claim could be on a swarm volume of this service. Docker's client creates the
// services of a stack in any order, and the scheduler holds their first tasks back meanwhile.
func (in *implicit) willShare(s *store.Snapshot, other volumes.Claim) bool {
	own, theirs := in.change.Spec, &other.Service.Spec
	stack := own.Labels[volumes.StackLabel]
	isFellow := stack != "" && stack == theirs.Labels[volumes.StackLabel]
	wantsLocal := object.NeedsSeveralNodes(theirs) || labelspec.DataAnywhere(theirs.Labels)(other.Name) || theirs.Labels[labelspec.PreDeploy] != ""
	suitsBoth := func(n *object.Node) bool {
		return object.NewPlacement(own.TaskTemplate.Placement).Allows(n) && object.NewPlacement(theirs.TaskTemplate.Placement).Allows(n)
	}
	return isFellow && !wantsLocal && slices.ContainsFunc(slices.Collect(s.Nodes.All()), suitsBoth)
}

// leadToLocal marks a node that has files in a local volume of the service, if the swarm does not know of them. Somebody
// has filled that volume by hand, and the task would otherwise start on any node.
func (in *implicit) leadToLocal(tx *store.Tx, claims volumes.Claims) {
	s, spec := tx.Base(), in.change.Spec
	var unknown []string
	for _, m := range in.named {
		isMarked := slices.ContainsFunc(slices.Collect(s.Nodes.All()), func(n *object.Node) bool { return slices.Contains(homes.Marked(n), m.Source) })
		if !isMarked && len(claims[m.Source]) == 0 && volumes.Named(s, m.Source) == nil {
			unknown = append(unknown, m.Source)
		}
	}
	for n := range s.Nodes.All() {
		filled := slices.DeleteFunc(slices.Clone(unknown), func(name string) bool {
			v, has := in.local[n.ID][name]
			return !has || v.Empty || v.Mounted
		})
		if len(filled) == 0 || !object.NewPlacement(spec.TaskTemplate.Placement).Allows(n) {
			continue
		}
		if marked := homes.Claim(n, spec.Name, filled); marked != nil {
			tx.Update(marked)
		}
		return
	}
}

// withAnonymousLabel returns a copy of v with another value of [labelspec.Anonymous]. "" removes the label.
func withAnonymousLabel(v *object.Volume, value string) *object.Volume {
	v = object.Copy(v)
	v.Labels = maps.Collect(maps.All(v.Labels))
	v.Labels[labelspec.Anonymous] = value
	if value == "" {
		delete(v.Labels, labelspec.Anonymous)
	}
	return v
}
