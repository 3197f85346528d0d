package volumes

import (
	"fmt"
	"maps"

	"skep/store"
)

// merged returns the options of a record after those of its mount have changed from former to given.
// An option that is the same in both, or in neither, stays as skep volume update has left it.
func merged(record, former, given map[string]string) map[string]string {
	options := maps.Collect(maps.All(record))
	for key := range former {
		if _, stays := given[key]; !stays {
			delete(options, key)
		}
	}
	for key, value := range given {
		if was, had := former[key]; had && was == value {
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
		if _, named := given[key]; !named && lackingBase(options, key) != "" {
			delete(options, key)
		}
	}
	return options
}

// EndedProtection returns a warning for each volume to which edits leave no backups or fewer copies.
func EndedProtection(s *store.Snapshot, edits []*Edit) (warnings []string) {
	for _, e := range edits {
		if e.Old == nil {
			continue
		}
		name, before, after := e.Old.Name, OptionsOf(e.Old), OptionsOf(e.New)
		if before.Backup != "" && after.Backup == "" {
			warnings = append(warnings, fmt.Sprintf("the backups of volume %s end%s, because its mount no longer has the option backup: "+
				"to keep them, run skep volume update %[1]s -o backup=%[3]s", name, withSwarmBackups(s, edits, e.Old.Target), before.Backup))
		}
		if after.Copies < before.Copies {
			warnings = append(warnings, fmt.Sprintf("volume %s loses standby copies, because its option copies goes from %d to %d: "+
				"to keep them, run skep volume update %[1]s -o copies=%[2]d", name, before.Copies, after.Copies))
		}
		if before.Failover && !after.Failover && after.Copies > 1 {
			warnings = append(warnings, fmt.Sprintf("volume %s no longer fails over by itself: to keep that, run skep volume update %[1]s -o failover=auto", name))
		}
	}
	return warnings
}

// withSwarmBackups returns the words to add if the swarm's own backups to a target end with the edits.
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
	return ", and with them those of the swarm to " + target
}
