package openapitest

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	gocmp "github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/common"

	"skep/admin"
)

var update = flag.Bool("update", false, "rewrite "+file)

const top = "../../../"

const introduction = `The routes that Skep adds to Docker's Engine API. As with those, a path may begin with a version, such as /v1.51.

On TCP, a client certificate gives the caller's role. On a node's unix socket and on vsock there is no TLS, and the role follows from who connects. Each operation has the lowest role that may use it in x-role, and x-audited says whether it leaves a record in the audit log. An operator's request is also refused if it would give access to the host.

Routes about the swarm need a manager. A request's body has at most %d MiB, unless its operation says otherwise. In a stream of JSON values, x-itemSchema describes each value. Later versions may add fields.

This file is written by make reference.`

func TestReference_IsCurrent(t *testing.T) {
	want, err := json.MarshalIndent(generate(t), "", "\t")
	if err != nil {
		t.Fatal(err)
	}
	want = append(want, '\n')
	if *update && !t.Failed() {
		if err := os.WriteFile(top+file, want, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(top + file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := gocmp.Diff(string(got), string(want)); diff != "" {
		t.Errorf("%s differs from the code; run make reference (-file +code):\n%s", file, diff)
	}
}

func TestReference_IsValidOpenAPI(t *testing.T) {
	doc, err := openapi3.NewLoader().LoadFromFile(top + file)
	if err != nil {
		t.Fatal(err)
	}
	if err := doc.Validate(t.Context()); err != nil {
		t.Error(err)
	}
}

func generate(t *testing.T) document {
	t.Helper()
	g, described := newSchemas(t), routes()
	// Requests come first, so that a type that is also in a response requires no field.
	requests := map[string]message{}
	for pattern, r := range described {
		requests[pattern] = r.takes.asRequest(g)
	}
	g.inResponse = true
	doc := newDocument(g)
	for _, served := range servedRoutes(t) {
		pattern := served.method + " " + served.path
		r := described[pattern]
		delete(described, pattern)
		if r.summary == "" {
			t.Errorf("describe %s in admin/api/openapitest/routes_*_test.go", pattern)
		}
		op := newOperation(served, r)
		op.RequestBody = requests[pattern]
		status := cmp.Or(r.status, http.StatusOK)
		op.Responses = map[string]message{
			strconv.Itoa(status): {Description: http.StatusText(status), Content: r.returns.content(g)},
			"default":            {Ref: "#/components/responses/Error"},
		}
		if doc.Paths[served.path] == nil {
			doc.Paths[served.path] = map[string]operation{}
		}
		doc.Paths[served.path][strings.ToLower(served.method)] = op
	}
	for pattern := range described {
		t.Errorf("%s is described, but not in appliance/testdata/api/routes.txt", pattern)
	}
	return doc
}

// newDocument returns a document without paths.
func newDocument(g *schemas) document {
	return document{
		OpenAPI:  "3.1.0",
		Info:     map[string]string{"title": "Skep", "version": "1", "description": fmt.Sprintf(introduction, admin.MaxBody>>20)},
		Servers:  []map[string]any{{"url": "https://{node}:2376", "variables": map[string]any{"node": map[string]string{"default": "localhost"}}}},
		Security: []map[string][]string{{"certificate": {}}},
		Paths:    map[string]map[string]operation{},
		Components: components{
			SecuritySchemes: map[string]map[string]string{"certificate": {"type": "mutualTLS", "description": "A certificate from skep credentials add."}},
			Responses: map[string]message{"Error": {
				Description: "400: the request is invalid. 401: a key or a login is wrong. 403: the caller may not do this. 404: no such object or route. " +
					"409: the object's state does not allow this. 501: this node lacks the feature. " +
					"503: the node cannot do this now, for example because it is locked or no manager. 500: any other error.",
				Content: jsonOf[common.ErrorResponse]().content(g),
			}},
			Schemas: g.named,
		},
	}
}

// newOperation returns an operation without its bodies.
func newOperation(served servedRoute, r route) operation {
	path := strings.TrimPrefix(served.path, "/skep/")
	segments := strings.Split(path, "/")
	op := operation{
		ID:          strings.ToLower(served.method),
		Tags:        segments[:1],
		Summary:     r.summary,
		Description: strings.TrimSpace(r.details + " Lowest role: " + served.role + "."),
		Role:        served.role,
		Audited:     slices.Contains(served.marks, "audited"),
	}
	if slices.Contains(served.marks, "stream") && r.takes.contentType != "" {
		op.Description += " The request's body may have any size."
	}
	for _, word := range regexp.MustCompile(`\w+`).FindAllString(strings.ReplaceAll(path, "{", "by-"), -1) {
		op.ID += strings.ToUpper(word[:1]) + word[1:]
	}
	for _, segment := range segments {
		if name := strings.Trim(segment, "{}"); name != segment {
			op.Parameters = append(op.Parameters, parameter{Name: name, In: "path", Required: true, Schema: &schema{Type: "string"}})
		}
	}
	op.Parameters = append(op.Parameters, r.params...)
	return op
}

// servedRoute is a row of appliance/testdata/api/routes.txt, which a test of package appliance keeps current.
type servedRoute struct {
	path, method, role string
	marks              []string
}

func servedRoutes(t *testing.T) (all []servedRoute) {
	t.Helper()
	table, err := os.ReadFile(top + "appliance/testdata/api/routes.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(table)) {
		if !strings.HasPrefix(line, "/skep/") {
			continue
		}
		cells := strings.Fields(line)
		r := servedRoute{path: cells[0], method: cells[1], role: cells[2]}
		if hasMarks := !strings.HasSuffix(cells[3], ".go"); hasMarks {
			r.marks = strings.Split(cells[3], ",")
		}
		all = append(all, r)
	}
	return all
}
