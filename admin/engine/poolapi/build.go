package poolapi

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"skep/admin/engine/httpapi"
	"skep/store/object"
)

// build passes a build with constraints or affinities among its arguments to a node that satisfies
// them. Others are left to local, the manager's own handler.
func (p *API) build(local http.Handler) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		query := r.URL.Query()
		expressions, args := takeExpressions(query.Get("buildargs"))
		if len(expressions) == 0 {
			local.ServeHTTP(w, r)
			return nil
		}
		n, err := p.builder(r, expressions)
		if err != nil {
			return err
		}
		query.Set("buildargs", args)
		r = r.Clone(r.Context())
		r.URL.RawQuery = query.Encode()
		return p.cfg.Nodes.ForwardToPool(w, r, n, "/build")
	}
}

// takeExpressions splits the arguments of a build, which are in JSON. A client has cut an expression
// at its first "=" into a name and a value.
func takeExpressions(text string) (expressions []string, others string) {
	var args map[string]*string
	if json.Unmarshal([]byte(text), &args) != nil {
		return nil, text // the handler refuses it
	}
	for _, name := range slices.Sorted(maps.Keys(args)) {
		if !strings.HasPrefix(name, "constraint:") && !strings.HasPrefix(name, "affinity:") {
			continue
		}
		expression := name
		if value := args[name]; value != nil {
			expression += "=" + *value
		}
		expressions = append(expressions, expression)
		delete(args, name)
	}
	rest, _ := json.Marshal(args) // a map of texts
	return expressions, string(rest)
}

// builder chooses the node for a build.
func (p *API) builder(r *http.Request, expressions []string) (*object.Node, error) {
	body, err := json.Marshal(document{"Env": expressions, "HostConfig": document{"NetworkMode": r.URL.Query().Get("networkmode")}})
	if err != nil {
		return nil, err
	}
	s, err := ParseSpec(body, "", "", r.URL.Query().Get("platform"))
	if err != nil {
		return nil, err
	}
	v, err := p.Survey(r.Context(), s.inventoryQuery())
	if err != nil {
		return nil, err
	}
	return v.Place(s)
}
