package api

import (
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// Unknown fields and parameters are ignored, so that newer clients work with older nodes. A request for a dry run is
// the exception: to ignore it would make the change that the caller only wanted to see.

// CheckDryRunParam refuses a query that asks for a dry run in a way that its route would ignore.
func CheckDryRunParam(r *http.Request) error {
	restoresSwarm := strings.Contains(r.Pattern, "/skep/restore") && !strings.HasSuffix(r.Pattern, "/images")
	for key, values := range r.URL.Query() {
		isKnown := restoresSwarm && key == "dryRun"
		if !isKnown && asksForDryRun(key, values[0]) {
			return refuseDryRun("parameter", key)
		}
	}
	return nil
}

// CheckDryRunField refuses a JSON body that asks for a dry run with a field that T lacks.
func CheckDryRunField[T any](body []byte) error {
	t := reflect.TypeFor[T]()
	if t.Kind() != reflect.Struct {
		return nil
	}
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(body, &fields) // the caller reports invalid JSON
	_, hasDryRun := t.FieldByName("DryRun")
	for key, value := range fields {
		isKnown := hasDryRun && strings.EqualFold(key, "DryRun")
		if !isKnown && asksForDryRun(key, string(value)) {
			return refuseDryRun("field", key)
		}
	}
	return nil
}

func asksForDryRun(key, value string) bool {
	isOff := slices.Contains([]string{"false", "0", "no", "none", "null"}, strings.ToLower(value))
	return strings.HasPrefix(strings.ToLower(key), "dry") && !isOff
}

func refuseDryRun(kind, key string) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument,
		"this route has no %s %.80q, so nothing was done: see openapi.json for whether it has a dry run, and how to ask for it", kind, key)
}
