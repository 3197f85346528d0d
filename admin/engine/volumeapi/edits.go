package volumeapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"skep/admin/engine/hostaccess"
	"skep/admin/engine/hostapi"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// maxTried is how many repositories one request tries.
const maxTried = 8

// Draft is the state that a service is checked against. For a stack's plan it has the earlier steps.
type Draft struct {
	State *store.Snapshot
	// Services replace those of their names. Nil means that the service is removed.
	Services map[string]*object.Service
	// Secrets has the data of secrets that do not exist yet, by name.
	Secrets map[string][]byte
	// Volumes has the records of volumes by their names, as the earlier steps would leave them. For example, the second
	// writer of a volume makes it shared. Unless it is nil, the check of a service adds those of the service that it admits.
	Volumes map[string]*object.Volume

	// unattended is set for an automatic rollback.
	unattended bool
}

// Editor changes the records of volumes, once it has tried their names on the nodes, and their backup targets.
type Editor struct {
	State *swarmstate.State
	Nodes *remote.Client
	// Local are the volumes on this node's disk.
	Local hostapi.Volumes
	// Backups may be nil. Then no target is accepted.
	Backups ListBackups
}

// DraftOf returns the draft for a state with the earlier steps of a plan.
func DraftOf(s *store.Snapshot, earlier pipeline.Draft) Draft {
	return Draft{State: s, Services: earlier.Services, Secrets: earlier.Secrets, Volumes: earlier.Volumes}
}

// Step keeps the records of swarm volumes in line with the mounts of services.
func (ed *Editor) Step() pipeline.Step {
	return pipeline.Step{For: pipeline.Any &^ pipeline.Probe, Check: ed.checkService, Apply: writeService}
}

// checkService refuses a service because of its volumes. It asks nodes and backup targets.
func (ed *Editor) checkService(ctx context.Context, c *pipeline.Change) error {
	d, old, svc := DraftOf(c.State, c.Earlier), c.Old, pipeline.Drafted(c.Old, *c.Spec)
	edits, err := d.declare(ctx, old, svc)
	if err != nil {
		return err
	}
	if err = ed.try(ctx, d, edits); err != nil {
		return err
	}
	// A release was checked when it was planned, and its rollback must not be refused.
	if !c.Is(pipeline.Release) {
		for _, e := range edits {
			if err = ed.checkFailover(ctx, d.State, e.New, svc); err != nil {
				return err
			}
		}
	}
	if d.Volumes != nil {
		for _, e := range edits {
			d.Volumes[e.New.Name] = e.New
		}
	}
	return nil
}

// writeService adds the records of a service's volumes to the transaction that writes it.
func writeService(ctx context.Context, c *pipeline.Change, tx *store.Tx) error {
	edits, err := Draft{State: c.State, unattended: c.Is(pipeline.AutoRollback)}.declare(ctx, c.Old, c.New)
	if err != nil {
		return err
	}
	write(tx, edits)
	return nil
}

// services returns all services that the swarm would have.
func (d Draft) services() (all []*object.Service) {
	for o := range d.State.Services.All() {
		if _, replaced := d.Services[o.Spec.Name]; !replaced {
			all = append(all, o)
		}
	}
	for _, o := range d.Services {
		if o != nil {
			all = append(all, o)
		}
	}
	return all
}

func (d Draft) declare(ctx context.Context, old, svc *object.Service) ([]*volumes.Edit, error) {
	if !volumes.Concerns(d.State, svc) {
		return nil, nil
	}
	others := slices.DeleteFunc(d.services(), func(o *object.Service) bool { return o.Spec.Name == svc.Spec.Name })
	edits, err := volumes.Declare(d.State, old, svc, others, d.Volumes)
	if err == nil && d.unattended {
		err = d.keepData(ctx, edits)
	}
	if err != nil {
		return nil, err
	}
	if old != nil {
		others = append(others, old)
	}
	return edits, cmp.Or(d.checkNew(edits, others), d.complete(ctx, edits))
}

// keepData limits the edits of an automatic rollback, whose warnings nobody would read.
func (d Draft) keepData(ctx context.Context, edits []*volumes.Edit) error {
	for _, e := range edits {
		if e.Old == nil { // nobody has asked for an empty volume
			return conflict("volume %s has been removed", e.New.Name)
		}
		// A user may have set these options by hand, before the failed update repeated them in its mount.
		_, unusable := d.resolve(ctx, e.New.Options["backup"], e.Stack)
		if err := e.KeepProtection(unusable != nil); err != nil {
			return err
		}
	}
	return nil
}

// checkNew refuses new volumes whose names services have used for local ones.
func (d Draft) checkNew(edits []*volumes.Edit, services []*object.Service) error {
	claims := volumes.ClaimsOf(d.State, services)
	for _, e := range edits {
		if e.Old != nil {
			continue
		}
		if err := checkUnused(d.State, e.New.Name, claims[e.New.Name]); err != nil {
			return err
		}
	}
	return nil
}

// edit checks the edit of one record outside of a transaction, and then plans it again and writes it.
func (ed *Editor) edit(ctx context.Context, plan func(*store.Snapshot) (*volumes.Edit, error)) error {
	planned := func(s *store.Snapshot) ([]*volumes.Edit, error) {
		e, err := plan(s)
		if e == nil || err != nil {
			return nil, err
		}
		edits := []*volumes.Edit{e}
		return edits, cmp.Or(checkEdit(s, e), Draft{State: s}.complete(ctx, edits))
	}
	s, err := ed.State.Read(ctx)
	if err != nil {
		return err
	}
	edits, err := planned(s)
	if err != nil {
		return err
	}
	if err = ed.try(ctx, Draft{State: s}, edits); err != nil {
		return err
	}
	for _, e := range edits {
		for _, c := range claimsOn(s, e.New.Name) {
			if err = ed.checkFailover(ctx, s, e.New, c.Service); err != nil {
				return err
			}
		}
	}
	return ed.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		if edits, err = planned(s); err != nil {
			return err
		}
		for _, e := range edits {
			for _, c := range claimsOn(s, e.New.Name) {
				tx.There(c.Service)
			}
		}
		write(tx, edits)
		return nil
	})
}

func checkEdit(s *store.Snapshot, e *volumes.Edit) error {
	v, claims := e.New, claimsOn(s, e.New.Name)
	switch {
	case v.Removing:
		return conflict("volume %s is being removed", v.Name)
	case e.Old != nil:
		return volumes.CheckWriters(v, claims)
	case takesData(v):
		return cmp.Or(volumes.CheckRoom(s, 1), volumes.CheckWriters(v, claims))
	}
	return cmp.Or(volumes.CheckRoom(s, 1), checkUnused(s, v.Name, claims), volumes.CheckWriters(v, claims))
}

// takesData reports whether a new record begins with data that a node has, and not empty.
func takesData(v *object.Volume) bool {
	return v.Origin == object.OriginLocal || v.Origin == object.OriginKept
}

func write(tx *store.Tx, edits []*volumes.Edit) {
	volumes.Write(tx, edits)
	for _, e := range edits {
		if secret := volumes.SecretNamed(tx.Base(), e.New.Target); secret != nil && retargets(e) {
			tx.There(secret)
		}
		markTargets(tx, e.Old)
		markTargets(tx, e.New)
	}
}

func retargets(e *volumes.Edit) bool {
	return e.New.Target != "" && (e.Old == nil || e.Old.Target != e.New.Target)
}

// complete sets the targets of edits, and refuses the options that are not for the caller.
func (d Draft) complete(ctx context.Context, edits []*volumes.Edit) (err error) {
	for _, e := range edits {
		v := e.New
		if err = cmp.Or(e.CheckOptions(d.State), checkCommands(ctx, e)); err != nil {
			return err
		}
		if e.Old == nil && v.Labels[labelspec.From] != "" { // an admin's deployment would copy that path
			if err = forAdmins(ctx, "the label "+labelspec.From+" of volume "+v.Name+" refers to a path on a node, which"); err != nil {
				return err
			}
		}
		if name := v.Options["backup"]; name != "" && v.Target == "" {
			if v.Target, err = d.resolve(ctx, name, e.Stack); err == nil {
				err = hostaccess.CheckNewTarget(d.State, v.Target, e.Stack)
			}
			if err != nil {
				return fmt.Errorf("volume %s: %w", v.Name, err)
			}
		}
	}
	return nil
}

// try asks the nodes for the names of new volumes, and new targets for their backups.
func (ed *Editor) try(ctx context.Context, d Draft, edits []*volumes.Edit) error {
	var names []string
	var targeted []*object.Volume
	for _, e := range edits {
		if e.Old == nil && !takesData(e.New) {
			names = append(names, e.New.Name)
		}
		if retargets(e) && len(targeted) < maxTried {
			targeted = append(targeted, e.New)
		}
	}
	if err := ed.checkNames(ctx, d.State, names); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	for _, v := range targeted {
		if !volumes.Up(d.State, v.Home) && isFolder(d.secret(v.Target)) {
			continue // only the home has to have the folder
		}
		g.Go(func() error { return ed.tryTarget(ctx, d, v) })
	}
	return g.Wait()
}
