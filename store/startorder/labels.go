// Package startorder decides what a service's new tasks wait for: other services (skep.after), and
// its own pre-deploy command (skep.pre-deploy).
//
// The API checks the labels and stores their meaning in [object.Service.Order]. Everything else reads only that field,
// so a label that was stored without that check has no effect. All functions decide from a snapshot; the orchestrator
// carries the decisions out.
package startorder

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
)

const (
	stackLabel     = "com.docker.stack.namespace"
	defaultTimeout = "30m"
	maxAfter       = 100
)

func invalid(label, format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, "label "+label+": "+format, args...)
}

// parse returns the order that the labels of a spec ask for, or nil.
func parse(spec *swarm.ServiceSpec) (order *object.StartOrder, err error) {
	var o object.StartOrder
	if o.After, err = parseAfter(spec.Labels[labelspec.After]); err != nil {
		return nil, err
	}
	if o.Command, o.Timeout, err = parsePreDeploy(spec); err != nil {
		return nil, err
	}
	if len(o.After)+len(o.Command) > 0 {
		order = &o
	}
	return order, nil
}

func parseAfter(text string) (names []string, err error) {
	const want = `want names of services, such as db,cache or ["db", "cache"]`
	switch text = strings.TrimSpace(text); {
	case text == "":
	case !strings.HasPrefix(text, "["):
		names = strings.Split(text, ",")
	case json.Unmarshal([]byte(text), &names) != nil:
		return nil, invalid(labelspec.After, "%q is not a JSON array of strings: %s", text, want)
	}
	if len(names) > maxAfter {
		return nil, invalid(labelspec.After, "it names %d services, and at most %d are allowed", len(names), maxAfter)
	}
	for i, name := range names {
		names[i] = strings.TrimSpace(name)
		if names[i] == "" || strings.ContainsFunc(names[i], notInNames) {
			return nil, invalid(labelspec.After, "%q is not a valid service name: %s", name, want)
		}
	}
	return names, nil
}

func notInNames(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.", r)
}

func parsePreDeploy(spec *swarm.ServiceSpec) (command []string, timeout time.Duration, err error) {
	text, limit := strings.TrimSpace(spec.Labels[labelspec.PreDeploy]), spec.Labels[labelspec.PreDeployTimeout]
	switch {
	case text == "" && limit != "":
		return nil, 0, invalid(labelspec.PreDeployTimeout, "it needs the label %s", labelspec.PreDeploy)
	case text == "":
		return nil, 0, nil
	case object.IsJob(spec.Mode):
		return nil, 0, invalid(labelspec.PreDeploy, "a job cannot have a pre-deploy command: make the command a separate job, and list that job in %s", labelspec.After)
	}
	if timeout, err = time.ParseDuration(cmp.Or(limit, defaultTimeout)); err != nil || timeout < time.Second {
		return nil, 0, invalid(labelspec.PreDeployTimeout, "%q is not a duration of a second or more, such as 90s or 2h", limit)
	}
	command, err = parseCommand(text)
	return command, timeout, err
}

// parseCommand leaves a test such as "[ -f x ]" to the shell.
func parseCommand(text string) (command []string, err error) {
	rest, bracket := strings.CutPrefix(text, "[")
	test := strings.HasPrefix(rest, " ") || strings.HasPrefix(rest, "[ ")
	switch {
	case !bracket, test && !json.Valid([]byte(text)) && !strings.Contains(rest, `",`):
		command = []string{"sh", "-c", text}
	case json.Unmarshal([]byte(text), &command) != nil:
		command = nil
	}
	if len(command) == 0 || command[0] == "" || slices.ContainsFunc(command, func(arg string) bool { return strings.Contains(arg, "\x00") }) {
		return nil, invalid(labelspec.PreDeploy, `%q is neither a command for sh -c nor a JSON array of strings, such as ["app", "migrate"]`, text)
	}
	return command, nil
}

// changesCommand reports whether two specs differ in the pre-deploy command or its time limit.
func changesCommand(a, b *swarm.ServiceSpec) bool {
	return a.Labels[labelspec.PreDeploy] != b.Labels[labelspec.PreDeploy] || a.Labels[labelspec.PreDeployTimeout] != b.Labels[labelspec.PreDeployTimeout]
}
