package managerrole

import (
	"fmt"
	"slices"
	"strings"

	"skep/store"
	"skep/store/backupspec"
	"skep/store/object"
	"skep/store/volumes"
)

// A backup target, such as a bucket, is described by a secret with its address and its keys. That secret is part of
// the swarm's state, so a restore brings back its old content. But the user may be restoring from a copy of the
// target, or with new keys, and the swarm must then go on with those. This file finds the secrets that stand for the
// target which the restore reads, and replaces their content.

// targetSecret is a secret of the state that describes a backup target.
type targetSecret struct {
	*object.Secret
	target backupspec.Target
}

func targetSecrets(snap *store.Snapshot) (all []targetSecret) {
	for s := range snap.Secrets.All() {
		_, ofState := snap.StateBackups.Get(s.Spec.Name)
		if t, err := backupspec.ParseTarget(s.Spec.Data); err == nil && (ofState || volumes.IsTarget(snap, s.Spec.Name)) {
			all = append(all, targetSecret{s, t})
		}
	}
	slices.SortFunc(all, func(a, b targetSecret) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	return all
}

// replacedTargets returns the secrets that are to get text, the description of the target from which the backup was
// read.
//
// name is the secret to which the backup was made. A backup may not record it. The secret is then
// the one with the same password, or among several, the one with the same address. It is an error if no secret
// matches, or if the matches are for different places.
func replacedTargets(snap *store.Snapshot, name string, text []byte) ([]targetSecret, error) {
	from, err := backupspec.ParseTarget(text)
	if err != nil {
		return nil, err
	}
	all := targetSecrets(snap)
	filter := func(list []targetSecret, is func(targetSecret) bool) []targetSecret {
		return slices.DeleteFunc(slices.Clone(list), func(s targetSecret) bool { return !is(s) })
	}
	sameAddress := func(t backupspec.Target) func(targetSecret) bool {
		return func(s targetSecret) bool { return s.target.String() == t.String() }
	}
	candidates := filter(all, func(s targetSecret) bool { return s.target.Password == from.Password })
	if name != "" {
		candidates = filter(all, func(s targetSecret) bool { return s.Spec.Name == name })
	} else if unmoved := filter(candidates, sameAddress(from)); len(unmoved) > 0 {
		candidates = unmoved
	}
	isUnique := len(candidates) > 0 && len(filter(candidates, sameAddress(candidates[0].target))) == len(candidates)
	if !isUnique {
		return nil, fmt.Errorf("cannot tell which of the swarm's backup targets you are restoring from; specify its secret with --secret: %s", strings.Join(namesOf(all), ", "))
	}
	// Several stacks may each have a secret for the same place.
	return filter(all, sameAddress(candidates[0].target)), nil
}

func namesOf(secrets []targetSecret) (names []string) {
	for _, s := range secrets {
		names = append(names, s.Spec.Name)
	}
	return names
}

// retarget gives secrets the text of a target.
func retarget(tx *store.Tx, secrets []targetSecret, text []byte) {
	for _, s := range secrets {
		replaced := object.Copy(s.Secret)
		replaced.Spec.Data = slices.Clone(text)
		tx.Update(replaced)
	}
}

// isSaved reports whether the swarm makes backups, of its state or of volumes, to the target in the secret name.
func isSaved(snap *store.Snapshot, name string) bool {
	b, ok := snap.StateBackups.Get(name)
	return ok && b.Schedule != volumes.SwarmBackupOff || volumes.VolumeTargets(snap)[name]
}
