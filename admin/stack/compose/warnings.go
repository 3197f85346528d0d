package compose

import (
	"github.com/docker/cli/cli/compose/interpolation"

	"skep/admin/stack"
)

// Warnings returns the warnings of [Read] whose causes a file loses when it is loaded: variables that
// are not set, and addresses in ports. It leaves mistakes to the loader.
func Warnings(text string, variables map[string]string) []string {
	r := &reader{req: stack.Request{Variables: variables}, defaulted: withDefaults(text)}
	if file, err := r.budget.parse(text); err == nil && r.checkPorts(file) == nil {
		_, _ = interpolation.Interpolate(file, interpolation.Options{LookupValue: r.variable})
	}
	return r.out.Warnings
}
