package labelspec

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
)

// Hook is a command that runs in a task's container. The labels [PostStart] and [PreStop] have JSON arrays of them.
type Hook struct {
	Command    []string `json:"command"`
	User       string   `json:"user,omitempty"`
	Privileged bool     `json:"privileged,omitempty"`
	WorkingDir string   `json:"working_dir,omitempty"`
	// Environment has items of the form NAME=VALUE.
	Environment []string `json:"environment,omitempty"`
}

// Hooks parses the value of [PostStart] or [PreStop].
func Hooks(value string) (hooks []Hook, _ error) {
	if strings.TrimSpace(value) == "" {
		return nil, nil
	}
	d := json.NewDecoder(strings.NewReader(value))
	d.DisallowUnknownFields()
	if d.Decode(&hooks) != nil || !errors.Is(d.Decode(new(any)), io.EOF) {
		return nil, wrong(value, `[{"command":["PROGRAM","ARGUMENT"]}], with optional user, privileged, working_dir and environment`)
	}
	for i, h := range hooks {
		if err := h.Check(); err != nil {
			return nil, fmt.Errorf("hook %d: %w", i+1, err)
		}
	}
	return hooks, nil
}

// Check refuses a hook that no container could run.
func (h Hook) Check() error {
	lacksName := func(variable string) bool { return variable == "" || variable[0] == '=' }
	switch {
	case len(h.Command) == 0 || h.Command[0] == "":
		return errors.New("it needs a command")
	case h.WorkingDir != "" && !path.IsAbs(h.WorkingDir):
		return fmt.Errorf("its working_dir %.80q must be an absolute path", h.WorkingDir)
	case slices.ContainsFunc(h.Environment, lacksName):
		return errors.New("its environment has a variable without a name: write NAME=VALUE")
	}
	return nil
}

// HasPrivilegedHook reports whether a container's labels ask for a hook with all capabilities.
func HasPrivilegedHook(labels map[string]string) bool {
	postStart, _ := Hooks(labels[PostStart]) // [Apply] refuses a wrong label
	preStop, _ := Hooks(labels[PreStop])
	return slices.ContainsFunc(slices.Concat(postStart, preStop), func(h Hook) bool { return h.Privileged })
}

// HookLabels returns those of [PostStart] and [PreStop] that a container's labels have.
func HookLabels(labels map[string]string) []string {
	return slices.DeleteFunc([]string{PostStart, PreStop}, func(label string) bool { return labels[label] == "" })
}
