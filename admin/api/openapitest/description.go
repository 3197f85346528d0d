package openapitest

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"skep/store/needs"
)

const file = "docs/openapi.json"

// Description is the content of docs/openapi.json. It names a route by its pattern, such as
// "GET /skep/volumes/{name}". It is safe for concurrent use.
type Description struct {
	operations map[string]operation
	// failure is the response of every route to an error.
	failure message
	schemas map[string]*schema
	mux     *http.ServeMux

	mu sync.Mutex
	// compiled has the schemas that were used so far; guarded by mu.
	compiled map[*schema]*jsonschema.Schema
}

// Load returns the description in the source tree.
func Load(tb testing.TB) *Description {
	tb.Helper()
	d, err := load()
	if err != nil {
		tb.Fatalf("load %s: %v", file, err)
	}
	return d
}

// load reads the file once for all tests. It registers each route in a mux, which [Description.RouteOf] uses only to
// match requests to patterns.
var load = sync.OnceValues(func() (*Description, error) {
	top, err := needs.Top()
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(filepath.Join(top, file))
	if err != nil {
		return nil, err
	}
	var doc document
	if err := json.Unmarshal(text, &doc); err != nil {
		return nil, err
	}
	d := &Description{
		operations: map[string]operation{},
		failure:    doc.Components.Responses["Error"],
		schemas:    doc.Components.Schemas,
		mux:        http.NewServeMux(),
		compiled:   map[*schema]*jsonschema.Schema{},
	}
	for path, methods := range doc.Paths {
		for method, op := range methods {
			route := strings.ToUpper(method) + " " + path
			d.operations[route] = op
			d.mux.Handle(route, http.NotFoundHandler())
		}
	}
	return d, nil
})

// Routes returns all routes, sorted.
func (d *Description) Routes() []string { return slices.Sorted(maps.Keys(d.operations)) }

// RouteOf returns the route of a request, or "" if none is described.
func (d *Description) RouteOf(req *http.Request) string {
	if versioned, found := strings.CutPrefix(req.URL.Path, "/v1."); found {
		req = req.Clone(req.Context())
		req.URL.Path = strings.TrimLeft(versioned, "0123456789")
	}
	_, route := d.mux.Handler(req)
	return route
}

// Query returns the names of a route's query parameters.
func (d *Description) Query(route string) (names []string) {
	for _, p := range d.operations[route].Parameters {
		if p.In == "query" {
			names = append(names, p.Name)
		}
	}
	return names
}

// validate checks a JSON text against a schema.
func (d *Description) validate(s *schema, text []byte) error {
	compiled, err := d.compile(s)
	if err != nil {
		return err
	}
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return err
	}
	return compiled.Validate(value)
}

// compile returns the validator for a schema. Unlike the published schema, it refuses undeclared fields, so that
// tests notice a field that the description lacks.
func (d *Description) compile(s *schema) (*jsonschema.Schema, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if compiled := d.compiled[s]; compiled != nil {
		return compiled, nil
	}
	// s refers to "#/components/schemas/...", so it is compiled inside a document that has those.
	text, err := json.Marshal(map[string]any{"body": s, "components": components{Schemas: d.schemas}})
	if err != nil {
		return nil, err
	}
	resource, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	refuseUndeclared(resource)
	compiler := jsonschema.NewCompiler()
	compiler.AssertFormat()
	compiler.AssertContent()
	if err = compiler.AddResource("urn:skep:openapi", resource); err != nil {
		return nil, err
	}
	d.compiled[s], err = compiler.Compile("urn:skep:openapi#/body")
	return d.compiled[s], err
}

// refuseUndeclared makes each schema of a struct in v refuse other fields than its own.
func refuseUndeclared(v any) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			refuseUndeclared(item)
		}
	case map[string]any:
		for _, item := range v {
			refuseUndeclared(item)
		}
		if _, isStruct := v["properties"]; isStruct {
			v["additionalProperties"] = false
		}
	}
}
