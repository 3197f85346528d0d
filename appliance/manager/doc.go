// Package manager runs the duties of the leading manager: the loops that turn
// services into tasks on nodes, and the dispatcher that sends nodes their tasks.
//
// A manager leads while [Manager.Run] runs. All loops start with Run, the first
// error ends Run, and no loop outlives it. The loops share only the store. Each
// examines the whole store when it starts, and so completes what a former leader
// left unfinished.
//
// The file level.go raises the swarm's format level, the version of the objects that the store may
// contain. Once the level is raised, the managers cannot be downgraded. So the leader waits until every
// manager has supported the new level for a week, unless a user turns on a feature that needs it sooner
// ([store.Tx.Require]). The old format has no field for the start of that week, so a new leader restarts the wait.
package manager
