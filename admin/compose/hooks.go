package compose

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/api"
	"skep/store/labelspec"
	"skep/store/object"
)

// hooksLevel is the first format level whose managers know the labels for hooks.
const hooksLevel object.Format = 7

// hooksLabel returns the label's value for post_start or pre_stop.
func hooksLabel(r *report, v any, at keyPath) string {
	list, isList := v.([]any)
	if v != nil && !isList {
		r.fail(at, "expected a list of hooks, such as [{command: ./setup.sh}]")
	}
	if len(list) == 0 {
		return ""
	}
	var hooks []labelspec.Hook
	for i, item := range list {
		h := readHook(r, section(item), at)
		if err := h.Check(); err != nil {
			r.fail(at, "hook %d: %w", i+1, err)
			return ""
		}
		hooks = append(hooks, h)
	}
	var out strings.Builder
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false) // stack diff shows the commands
	_ = e.Encode(hooks)    // texts cannot fail
	return strings.TrimSpace(out.String())
}

func readHook(r *report, keys map[string]any, at keyPath) (h labelspec.Hook) {
	for _, key := range sortedKeys(keys) {
		switch value := keys[key]; {
		case value == nil, strings.HasPrefix(key, "x-"):
		case key == "command":
			h.Command = hookCommand(r, value, at.to(key))
		case key == "user":
			h.User = r.scalarText(value, at.to(key))
		case key == "working_dir":
			h.WorkingDir = r.scalarText(value, at.to(key))
		case key == "environment":
			h.Environment = hookEnvironment(r, value, at.to(key))
		case key == "privileged":
			is, err := parseBool(text(value))
			if h.Privileged = is == true; err != nil {
				r.fail(at.to(key), "%.100q is not true or false", text(value))
			}
		default:
			r.fail(at.to(key), "unknown key: a hook has command, user, privileged, working_dir and environment")
		}
	}
	return h
}

func hookCommand(r *report, v any, at keyPath) (words []string) {
	if line, isLine := v.(string); isLine {
		words, _ = splitCommand(r, line, at)
		return words
	}
	for _, word := range items(v) {
		words = append(words, r.scalarText(word, at))
	}
	return words
}

func hookEnvironment(r *report, v any, at keyPath) (list []string) {
	variables, ok := pairs(v)
	if !ok {
		r.fail(at, "expected a mapping, or a list of NAME=VALUE")
	}
	for _, name := range sortedKeys(variables) {
		if value := variables[name]; value == nil {
			list = append(list, name) // as in docker exec, this unsets it
		} else {
			list = append(list, name+"="+r.scalarText(value, at.to(name)))
		}
	}
	return list
}

// checkHookLevel refuses hooks while a manager is too old for them. It would store their labels, and run nothing.
func checkHookLevel(r *report, s *types.ServiceConfig, known *api.StackSwarm) {
	if known == nil || len(labelspec.HookLabels(s.Labels)) == 0 {
		return
	}
	for _, n := range known.Nodes {
		if n.ManagerStatus != nil && object.FormatOf(&n.Description) < hooksLevel {
			r.fail(keyPath{"services", s.Name}, "manager %s is too old for post_start and pre_stop: upgrade it", cmp.Or(n.Description.Hostname, n.ID))
			return
		}
	}
}
