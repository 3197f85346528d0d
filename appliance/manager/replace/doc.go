// Package replace decides when the task of a slot is replaced: after it has ended, and in an update.
//
// The part in restart*.go decides whether and when a task that ended is replaced, and when its
// replacement may start.
//
// It keeps no state: earlier attempts are counted from the tasks in the store, which
// the reaper keeps for as long as they count. So a new leader decides exactly as the
// old one would have.
//
// The part in update*.go decides which slots of a service are updated to its new revision next, and
// computes the status of the update.
//
// It keeps no state: the progress of an update is read from the tasks that it created,
// so a new leader continues where the old one stopped. The orchestrator replaces the
// slots that the updater returns. A failed update pauses or is rolled back, as the service
// is configured; a failed rollback always pauses. A task that stays in one state for an
// hour before it runs counts as failed.
package replace
