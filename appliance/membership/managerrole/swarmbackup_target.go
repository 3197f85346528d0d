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

// replacedTargets returns the secrets that get the text of the target from which the backup was
// read. That target may be a copy, or have new keys, so the swarm must not go on with the old text.
//
// name is the secret to which the backup was made. Backups of earlier versions do not say that.
// Their secret is the one with the same password, and of several the one with the same address.
func replacedTargets(snap *store.Snapshot, name string, text []byte) ([]targetSecret, error) {
	from, err := backupspec.ParseTarget(text)
	if err != nil {
		return nil, err
	}
	all := targetSecrets(snap)
	only := func(list []targetSecret, is func(targetSecret) bool) []targetSecret {
		return slices.DeleteFunc(slices.Clone(list), func(s targetSecret) bool { return !is(s) })
	}
	at := func(t backupspec.Target) func(targetSecret) bool {
		return func(s targetSecret) bool { return s.target.String() == t.String() }
	}
	candidates := only(all, func(s targetSecret) bool { return s.target.Password == from.Password })
	if name != "" {
		candidates = only(all, func(s targetSecret) bool { return s.Spec.Name == name })
	} else if unmoved := only(candidates, at(from)); len(unmoved) > 0 {
		candidates = unmoved
	}
	if len(candidates) == 0 || len(only(candidates, at(candidates[0].target))) < len(candidates) {
		return nil, fmt.Errorf("say with --secret which of the swarm's targets this one stands for: %s", strings.Join(namesOf(all), ", "))
	}
	// Several stacks may each have a secret for the same place.
	return only(all, at(candidates[0].target)), nil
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

// isSaved reports whether the swarm makes backups to a target.
func isSaved(snap *store.Snapshot, name string) bool {
	b, ok := snap.StateBackups.Get(name)
	return ok && b.Schedule != volumes.SwarmBackupOff || volumes.VolumeTargets(snap)[name]
}
