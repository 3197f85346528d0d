// Package manager runs the duties of the leading manager: the loops that turn
// services into tasks on nodes, and the dispatcher that sends nodes their tasks.
//
// A manager leads while [Manager.Run] runs. All loops start with Run, the first
// error ends Run, and no loop outlives it. The loops share only the store. Each
// examines the whole store when it starts, and so completes what a former leader
// left unfinished.
//
// The file level.go raises the swarm's format level long after its managers were updated.
//
// A raised level ends the way back to the earlier version. A feature that needs the level raises it
// at once ([store.Tx.Require]). Without one, the leader waits until it has seen every manager at the
// new level for a week. It does not store that time, since the old format has no place for it: a new
// leader waits anew.
package manager
