// Package redact hides the values of variables, which are often passwords. A Compose file can also put a variable into
// a command, a config or the options of a volume, so those are hidden too.
//
// It recognises fields by their names in the API's JSON. It therefore also covers a route that is added later, and a
// reply that an older node has made.
package redact

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strings"

	"skep/store/labelspec"
	"skep/store/object"
)

// Hidden replaces a value.
const Hidden = "***"

// kind says how much of a field stays visible.
type kind int

const (
	visible kind = iota
	// whole is hidden altogether.
	whole
	// variables is a list of NAME=value, whose names stay.
	variables
	// binary is hidden altogether, and must remain base64.
	binary
	// action is that of an event. Those of execs end with a colon and the command.
	action
)

// kindOf returns the kind of the field key, in an object that is the field parent of another.
func kindOf(parent, key string) kind {
	switch key {
	case "Env":
		return variables
	case "Command", "Args", "Cmd", "Entrypoint", "arguments", // "arguments" are those of an exec
		"Test", "Output", // of a health check
		"CreatedBy", "OnBuild", "Description", // instructions of a Dockerfile, in an image and in the build cache
		labelspec.PreDeploy, labelspec.PostStart, labelspec.PreStop:
		return whole
	case "o", "dump", "restore", "verify": // the mount options of a volume, and the commands of its backups
		if parent == "Options" || parent == "Defaults" {
			return whole
		}
	case "Data":
		if parent == "Spec" { // of a config
			return binary
		}
	case "Action", "status":
		return action
	}
	return visible
}

// IsHidden reports whether a field of a spec is hidden. path is as in TaskTemplate.ContainerSpec.Env.NAME.
func IsHidden(path string) bool {
	parent := ""
	for {
		key, rest, hasMore := strings.Cut(path, ".")
		if parent == "Labels" { // the key of a label has dots itself
			key, hasMore = path, false
		}
		if k := kindOf(parent, key); k == whole || k == variables {
			return true
		}
		if !hasMore {
			return false
		}
		parent, path = key, rest
	}
}

// JSON returns one JSON value with its fields hidden.
func JSON(text []byte) ([]byte, error) {
	var v any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber() // a float64 would round large integers
	if err := decoder.Decode(&v); err != nil {
		return nil, err
	}
	value("", v)
	return json.Marshal(v)
}

// value hides the fields within a decoded JSON value, in place. name is the field that v is the value of.
func value(name string, v any) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			value(name, item)
		}
	case map[string]any:
		for key, field := range v {
			k := kindOf(name, key)
			if _, isProgram := v["Args"]; isProgram && key == "Path" { // a whole command line, if its quotes were wrong
				k = whole
			}
			v[key] = hide(k, field)
			value(key, field)
		}
	}
}

// hide returns what is left of a field. It keeps the field's type, so that clients can still decode it.
func hide(k kind, field any) any {
	switch field := field.(type) {
	case []any:
		for i, item := range field {
			field[i] = hide(k, item)
		}
	case string:
		return hideText(k, field)
	}
	return field
}

func hideText(k kind, text string) string {
	switch {
	case text == "":
		return text
	case k == variables:
		return hideAfter(text, "=")
	case k == action && strings.HasPrefix(text, "exec_"):
		return hideAfter(text, ": ")
	case k == action, k == visible:
		return withoutQuotes(text)
	case k == binary:
		return base64.StdEncoding.EncodeToString([]byte(Hidden))
	}
	return Hidden
}

// withoutQuotes ends an error where it begins to quote a command, a variable, or the output of a health check.
func withoutQuotes(text string) string {
	for _, quote := range []string{`exec: "`, `expanding env "`, object.HealthCheckOutput} {
		text = hideAfter(text, quote)
	}
	return text
}

func hideAfter(text, separator string) string {
	if before, _, found := strings.Cut(text, separator); found {
		return before + separator + Hidden
	}
	return text
}
