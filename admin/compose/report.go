package compose

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"

	"github.com/docker/cli/cli/compose/types"
	"github.com/docker/go-units"
)

// maxFailures limits the mistakes that one error names.
const maxFailures = 20

// report collects the mistakes and warnings of one reading, each with its file and line. The reading goes on after
// a mistake, so that the user learns of all at once.
type report struct {
	// places are those of all files so far.
	places           *place
	failures         []error
	warnings, alerts []string
	// lenient makes [report.refuse] only warn.
	lenient bool
}

func (r *report) failed() error {
	return errors.Join(r.failures[:min(len(r.failures), maxFailures)]...)
}

func (r *report) fail(at keyPath, format string, args ...any) {
	r.failures = append(r.failures, r.places.errorf(at, format, args...))
}

func (r *report) warn(at keyPath, format string, args ...any) {
	r.warnings = append(r.warnings, r.places.name(at)+": "+fmt.Sprintf(format, args...))
}

// ignore names what is left out although the stack works without it.
func (r *report) ignore(at keyPath, why string) { r.warn(at, "it has no effect: %s", why) }

// alert is [report.ignore] for what every deploy has to say again.
func (r *report) alert(at keyPath, why string) {
	r.alerts = append(r.alerts, r.places.name(at)+": it has no effect: "+why)
}

// refuse names what the stack would not work without. A stack file is deployed all the same, as it is by Docker.
func (r *report) refuse(at keyPath, why string) {
	if r.lenient {
		r.ignore(at, why)
	} else {
		r.forbid(at, why)
	}
}

// forbid refuses a key in both kinds of stacks.
func (r *report) forbid(at keyPath, why string) { r.fail(at, "it cannot be deployed: %s", why) }

// word returns a value that must be neither a list nor a mapping.
func (r *report) word(v any, at keyPath) string {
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

// guarded returns the error of f. The libraries panic at some values of a wrong type.
func guarded(f func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("a value has the wrong type: %v", cause)
		}
	}()
	return f()
}
