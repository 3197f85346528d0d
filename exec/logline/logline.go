// Package logline defines the types for a line of a container's log and for the queries that select lines.
package logline

import (
	"fmt"
	"time"
)

// Query says which lines of a log are wanted.
type Query struct {
	Stdout, Stderr bool
	Follow         bool
	// Since and Until bound the lines' times; zero means no bound.
	Since, Until time.Time
	// Tail is the number of last lines wanted; negative means all.
	Tail int
}

// Line is one line (or a part of a long one) that a container wrote.
type Line struct {
	Time   time.Time
	Stderr bool
	// Text holds the newline, unless the line goes on in the next Line.
	Text []byte
}

// Warning makes the line that reports a missing part of a log.
func Warning(at time.Time, missing error) Line {
	return Line{Time: at, Stderr: true, Text: fmt.Appendf(nil, "warning: incomplete log stream: %v\n", missing)}
}
