package release

import (
	"fmt"
	"slices"
	"strings"

	"skep/store/object"
)

// Going back must not make things worse. An old version may be unable to start, as a database is after a newer one has
// converted its files. Its service then retreats: it returns to what it ran before the rollback.

// retreat gives each service that fails in a rollback a new step, with the spec that it ran before, and reports whether
// there was one. The release goes on until those run, and then fails with the error that is noted here.
func (s State) retreat(r *object.Release, statuses map[string]serviceStatus) (hasSteps bool) {
	for _, step := range judged(r) {
		status := statuses[step.Name]
		hasTried := step.Action == object.StepUpdate && step.Sent
		hasRetreated := step.Fails
		if !hasTried || hasRetreated || status.condition < silent {
			continue
		}
		ran := s.ranBefore(r, step.Name)
		if ran == nil || same(*ran.Spec, *step.Spec) {
			continue
		}
		r.Error = strings.TrimSpace(fmt.Sprintf("%s\nservice %s does not start in its old version, and returns to what it ran: %s", r.Error, step.Name, status.state))
		r.Since = s.newestTaskVersion()
		*step = object.ReleaseStep{
			Name: step.Name, Action: object.StepUpdate, Spec: object.Copy(ran.Spec), Auth: ran.Auth, Restricted: ran.Restricted,
			Before: digest(s.Service(step.Name).Spec), Fails: true, Task: status.culprit,
		}
		hasSteps = true
	}
	return hasSteps
}

// ranBefore returns the newest step before release r with which a service has run, or nil.
func (s State) ranBefore(r *object.Release, service string) *object.ReleaseStep {
	for _, earlier := range slices.Backward(s.History) {
		if earlier.Number >= r.Number || specIn(earlier, service) == nil {
			continue
		}
		if step := earlier.Step(service); !step.Unsent() && !step.Fails {
			return step
		}
	}
	return nil
}
