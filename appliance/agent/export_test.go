package agent

import (
	"maps"
	"slices"
)

// What the table of transitions is tested by.
var (
	Step     = step
	ErrIdle  = errIdle
	ErrAgain = errAgain
)

// Tasks returns the IDs of the node's tasks, sorted.
func (a *Agent) Tasks() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Sorted(maps.Keys(a.workers))
}
