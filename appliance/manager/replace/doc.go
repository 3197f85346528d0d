// Package replace decides when the task of a slot, which is one replica of a service, is replaced: after the task has
// ended, and in a rolling update. It only decides; the orchestrator creates and stops the tasks.
//
// The files restart*.go decide whether and when a task that ended is replaced, and when its replacement may start.
// Earlier attempts are counted from the tasks in the store, which the reaper keeps for as long as they count.
//
// The files update*.go decide which slots of a service are updated to its new revision next, and compute the status
// of the update. Its progress is read from the tasks that it created. A failed update pauses or is rolled back, as
// the service is configured; a failed rollback always pauses. A task that stays in one state for an hour before it
// runs counts as failed.
//
// The package keeps no state of its own, so a new leader decides exactly as the old one would have.
package replace
