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
	"skep/store/httproute/dnsjob"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// The values of the label [labelspec.AdminOnly].
const (
	// toChange means that only admins may change the object. A service with access to the host has
	// mounted it, and its data may be a program.
	toChange = "change"
	// toUse means that only admins may mount the secret. It marks Skep's own secrets, and backup targets,
	// whose password opens the swarm's keys.
	toUse = "use"
)

// OnlyAdminsUse reports whether others must not mount a secret.
func OnlyAdminsUse(s *store.Snapshot, o *object.Secret) bool {
	return o.Spec.Labels[labelspec.AdminOnly] == toUse || volumes.IsTarget(s, o.Spec.Name) || dnsjob.Owns(o.Spec.Annotations)
}

// Marked reports whether an object with these labels has ever been an admin's.
func Marked(labels map[string]string) bool { return labels[labelspec.AdminOnly] != "" }

// Known reports whether an operator may know a secret's data.
func Known(o *object.Secret) bool { return o.Spec.Labels[labelspec.AdminOnlyKnown] != "" }

// WrittenBy returns the labels of a secret that has new data.
func WrittenBy(labels map[string]string, isAdmin bool) map[string]string {
	labels = with(labels, labelspec.AdminOnlyKnown, "true")
	if isAdmin {
		delete(labels, labelspec.AdminOnlyKnown)
	}
	return labels
}

// KeptLabels returns the labels of a secret that Skep makes for itself, and [IsKept] recognises them.
func KeptLabels() map[string]string { return map[string]string{labelspec.AdminOnly: toUse} }

// IsKept reports whether only admins may use a secret, and no operator may know its data.
func IsKept(o *object.Secret) bool { return o.Spec.Labels[labelspec.AdminOnly] == toUse && !Known(o) }

// Shown returns labels without the marks.
func Shown(labels map[string]string) map[string]string {
	if labels[labelspec.AdminOnly]+labels[labelspec.AdminOnlyKnown] == "" {
		return labels
	}
	labels = maps.Clone(labels)
	delete(labels, labelspec.AdminOnly)
	delete(labels, labelspec.AdminOnlyKnown)
	return labels
}

// Kept returns the labels that a user has given an object, with the marks that it had.
func Kept(old, given map[string]string) map[string]string {
	for _, label := range []string{labelspec.AdminOnly, labelspec.AdminOnlyKnown} {
		if old[label] != "" {
			given = with(given, label, old[label])
		}
	}
	return given
}

func with(labels map[string]string, label, value string) map[string]string {
	marked := map[string]string{}
	maps.Copy(marked, labels)
	marked[label] = value
	return marked
}

func mark(tx *store.Tx, o *object.Secret, label, value string) {
	if o.Spec.Labels[label] != value {
		o = object.Copy(o)
		o.Spec.Labels = with(o.Spec.Labels, label, value)
		tx.Update(o)
	}
}

// MarkTarget marks the secret of a name, if there is one, as a backup target. Its former versions may
// have the same password.
func MarkTarget(tx *store.Tx, name string) {
	target := volumes.SecretNamed(tx.Base(), name)
	if target == nil || target.Spec.Labels[labelspec.AdminOnly] == toUse {
		return
	}
	for o := range tx.Base().Secrets.All() {
		if o.ID == target.ID || labelspec.FormerOf(o.Spec.Annotations) == name {
			mark(tx, o, labelspec.AdminOnly, toUse)
		}
	}
}

// MarkKnown marks the secrets of a container whose program an operator has chosen. c may be nil.
func MarkKnown(tx *store.Tx, c *swarm.ContainerSpec) {
	if c == nil {
		return
	}
	for _, ref := range c.Secrets {
		if o, ok := tx.Base().Secrets.Get(ref.SecretID); ok {
			mark(tx, o, labelspec.AdminOnlyKnown, "true")
		}
	}
}

// MarkMounted marks the secrets and configs of a container that has access to the host. c may be nil.
func MarkMounted(tx *store.Tx, c *swarm.ContainerSpec) {
	if c == nil {
		return
	}
	for _, ref := range c.Secrets {
		if o, ok := tx.Base().Secrets.Get(ref.SecretID); ok && !Marked(o.Spec.Labels) {
			mark(tx, o, labelspec.AdminOnly, toChange)
		}
	}
	for _, ref := range c.Configs {
		if o, ok := tx.Base().Configs.Get(ref.ConfigID); ok && !Marked(o.Spec.Labels) {
			o = object.Copy(o)
			o.Spec.Labels = with(o.Spec.Labels, labelspec.AdminOnly, toChange)
			tx.Update(o)
		}
	}
}
