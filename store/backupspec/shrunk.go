package backupspec

const (
	// fraction is the part of a backup below which the next one is suspect. A database that
	// recycles its log can halve, so half would raise false alarms.
	fraction = 4
	// Below leastSize and leastFiles, ordinary changes are as large as the whole.
	leastSize  = 512
	leastFiles = 100
)

// Content is what a backup holds.
type Content struct {
	Files, Size int64
	// Dump is set for the output of a command.
	Dump bool
}

// Shrunk reports whether a backup holds so little that it is probably not the data. before is the
// last backup that was taken as right, or the zero value.
func (c Content) Shrunk(before Content) bool {
	switch {
	case c.Size == 0:
		return c.Dump || before.Size > 0
	case c.Dump != before.Dump:
		return false // a dump has no indexes, and may be a small part of the files
	}
	fewerBytes := before.Size >= leastSize && c.Size < before.Size/fraction
	fewerFiles := before.Files >= leastFiles && c.Files < before.Files/fraction
	return fewerBytes || fewerFiles
}
