package volumes

import (
	"maps"

	"skep/store"
	"skep/store/object"
	"skep/store/warning"
)

// A volume's options, such as copies and backup, come from two sources: the mounts in services' specs, and "skep volume
// update". This file merges a changed mount into the stored options, and warns if the change leaves the data less
// protected.

// merged is a three-way merge. It returns a volume's stored options, record, after the options of its mount have changed
// from former to given. An option that the mount has not changed keeps its stored value, which a user may have set by
// hand.
func merged(record, former, given map[string]string) map[string]string {
	options := maps.Collect(maps.All(record))
	for key := range former {
		if _, stays := given[key]; !stays {
			delete(options, key)
		}
	}
	for key, value := range given {
		if formerValue, had := former[key]; had && formerValue == value {
			continue
		}
		options[key] = value
		// An option can depend on another, as failover does on copies. If a user has turned that base option
		// off by hand, the mount's value for it applies again.
		if base := lackingBase(options, key); given[base] != "" {
			options[base] = given[base]
		}
	}
	// An option that a user has added by hand is dropped when its base option, such as backup, is gone.
	for key := range options {
		if _, named := given[key]; !named && lostBase(record, options, key) {
			delete(options, key)
		}
	}
	return options
}

// lostBase reports whether a change of options takes away the one that key needs. If that was missing before, it comes
// from the swarm's defaults.
func lostBase(before, after map[string]string, key string) bool {
	return lackingBase(after, key) != "" && lackingBase(after, key) != lackingBase(before, key)
}

// KeepProtection takes back the parts of an edit of an existing volume that end its backups or its failover, or leave it
// fewer copies. With keepsTarget it also takes back a change from one backup target to another.
func (e *Edit) KeepProtection(keepsTarget bool) error {
	edited := e.New.Options
	options := maps.Collect(maps.All(edited))
	for key, value := range e.Old.Options {
		_, stays := edited[key]
		wentWithItsBase := lostBase(e.Old.Options, edited, key) || key == "every" && ownOptions(e.New).Copies == 1
		if !stays && (key == "backup" || key == "failover" || wentWithItsBase) {
			options[key] = value
		}
	}
	if ownOptions(e.New).Copies < ownOptions(e.Old).Copies || copiesOf(e.New) < copiesOf(e.Old) {
		delete(options, "copies")
		if copies, had := e.Old.Options["copies"]; had {
			options["copies"] = copies
		}
	}
	if keepsTarget && e.Old.Options["backup"] != "" {
		options["backup"] = e.Old.Options["backup"]
	}
	old := object.Copy(e.Old)
	e.New.Options, e.New.Target, e.New.Backup = old.Options, old.Target, old.Backup
	return e.SetOptions(options)
}

// copiesOf returns how many nodes have v's data by its options, or by default.
func copiesOf(v *object.Volume) int {
	if takesDefaultCopy(v) {
		return 2
	}
	return OptionsOf(v).Copies
}

// EndedProtection returns a warning for each volume that the edits leave without backups, with fewer copies, or without
// automatic failover.
func EndedProtection(s *store.Snapshot, edits []*Edit) (warnings warning.List) {
	for _, e := range edits {
		if e.Old == nil {
			continue
		}
		name := e.Old.Name
		before, after := OptionsOf(e.Old), OptionsOf(e.New)
		if before.Backup != "" && after.Backup == "" {
			warnings = append(warnings, warning.New(warning.BackupsStop, name,
				"the backups of volume %s stop%s, because its mount no longer has the option backup: "+
					"to keep them, run 'skep volume update %[1]s -o backup=%[3]s'", name, withSwarmBackups(s, edits, e.Old.Target), before.Backup))
		}
		// To turn the default copy off takes copies: 1, which needs no warning.
		if copies := copiesOf(e.New); copies < before.Copies {
			warnings = append(warnings, warning.New(warning.CopiesReduced, name,
				"volume %s loses standby copies, because its option copies goes from %d to %d: "+
					"to keep them, run 'skep volume update %[1]s -o copies=%[2]d'", name, before.Copies, copies))
		}
		endsFailover := before.Failover && !after.Failover
		if endsFailover && copiesOf(e.New) > 1 {
			warnings = append(warnings, warning.New(warning.FailoverEnds, name,
				"volume %s no longer fails over automatically: to keep automatic failover, run 'skep volume update %[1]s -o failover=auto'", name))
		}
	}
	return warnings
}

// withSwarmBackups returns a clause for the warning if the edits also end the backups of the swarm's own state to a
// target, and otherwise "". Those go on while any volume has the target, or if a user has asked for them.
func withSwarmBackups(s *store.Snapshot, edits []*Edit, target string) string {
	targets := map[string]string{}
	for v := range s.Volumes.All() {
		targets[v.ID] = v.Target
	}
	for _, e := range edits {
		targets[e.New.ID] = e.New.Target
	}
	for _, other := range targets {
		if other == target {
			return ""
		}
	}
	if b, ok := s.StateBackups.Get(target); ok && b.Chosen {
		return ""
	}
	return ", and so do the backups of the swarm's state to " + target
}
