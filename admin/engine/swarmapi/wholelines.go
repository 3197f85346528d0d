package swarmapi

import (
	"bytes"
	"iter"

	"skep/admin/engine/httpapi"
	"skep/exec/logline"
)

// maxLine is the size up to which wholeLines joins the pieces.
const maxLine = 1 << 20

// wholeLines joins the pieces of long lines. Clients put the task's name in front of every frame
// of a service's log.
func wholeLines(lines iter.Seq2[logline.Line, error]) iter.Seq2[logline.Line, error] {
	return func(yield func(logline.Line, error) bool) {
		begun := map[bool]logline.Line{} // by LogLine.Stderr
		flush := func() bool {
			for _, line := range begun {
				if !yield(line, nil) {
					return false
				}
			}
			clear(begun)
			return true
		}
		for line, err := range lines {
			if err != nil && !flush() {
				return
			}
			split := err == nil && len(line.Text) >= httpapi.LongLine && !bytes.HasSuffix(line.Text, []byte("\n"))
			if first, ok := begun[line.Stderr]; ok {
				delete(begun, line.Stderr)
				line.Time, line.Text = first.Time, append(first.Text, line.Text...)
			} else if split {
				line.Text = bytes.Clone(line.Text)
			}
			if split && len(line.Text) < maxLine {
				begun[line.Stderr] = line
			} else if !yield(line, err) {
				return
			}
		}
		flush()
	}
}
