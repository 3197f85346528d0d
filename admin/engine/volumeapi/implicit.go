package volumeapi

// A local volume cannot follow its task, and has neither copies nor backups. So whichever client deploys, the new volumes
// of a service with one task become swarm volumes: those that it names, and its anonymous ones. Only records are
// created, and the spec stays as it was sent. Nothing here refuses a change: in doubt a volume stays local, and its
// task then stays with it (package homes).

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/pipeline"
	"skep/store"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// ImplicitStep creates the swarm volumes that a service does not ask for by their driver. declared may be nil.
func (ed *Editor) ImplicitStep(declared Declared) pipeline.Step {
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
				if !volumes.KeepsAnonymous(c.Spec, target) {
					tx.Update(volumes.AsNamed(v))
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
	// local has the local volumes of the nodes that have answered. isUnsure is set if one that is up has not.
	local    map[string]map[string]localVolume
	isUnsure bool

	// claims and created belong to one call of write. claims reads all services, so it is called only for a new volume.
	claims  func() volumes.Claims
	created int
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

func (in *implicit) askNodes(ctx context.Context, ed *Editor) {
	if len(in.named)+len(in.anonymous) == 0 {
		return
	}
	s := in.change.State
	var unheard []string
	in.local, unheard = ed.localOnAll(ctx, s)
	in.isUnsure = slices.ContainsFunc(unheard, func(node string) bool { return volumes.Up(s, node) })
}

// write adds the records to the transaction. The state may be newer than the one that was prepared for.
func (in *implicit) write(tx *store.Tx) {
	s := tx.Base()
	in.claims = sync.OnceValue(func() volumes.Claims { return volumes.ClaimsOf(s, slices.Collect(s.Services.All())) })
	in.created = 0
	for _, m := range in.named {
		if e, err := volumes.Create(m.Source, userLabels(m)); err == nil && mayConvert(in.change, m) {
			in.create(tx, e.New)
		}
	}
	in.writeAnonymous(tx)
	in.leadToLocal(tx)
}

// create adds a new record, unless its name is in use or the swarm has too many.
func (in *implicit) create(tx *store.Tx, v *object.Volume) {
	s, claims := tx.Base(), in.claims()[v.Name]
	if !in.isUnused(s, v.Name, claims) || volumes.CheckRoom(s, in.created+1) != nil {
		return
	}
	if slices.ContainsFunc(claims, func(o volumes.Claim) bool { return o.Service.ID != in.change.ID() && !o.Mount.ReadOnly }) {
		volumes.ShareAmongServices(v, in.change.Spec)
	}
	tx.Create(v)
	in.created++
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
// has filled that volume by hand, and the task would otherwise start on any node. If the service's constraints exclude
// all such nodes, the task waits, and its status says how to continue.
func (in *implicit) leadToLocal(tx *store.Tx) {
	s, spec := tx.Base(), in.change.Spec
	placement := object.NewPlacement(spec.TaskTemplate.Placement)
	var home *object.Node
	var names []string
	for _, id := range slices.Sorted(maps.Keys(in.local)) {
		n, isMember := s.Nodes.Get(id)
		if filled := in.madeByHand(s, id, false); isMember && len(filled) > 0 && (home == nil || !placement.Allows(home) && placement.Allows(n)) {
			home, names = n, filled
		}
	}
	if home == nil {
		home, names = in.createdByHand(s, placement)
	}
	if home == nil {
		return
	}
	if marked := homes.Claim(home, spec.Name, names); marked != nil {
		tx.Update(marked)
	}
}

// createdByHand returns the only node that has some of the service's volumes without files, as after 'docker volume
// create', if the task can run there. On another node the task would get a twin, and the user would back up the empty one.
func (in *implicit) createdByHand(s *store.Snapshot, placement object.Placement) (home *object.Node, names []string) {
	for id := range in.local {
		n, isMember := s.Nodes.Get(id)
		empty := in.madeByHand(s, id, true)
		if !isMember || len(empty) == 0 {
			continue
		}
		if home != nil || !placement.Allows(n) || n.Spec.Availability != swarm.NodeAvailabilityActive {
			return nil, nil
		}
		home, names = n, empty
	}
	return home, names
}

// madeByHand returns those of the service's new volumes that a node has without the swarm's knowledge, and that are or
// are not empty.
func (in *implicit) madeByHand(s *store.Snapshot, node string, isEmpty bool) (names []string) {
	for _, m := range in.named {
		if v, has := in.local[node][m.Source]; !has || v.Empty != isEmpty || v.Mounted {
			continue
		}
		isMarked := slices.ContainsFunc(slices.Collect(s.Nodes.All()), func(n *object.Node) bool { return slices.Contains(homes.Marked(n), m.Source) })
		if !isMarked && len(in.claims()[m.Source]) == 0 && volumes.Named(s, m.Source) == nil {
			names = append(names, m.Source)
		}
	}
	return names
}
