package volumeapi

import (
	"fmt"
	"time"

	"skep/admin/api"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// lostHomeNotes tell a user who is about to restore the backup b, because the home of v is lost, that the home may only
// be disconnected, and that a copy has newer data. If the home works, the user wants older data, and there are none.
func lostHomeNotes(s *store.Snapshot, v *object.Volume, b object.Backup, now time.Time) (notes []string) {
	if !volumes.Lost(s, v) || s.Rehearsal() {
		return nil
	}
	taken := b.Taken
	if last := v.Backup.Last; last != nil && last.ID == b.ID {
		taken = last.Taken // the leader corrects this time if the clock was wrong
	}
	for _, c := range v.Copies {
		isEmpty := c.Measured && c.Files == 0
		if !volumes.Usable(c) || c.Taken <= taken || isEmpty {
			continue
		}
		node := volumes.NodeName(s, c.Node)
		note := fmt.Sprintf("%s has a copy that is %s old, and newer than this backup. ", node, api.Age(now, instant(c.Taken)))
		switch {
		case !volumes.Up(s, c.Node):
			note += "To use it instead, bring that node back, and run 'skep volume promote " + v.Name + "'."
		case volumes.Away(s, v.Home):
			note += "To use it instead, run 'skep volume promote " + v.Name + "' once the home node is down."
		default:
			note += "To use that data instead, run: skep volume promote " + v.Name
		}
		notes = append(notes, note)
	}
	if home := unreached(s, v); home != "" {
		notes = append(notes, fmt.Sprintf("If %s is only disconnected, its task still serves requests and writes data there. Switch that machine off first.", home))
	}
	return notes
}
