// Package backupspec parses the backup settings that users write: the backup target, which says where backups are
// stored ([ParseTarget]), and the retention policy ([ParseKeep]). It also detects backups that have succeeded but are
// probably missing data ([Content.Shrunk], [Content.Gaps]).
package backupspec

import (
	"fmt"
	"strconv"
	"strings"
)

// DefaultKeep is the retention of backups for which none is given. It keeps the latest few, so that a
// backup made after an accident does not displace that day's good one.
const DefaultKeep = "5,7d,4w,6m"

// Keep says which backups are kept, as restic's --keep options do: the Last ones, and the last of
// each of so many hours, days, weeks, months and years that have one. The zero value keeps all.
type Keep struct{ Last, Hours, Days, Weeks, Months, Years int }

// ParseKeep reads a retention such as "3,7d,4w,6m", or "all".
func ParseKeep(text string) (Keep, error) {
	var k Keep
	if strings.TrimSpace(text) == "all" {
		return k, nil
	}
	units := map[string]*int{"": &k.Last, "h": &k.Hours, "d": &k.Days, "w": &k.Weeks, "m": &k.Months, "y": &k.Years}
	for part := range strings.SplitSeq(text, ",") {
		part = strings.TrimSpace(part)
		unit := strings.TrimLeft(part, "0123456789")
		n, err := strconv.ParseUint(strings.TrimSuffix(part, unit), 10, 16)
		field := units[unit]
		if err != nil || n == 0 || field == nil {
			return Keep{}, fmt.Errorf("%q is not a count from 1 to 65535, alone or with h, d, w, m or y (hourly to yearly backups to keep): write for example %s, or all", part, DefaultKeep)
		}
		if *field != 0 {
			return Keep{}, fmt.Errorf("%q repeats an earlier unit", part)
		}
		*field = int(n)
	}
	return k, nil
}
