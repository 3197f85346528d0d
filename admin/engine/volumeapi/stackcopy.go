package volumeapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/pipeline"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// "skep stack deploy --from" gives a new stack the data of another. Each volume is created with a restore, as by "skep
// volume restore --as", which the leader carries out whether or not the client stays. This file pairs the volumes of the
// two stacks, and stackcopy_data.go chooses their data.

// stackCopy is the plan for the volumes of a copy.
type stackCopy struct {
	CopyRequest
	api   *API
	state *store.Snapshot
	// theirs are the services of the source.
	theirs []*object.Service
	// slotsOn counts the planned volumes of each of the copy's services on each node.
	slotsOn map[slotsKey]int
	edits   []*volumes.Edit
	reply   api.StackCopy
}

type slotsKey struct {
	service *object.Service
	node    string
}

// volumePair is a volume of the copy, and the source's volume that it stands for.
type volumePair struct {
	name, source string
	claims       []volumes.Claim
	// anonymous is the path of an anonymous volume.
	anonymous string
}

// CopyRequest asks for the volumes of Specs, which are to become Stack, with the data of the stack From.
type CopyRequest struct {
	api.CopyOptions
	Stack string
	Specs []swarm.ServiceSpec
	// Continues is set if Stack is a copy that is not finished. Its volumes then keep the data that they have got.
	Continues bool
	DryRun    bool
}

// CopyStack creates the volumes of a copy.
func (a *API) CopyStack(ctx context.Context, s *store.Snapshot, req CopyRequest) (_ api.StackCopy, err error) {
	if err = forAdmins(ctx, "copying the data of a stack"); err != nil {
		return api.StackCopy{}, err
	}
	c := &stackCopy{CopyRequest: req, api: a, state: s, theirs: servicesOfStack(s, req.From), slotsOn: map[slotsKey]int{}}
	pairs := c.pair(req.Specs)
	if err = c.checkNew(ctx, pairs); err != nil {
		return api.StackCopy{}, err
	}
	for _, group := range groupsOf(pairs) {
		if err = c.fill(ctx, group); err != nil {
			return api.StackCopy{}, err
		}
	}
	if len(c.reply.Volumes)+len(c.reply.Dumps) == 0 {
		return api.StackCopy{}, conflict("stack %.200s has no data to copy; 'skep volume ls' lists the swarm's volumes and their backups. %s", c.From, strings.Join(c.reply.Notes, " "))
	}
	if err = volumes.CheckRoom(s, len(c.edits)); err != nil || req.DryRun {
		return c.reply, err
	}
	return c.reply, a.State.Change(ctx, func(now *store.Snapshot, tx *store.Tx) error {
		for _, e := range c.edits {
			if v := volumes.Named(now, e.New.Name); v != nil && (e.Old == nil || v.Version != e.Old.Version) {
				return conflict("volume %s has changed meanwhile: run the command again", v.Name)
			}
		}
		write(tx, c.edits)
		return nil
	})
}

func servicesOfStack(s *store.Snapshot, stack string) []*object.Service {
	return slices.DeleteFunc(slices.Collect(s.Services.All()), func(svc *object.Service) bool {
		return svc.PendingDelete || svc.Spec.Labels[api.StackLabel] != stack
	})
}

func (c *stackCopy) note(format string, args ...any) {
	c.reply.Notes = append(c.reply.Notes, fmt.Sprintf(format, args...))
}

// inSource returns the name that a volume or a service of the copy has in the source, or "".
func (c *stackCopy) inSource(name string) string {
	if rest, ok := strings.CutPrefix(name, c.Stack+"_"); ok {
		return c.From + "_" + rest
	}
	return ""
}

// pair finds the source of each volume, and notes the data that is not copied.
func (c *stackCopy) pair(specs []swarm.ServiceSpec) (pairs []*volumePair) {
	var services []*object.Service
	byName := map[string]*volumePair{}
	for _, spec := range specs {
		svc := pipeline.Drafted(nil, spec)
		services = append(services, svc)
		for target, v := range volumes.Anonymous(c.state, c.inSource(spec.Name)) {
			if volumes.KeepsAnonymous(&spec, target) && !slices.ContainsFunc(object.MountsOf(&spec.TaskTemplate), namesDataAt(target)) {
				name := object.AnonymousName(spec.Name, target)
				byName[name] = &volumePair{name: name, source: v.Name, anonymous: target, claims: []volumes.Claim{{Service: svc, Slot: 1, Name: name, Mount: &mount.Mount{}}}}
			}
		}
		for _, m := range object.MountsOf(&spec.TaskTemplate) {
			if path := object.PlaceOf(m).Path; path != "" && !m.ReadOnly {
				c.note("Nothing is copied to %s, which service %s mounts from its node.", path, spec.Name)
			}
		}
	}
	theirs := volumes.ClaimsOf(c.state, c.theirs)
	for name, claims := range volumes.ClaimsOf(c.state, services) {
		// A volume that both stacks mount is only read by the copy.
		if source := cmp.Or(c.inSource(name), c.mountedAlike(claims[0], theirs)); byName[name] == nil && source != "" && source != name {
			byName[name] = &volumePair{name: name, source: source, claims: claims}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		pairs = append(pairs, byName[name])
	}
	for _, name := range slices.Sorted(maps.Keys(theirs)) {
		isWritten := slices.ContainsFunc(theirs[name], func(claim volumes.Claim) bool { return !claim.Mount.ReadOnly })
		if isWritten && !slices.ContainsFunc(pairs, func(p *volumePair) bool { return p.source == name }) {
			c.note("Volume %s is not copied: stack %s has no such volume.", name, c.Stack)
		}
	}
	return pairs
}

func namesDataAt(target string) func(mount.Mount) bool {
	return func(m mount.Mount) bool { return strings.TrimSuffix(m.Target, "/") == target && !object.IsAnonymous(m) }
}

// mountedAlike returns the volume that the source's service has at the same path as a claim, or "". It is for a name that
// the file sets by a variable.
func (c *stackCopy) mountedAlike(own volumes.Claim, theirs volumes.Claims) string {
	for name, claims := range theirs {
		for _, claim := range claims {
			if claim.Service.Spec.Name == c.inSource(own.Service.Spec.Name) && claim.Slot == own.Slot && claim.Mount.Target == own.Mount.Target {
				return name
			}
		}
	}
	return ""
}

// checkNew refuses a stack that has data or services, unless they are those of an unfinished attempt at the same copy.
func (c *stackCopy) checkNew(ctx context.Context, pairs []*volumePair) error {
	if c.From == c.Stack {
		return httpapi.Invalid("a stack cannot be a copy of itself: choose a new name, or use 'skep volume restore'")
	}
	for v := range c.state.Volumes.All() {
		if v.CloneOf != nil && v.CloneOf.Stack == c.Stack && v.Labels[api.StackLabel] == c.From {
			return conflict("stack %s is a copy of stack %s, which has data: if the names are swapped, use '--from %[2]s %[1]s'", c.From, c.Stack)
		}
	}
	var used, missing []string
	isSameCopy := c.Continues
	for v := range c.state.Volumes.All() {
		isOwn := v.Labels[api.StackLabel] == c.Stack || slices.ContainsFunc(pairs, func(p *volumePair) bool { return p.name == v.Name })
		if isOwn && (v.Home != "" || v.Move != nil || v.CloneOf != nil) {
			used = append(used, v.Name)
			isSameCopy = isSameCopy && !v.Removing && (v.CloneOf == nil || v.CloneOf.Stack == c.From && v.CloneOf.AsOf == c.AsOf)
		}
	}
	slices.Sort(used)
	var removals []string
	if len(servicesOfStack(c.state, c.Stack)) > 0 {
		removals = append(removals, "'skep stack rm "+c.Stack+"'")
	}
	if len(used) > 0 {
		removals = append(removals, "'skep volume rm "+strings.Join(used, " ")+"'")
	}
	if len(removals) > 0 && !isSameCopy {
		return conflict("stack %s already has data or services: deploy it without --from to keep them, choose another name, or delete them with %s", c.Stack, strings.Join(removals, " and "))
	}
	for _, p := range pairs {
		if volumes.Named(c.state, p.name) == nil && volumes.Named(c.state, p.source) != nil {
			missing = append(missing, p.name)
		}
	}
	return c.api.checkNames(ctx, c.state, missing)
}

// groupsOf returns the volumes that must be on one node, because tasks mount them together.
func groupsOf(pairs []*volumePair) (groups [][]*volumePair) {
	for _, p := range pairs {
		sharesTask := func(o *volumePair) bool {
			return slices.ContainsFunc(p.claims, func(a volumes.Claim) bool {
				return slices.ContainsFunc(o.claims, func(b volumes.Claim) bool { return a.Service == b.Service && a.Slot == b.Slot })
			})
		}
		var joined []*volumePair
		groups = slices.DeleteFunc(groups, func(group []*volumePair) bool {
			joins := slices.ContainsFunc(group, sharesTask)
			if joins {
				joined = append(joined, group...)
			}
			return joins
		})
		groups = append(groups, append(joined, p))
	}
	return groups
}

// create adds the record of a volume that move fills with data of the instant taken.
func (c *stackCopy) create(p *volumePair, move *object.VolumeMove, taken time.Time) error {
	e, err := volumes.Create(p.name, userLabels(*p.claims[0].Mount))
	if v := volumes.Named(c.state, p.name); v != nil {
		e = volumes.NewEdit(v) // it has never had a home
	}
	v, source := e.New, cmp.Or(volumes.Named(c.state, p.source), &object.Volume{})
	v.Labels = maps.Collect(maps.All(v.Labels))
	v.Labels[api.StackLabel] = c.Stack
	delete(v.Labels, labelspec.Fill)
	for _, key := range []string{labelspec.Folder, labelspec.File, labelspec.SharedByUser, labelspec.LastImage} {
		if value := source.Labels[key]; value != "" {
			v.Labels[key] = value
		}
	}
	if source.Labels[labelspec.SharedByUser] != "" && e.Old == nil {
		v.Options = map[string]string{"shared": fmt.Sprint(volumes.OptionsOf(source).Shared)}
	}
	if user, ok := volumes.RestoreTestUser(c.state, source); ok {
		// The tag may have moved to a major version that cannot read these files.
		v.Labels[labelspec.LastImage] = object.ImageOf(&user.Service.Spec.TaskTemplate)
	}
	if p.anonymous != "" {
		v = volumes.AsAnonymousOf(v, p.claims[0].Service.Spec.Name, p.anonymous)
	}
	v.Defaults.PerSlot = source.Defaults.PerSlot
	v.CloneOf = &object.VolumeClone{Stack: c.From, Volume: p.source, AsOf: c.AsOf, Taken: taken.UnixNano()}
	v.Move, v.MoveError, v.MoveFailed = move, "", 0
	volumes.Trust(v)
	e.New = v
	c.edits = append(c.edits, e)
	c.await(v)
	return err
}

// await tells the client to wait for a volume.
func (c *stackCopy) await(v *object.Volume) {
	if volumes.AwaitsClone(v) && v.Move.Restore.Command != "" {
		c.reply.Dumps = append(c.reply.Dumps, v.Name)
	} else {
		c.reply.Volumes = append(c.reply.Volumes, v.Name)
	}
}
