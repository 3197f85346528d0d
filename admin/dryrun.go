package admin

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

// checkDryRunParam refuses a query that asks for a dry run in a way that the route would ignore.
func (r Route) checkDryRunParam(req *http.Request) error {
	onlyReads := req.Method == http.MethodGet || req.Method == http.MethodHead
	if onlyReads || !isSkepRoute(req) {
		return nil
	}
	for key, values := range req.URL.Query() {
		isKnown := r.DryRunParam && key == "dryRun"
		if isKnown && strings.TrimSpace(values[0]) == "" { // handlers read that as false, as Docker's do
			return errkind.Errorf(errdefs.ErrInvalidArgument, "the parameter dryRun has no value, so nothing was done: want dryRun=true or dryRun=false")
		}
		if !isKnown && asksForDryRun(key, values[0]) {
			return refuseDryRun("parameter", key)
		}
	}
	return nil
}

// CheckDryRunField refuses a JSON body that asks for a dry run with a field that T lacks.
func CheckDryRunField[T any](r *http.Request, body []byte) error {
	t := reflect.TypeFor[T]()
	if t.Kind() != reflect.Struct || !isSkepRoute(r) {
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

// isSkepRoute reports whether a request is for one of Skep's own routes. Docker's must take all that Docker takes.
func isSkepRoute(r *http.Request) bool { return strings.Contains(r.Pattern, "/skep/") }

func asksForDryRun(key, value string) bool {
	isOff := slices.Contains([]string{"false", "0", "no", "none", "null"}, strings.ToLower(value))
	return strings.HasPrefix(strings.ToLower(key), "dry") && !isOff
}

func refuseDryRun(kind, key string) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument,
		"this route has no %s %.80q, so nothing was done: see openapi.json for whether it has a dry run, and how to ask for it", kind, key)
}
