package compose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/docker/cli/cli/compose/types"
	"github.com/docker/go-units"

	"skep/store/warning"
)

// maxFailures limits how many errors in the files are reported at once.
const maxFailures = 20

// report collects the errors and warnings from reading a project, each with its file and line. Reading continues after
// an error, so that the user sees all of them at once.
type report struct {
	// places has the positions of the keys in all files read so far.
	places   *place
	failures []error
	warnings warning.List
	// lenient is set for a Swarm stack file. It makes [report.rejectInProject] only warn.
	lenient bool
}

func (r *report) failed() error {
	return errors.Join(r.failures[:min(len(r.failures), maxFailures)]...)
}

func (r *report) fail(at keyPath, format string, args ...any) {
	r.failures = append(r.failures, r.places.errorf(at, format, args...))
}

// warn adds a warning about a key that is shown once. Its subject is the key, wherever that is in the files.
func (r *report) warn(at keyPath, code warning.Code, format string, args ...any) {
	r.warnOfItem(at, "", code, format, args...)
}

// warnOfItem is [report.warn] for one of several things below a key, which each get a warning of their own.
func (r *report) warnOfItem(at keyPath, item string, code warning.Code, format string, args ...any) {
	r.warnings = append(r.warnings, warning.Once(code, at.to(item).subject(), "%s: %s", r.places.name(at), fmt.Sprintf(format, args...)))
}

// sortedWarnings returns the warnings, with those that are shown once sorted by their texts and without duplicates.
func (r *report) sortedWarnings() warning.List {
	always, once := r.warnings.Split()
	slices.SortStableFunc(once, func(a, b warning.Warning) int { return cmp.Compare(a.Text, b.Text) })
	return append(always, slices.CompactFunc(once, func(a, b warning.Warning) bool { return a.Text == b.Text })...)
}

// warnIgnored warns that a key is ignored. It is for keys that the stack works without.
func (r *report) warnIgnored(at keyPath, why string) {
	r.warn(at, warning.KeyIgnored, "it has no effect: %s", why)
}

// warnAlways is like [report.warnIgnored], but the warning is shown at every deploy and not just the first.
func (r *report) warnAlways(at keyPath, why string) {
	r.warnings = append(r.warnings, warning.New(warning.UnsafeKeyIgnored, at.subject(), "%s: it has no effect: %s", r.places.name(at), why))
}

// rejectInProject is for an unsupported key that the stack would not work without. It is an error in a Compose project.
// In a Swarm stack file it is only a warning, because Docker would deploy that file.
func (r *report) rejectInProject(at keyPath, why string) {
	if r.lenient {
		r.warnIgnored(at, why)
	} else {
		r.reject(at, why)
	}
}

// reject reports an unsupported key as an error, in both kinds of stacks.
func (r *report) reject(at keyPath, why string) { r.fail(at, "cannot deploy this setting: %s", why) }

// scalarText returns a value as a string. It reports an error if the value is a list or a mapping.
func (r *report) scalarText(v any, at keyPath) string {
	s, ok := scalar(v)
	if !ok && v != nil {
		r.fail(at, "it must be a string or a number")
	}
	return s
}

func (r *report) number(s string, at keyPath) uint64 {
	n, err := strconv.ParseUint(s, 10, 63)
	if err != nil {
		r.fail(at, "%.100q is not a whole number", s)
	}
	return n
}

func (r *report) size(s string, at keyPath) types.UnitBytes {
	n, err := units.RAMInBytes(cmp.Or(s, "0"))
	if err != nil {
		r.fail(at, "%.100q is not a size such as 64m", s)
	}
	return types.UnitBytes(n)
}

// catchPanic calls f, and turns a panic into an error. The Compose libraries panic on some values of the wrong type.
func catchPanic(f func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("a value has the wrong type: %v", cause)
		}
	}()
	return f()
}
