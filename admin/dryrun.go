package admin

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// Unknown fields and parameters are ignored, so that newer clients work with older nodes. A request for a dry run is
// the exception: to ignore it would make the change that the caller only wanted to see.

// DryRun is the way to ask a route for a dry run.
type DryRun int

// The ways.
const (
	NoDryRun    DryRun = iota
	DryRunParam        // the parameter dryRun
	DryRunField        // the field DryRun of a JSON body
)

// dryRunName matches the ways to spell and mistype that name.
var dryRunName = regexp.MustCompile(`(?i)^(is|-*)[-_]?(dry|[dry]{2,4}[-_ ]?run$)`)

// checkDryRun refuses a request that asks for a dry run in a way that the route would ignore.
func (r Route) checkDryRun(req *http.Request) error {
	onlyReads := req.Method == http.MethodGet || req.Method == http.MethodHead
	isDockers := !strings.Contains(r.Pattern, "/skep/") // those must take all that Docker takes
	if onlyReads || isDockers {
		return nil
	}
	for key, values := range req.URL.Query() {
		isKnown := r.DryRun == DryRunParam && key == "dryRun"
		if isKnown && strings.TrimSpace(values[0]) == "" { // handlers read that as false, as Docker's do
			return errors.New("the parameter dryRun has no value, so nothing was done: use dryRun=true or dryRun=false")
		}
		if !isKnown && asksForDryRun(key, values[0]) {
			return refuseDryRun("parameter", key)
		}
	}
	for key, value := range r.peekFields(req) {
		isKnown := r.DryRun == DryRunField && strings.EqualFold(key, "DryRun")
		if !isKnown && asksForDryRun(key, string(value)) {
			return refuseDryRun("field", key)
		}
	}
	return nil
}

// peekFields returns the fields of a body that is a JSON object. The handler can still read it, and reports its errors.
func (r Route) peekFields(req *http.Request) (fields map[string]json.RawMessage) {
	const smallBody = 4 << 10
	mayBeLarge := req.ContentLength < 0 || req.ContentLength > smallBody
	if isUpload := r.Stream && mayBeLarge; isUpload || req.ContentLength == 0 {
		return nil
	}
	var read bytes.Buffer
	_ = json.NewDecoder(io.TeeReader(req.Body, &read)).Decode(&fields)
	req.Body = io.NopCloser(io.MultiReader(&read, req.Body)) // the server closes the original
	return fields
}

func asksForDryRun(key, value string) bool {
	isOff := slices.Contains([]string{"false", "0", "no", "none", "null"}, strings.ToLower(value))
	return dryRunName.MatchString(key) && !isOff
}

func refuseDryRun(kind, key string) error {
	return fmt.Errorf("this route has no %s %.80q, so nothing was done: see openapi.json for whether the route supports a dry run, and how to request one", kind, key)
}
