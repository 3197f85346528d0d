package backupspec

// If a volume loses its data by accident, its next backups still succeed, and retention would replace the good backups
// with them. This file recognizes such a backup by comparing its size with that of an earlier one.

const (
	// A backup is suspect if it has less than 1/fraction of the earlier one's bytes or files. A database that recycles
	// its log can halve, so a threshold of one half would raise false alarms.
	fraction = 4
	// An earlier backup below leastSize or leastFiles is too small to compare: an ordinary change can remove most of it.
	leastSize  = 512
	leastFiles = 100
)

// Content is the amount of data in a backup.
type Content struct {
	Files, Size int64
	// Dump is set for the output of a command.
	Dump bool
}

// Shrunk reports whether a backup is so small that the volume has probably lost its data. before is the last backup that
// was considered good, or the zero value.
func (c Content) Shrunk(before Content) bool {
	switch {
	case c.Size == 0:
		return c.Dump || before.Size > 0
	case c.Dump != before.Dump:
		return false // not comparable: a dump has no indexes, and may be much smaller than the files
	}
	fewerBytes := before.Size >= leastSize && c.Size < before.Size/fraction
	fewerFiles := before.Files >= leastFiles && c.Files < before.Files/fraction
	return fewerBytes || fewerFiles
}
