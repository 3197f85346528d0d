// Package custody finds the users of a secret or a config, and marks the objects that are reserved for admins.
//
// The role operator ranks below admin, and must not gain access to a host or to the swarm's keys. An operator could do
// so by replacing a config that a privileged service runs, or by mounting the secret with the password of the backups.
// Checking an object's present uses is not enough, because the operator could end the use first, for example by removing
// the service. So the first such use leaves a mark, which stays until an admin removes the object.
//
// There are two marks. [labelspec.AdminOnly] restricts the object to admins. [labelspec.AdminOnlyKnown] records that an
// operator may have seen a secret's data. They are stored as labels, which is a format. The API neither shows nor
// accepts them.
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

// OnlyAdminsUse reports whether only admins may mount a secret: it is marked so, describes a backup target, or has the
// credentials of a DNS provider.
func OnlyAdminsUse(s *store.Snapshot, o *object.Secret) bool {
	return o.Spec.Labels[labelspec.AdminOnly] == toUse || volumes.IsTarget(s, o.Spec.Name) || dnsjob.Owns(o.Spec.Annotations)
}

// Marked reports whether an object with these labels is reserved for admins.
func Marked(labels map[string]string) bool { return labels[labelspec.AdminOnly] != "" }

// Known reports whether an operator may know a secret's data.
func Known(o *object.Secret) bool { return o.Spec.Labels[labelspec.AdminOnlyKnown] != "" }

// WrittenBy returns the labels for a secret whose data a user has just written. The data counts as known to an operator
// unless that user is an admin.
func WrittenBy(labels map[string]string, isAdmin bool) map[string]string {
	labels = withLabel(labels, labelspec.AdminOnlyKnown, "true")
	if isAdmin {
		delete(labels, labelspec.AdminOnlyKnown)
	}
	return labels
}

// KeptLabels returns the labels for a secret that Skep creates for its own use. [IsKept] recognises them.
func KeptLabels() map[string]string { return map[string]string{labelspec.AdminOnly: toUse} }

// IsKept reports whether only admins may use a secret, and no operator may know its data.
func IsKept(o *object.Secret) bool { return o.Spec.Labels[labelspec.AdminOnly] == toUse && !Known(o) }

// Shown returns labels as the API shows them, without the marks.
func Shown(labels map[string]string) map[string]string {
	if labels[labelspec.AdminOnly] == "" && labels[labelspec.AdminOnlyKnown] == "" {
		return labels
	}
	labels = maps.Clone(labels)
	delete(labels, labelspec.AdminOnly)
	delete(labels, labelspec.AdminOnlyKnown)
	return labels
}

// Kept returns the labels given in an update, plus the marks among the old labels, so that no update removes a mark.
func Kept(old, given map[string]string) map[string]string {
	for _, label := range []string{labelspec.AdminOnly, labelspec.AdminOnlyKnown} {
		if old[label] != "" {
			given = withLabel(given, label, old[label])
		}
	}
	return given
}

// withLabel returns a copy of labels in which label has a value.
func withLabel(labels map[string]string, label, value string) map[string]string {
	marked := map[string]string{}
	maps.Copy(marked, labels)
	marked[label] = value
	return marked
}

// markSecret adds an update to tx that sets a label of o, unless the label has that value already.
func markSecret(tx *store.Tx, o *object.Secret, label, value string) {
	if o.Spec.Labels[label] != value {
		o = object.Copy(o)
		o.Spec.Labels = withLabel(o.Spec.Labels, label, value)
		tx.Update(o)
	}
}

// MarkTarget reserves the secret with a name for admins, because it describes a backup target. It also marks the
// secret's former versions, which may have the same password. It does nothing if there is no such secret.
func MarkTarget(tx *store.Tx, name string) {
	target := volumes.SecretNamed(tx.Base(), name)
	if target == nil || target.Spec.Labels[labelspec.AdminOnly] == toUse {
		return
	}
	for o := range tx.Base().Secrets.All() {
		if o.ID == target.ID || labelspec.FormerOf(o.Spec.Annotations) == name {
			markSecret(tx, o, labelspec.AdminOnly, toUse)
		}
	}
}

// MarkKnown marks the secrets of a container as known to an operator. It is for a container whose program an operator
// has chosen, and which can therefore reveal them. c may be nil.
func MarkKnown(tx *store.Tx, c *swarm.ContainerSpec) {
	if c == nil {
		return
	}
	for _, ref := range c.Secrets {
		if o, ok := tx.Base().Secrets.Get(ref.SecretID); ok {
			markSecret(tx, o, labelspec.AdminOnlyKnown, "true")
		}
	}
}

// MarkMounted lets only admins change the secrets and configs of a container that has access to the host. An object that
// is marked already keeps its mark, which may be the stricter one. c may be nil.
func MarkMounted(tx *store.Tx, c *swarm.ContainerSpec) {
	if c == nil {
		return
	}
	for _, ref := range c.Secrets {
		if o, ok := tx.Base().Secrets.Get(ref.SecretID); ok && !Marked(o.Spec.Labels) {
			markSecret(tx, o, labelspec.AdminOnly, toChange)
		}
	}
	for _, ref := range c.Configs {
		if o, ok := tx.Base().Configs.Get(ref.ConfigID); ok && !Marked(o.Spec.Labels) {
			o = object.Copy(o)
			o.Spec.Labels = withLabel(o.Spec.Labels, labelspec.AdminOnly, toChange)
			tx.Update(o)
		}
	}
}
