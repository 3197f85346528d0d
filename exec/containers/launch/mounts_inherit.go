package launch

import (
	"context"

	"skep/exec/containers/record"
	"skep/exec/volumes"
)

// Inherit replaces the new anonymous volumes of a container by those in its [record.Extra.Inherited]. They stay
// anonymous, so the last container that has one removes it.
func (mt *Mounter) Inherit(ctx context.Context, r *record.Container) error {
	for i := range r.Mounts {
		m := &r.Mounts[i]
		name := r.Extra.Inherited[m.Point.Destination]
		if !m.Anonymous || name == "" || !mt.isPlainAnonymous(ctx, name) || !mt.isPlainAnonymous(ctx, m.Volume) {
			continue
		}
		if err := mt.Volumes.RemoveAnonymous(m.Volume); err != nil {
			return err
		}
		m.Volume, m.Point.Name = name, name
		m.Point.Source = mt.Volumes.Path(name)
		m.Mount.Source = m.Point.Source
	}
	return nil
}

// isPlainAnonymous reports whether a volume exists, is anonymous, and has no mount options.
func (mt *Mounter) isPlainAnonymous(ctx context.Context, name string) bool {
	v, err := mt.Volumes.Inspect(ctx, name)
	_, isAnonymous := v.Labels[volumes.Anonymous]
	return err == nil && isAnonymous && v.Driver == "local" && len(v.Options) == 0
}
