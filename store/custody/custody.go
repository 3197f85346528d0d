// Package custody knows who uses a secret or a config, and which of them are an admin's for good.
//
// Whether an object is an admin's cannot follow from its present uses alone, because an operator may
// end a use first: take the target off a volume, or remove a service. So the first such use leaves a
// mark, which stays until an admin removes the object. The mark is a label and no field, because it
// has to hold at every format level, and nodes of earlier versions are sent such objects. The API
// neither shows it nor takes it.
package custody

import (
	"maps"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/sites/dnsjob"
	"skep/store/volumes"
)

// Label is the mark.
const Label = "skep.admin-only"

// Its values.
const (
	// toChange is for what a service with access to the host has mounted: its data may be a program.
	toChange = "change"
	// toUse is for a backup target, whose password opens the swarm's keys.
	toUse = "use"
)

// OnlyAdminsUse reports whether others must not mount a secret.
func OnlyAdminsUse(s *store.Snapshot, o *object.Secret) bool {
	return o.Spec.Labels[Label] == toUse || volumes.IsTarget(s, o.Spec.Name) || dnsjob.Owns(o.Spec.Annotations)
}

// Marked reports whether an object with these labels has ever been an admin's.
func Marked(labels map[string]string) bool { return labels[Label] != "" }

// Shown returns labels without the mark.
func Shown(labels map[string]string) map[string]string {
	if !Marked(labels) {
		return labels
	}
	labels = maps.Clone(labels)
	delete(labels, Label)
	return labels
}

// Kept returns the labels that a user has given an object, with the mark that it had.
func Kept(old, given map[string]string) map[string]string {
	if !Marked(old) {
		return given
	}
	return with(given, old[Label])
}

func with(labels map[string]string, mark string) map[string]string {
	marked := map[string]string{}
	maps.Copy(marked, labels)
	marked[Label] = mark
	return marked
}

// MarkTarget marks the secret of a name, if there is one, as a backup target.
func MarkTarget(tx *store.Tx, name string) {
	if o := volumes.SecretNamed(tx.Base(), name); o != nil && o.Spec.Labels[Label] != toUse {
		o = object.Copy(o)
		o.Spec.Labels = with(o.Spec.Labels, toUse)
		tx.Update(o)
	}
}

// MarkMounted marks the secrets and configs of a container that has access to the host. c may be nil.
func MarkMounted(tx *store.Tx, c *swarm.ContainerSpec) {
	if c == nil {
		return
	}
	for _, ref := range c.Secrets {
		if o, ok := tx.Base().Secrets.Get(ref.SecretID); ok && !Marked(o.Spec.Labels) {
			o = object.Copy(o)
			o.Spec.Labels = with(o.Spec.Labels, toChange)
			tx.Update(o)
		}
	}
	for _, ref := range c.Configs {
		if o, ok := tx.Base().Configs.Get(ref.ConfigID); ok && !Marked(o.Spec.Labels) {
			o = object.Copy(o)
			o.Spec.Labels = with(o.Spec.Labels, toChange)
			tx.Update(o)
		}
	}
}
