package appliance

import (
	"go/ast"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"skep/admin/api"
	"skep/admin/api/openapitest"
	"skep/store/needs"
)

// The test reads the source. From the row that defines a route, it follows the functions that take the
// request or its query, in that package and in admin/api. It misses a wrapper that the row does not name.
func TestRoutes_ReadOnlyDescribedQueryParameters(t *testing.T) {
	needs.Slow(t)
	description, sources := openapitest.Load(t), serverSources(t)
	source := handlerSource{named: namedValues(sources), functions: requestFunctions(sources)}
	definedIn := routeDefinitions(t)
	for _, route := range description.Routes() {
		var rows int
		for _, path := range definedIn[route] {
			for _, row := range source.rowsOf(route, sources[path]) {
				rows++
				for _, name := range source.parameters(row, filepath.Dir(path), map[ast.Node]bool{}) {
					if !slices.Contains(description.Query(route), name) {
						t.Errorf("%s reads the parameter %q: describe it in admin/api/openapitest/routes_*_test.go", route, name)
					}
				}
			}
		}
		if rows == 0 {
			t.Errorf("found no row that defines %s", route)
		}
	}
}

func TestRoutes_ThatAreForwardedDescribeTheNode(t *testing.T) {
	description := openapitest.Load(t)
	for _, r := range nodeWithRoutes(t).partRoutes() {
		forwarded := r.Callers == api.AnyCaller || r.Callers == api.TrustedCallers
		if described := slices.Contains(description.Query(r.Pattern), "node"); described != forwarded {
			t.Errorf("%s: takes the parameter node: %t, but its description says %t", r.Pattern, forwarded, described)
		}
	}
}

// handlerSource has the results of namedValues and requestFunctions.
type handlerSource struct {
	named     map[string][]ast.Expr
	functions map[string][]ast.Node
}

// requestFunctions returns the bodies of the functions that take a request or a query, by "folder.name".
func requestFunctions(sources map[string]*ast.File) map[string][]ast.Node {
	takesRequest := regexp.MustCompile(`\*http\.Request|url\.Values`)
	functions := map[string][]ast.Node{}
	for path, file := range sources {
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && takesRequest.MatchString(types.ExprString(f.Type)) {
				name := filepath.Dir(path) + "." + f.Name.Name
				functions[name] = append(functions[name], f.Body)
			}
		}
	}
	return functions
}

// rowsOf returns the calls and literals that have a route's pattern as an argument or a field.
func (s handlerSource) rowsOf(route string, file *ast.File) (rows []ast.Node) {
	isPattern := func(expr ast.Expr) bool {
		if field, ok := expr.(*ast.KeyValueExpr); ok {
			expr = field.Value
		}
		return slices.Contains(stringValues(expr, s.named, 3), route)
	}
	for node := range ast.Preorder(file) {
		var parts []ast.Expr
		switch node := node.(type) {
		case *ast.CallExpr:
			parts = node.Args
		case *ast.CompositeLit:
			parts = node.Elts
		}
		if slices.ContainsFunc(parts, isPattern) {
			rows = append(rows, node)
		}
	}
	return rows
}

// parameters returns the query parameters that code reads, itself or through the functions that it names.
func (s handlerSource) parameters(code ast.Node, folder string, seen map[ast.Node]bool) (names []string) {
	if seen[code] {
		return nil
	}
	seen[code] = true
	for node := range ast.Preorder(code) {
		names = append(names, s.readBy(node)...)
		var functions []ast.Node
		switch node := node.(type) {
		case *ast.CallExpr:
			name := types.ExprString(node.Fun)
			functions = slices.Concat(s.functions[folder+"."+name], s.functions["admin/"+name])
		case *ast.SelectorExpr:
			functions = s.functions[folder+"."+node.Sel.Name]
		case *ast.Ident:
			// Only a row passes a function by its bare name. In a body, the name may be a variable's.
			if _, isBody := code.(*ast.BlockStmt); !isBody {
				functions = s.functions[folder+"."+node.Name]
			}
		}
		for _, body := range functions {
			names = append(names, s.parameters(body, folder, seen)...)
		}
	}
	return names
}

// readBy returns the parameter that an expression reads, if it has one of the forms that handlers use.
func (s handlerSource) readBy(node ast.Node) []string {
	isQuery := func(expr ast.Expr) bool {
		return slices.Contains([]string{"r.URL.Query()", "query", "q"}, types.ExprString(expr))
	}
	switch node := node.(type) {
	case *ast.IndexExpr:
		if isQuery(node.X) {
			return stringValues(node.Index, s.named, 1)
		}
	case *ast.CallExpr:
		if method, ok := node.Fun.(*ast.SelectorExpr); ok && isQuery(method.X) && len(node.Args) == 1 {
			return stringValues(node.Args[0], s.named, 1)
		}
		switch types.ExprString(node.Fun) {
		case "httpapi.Param", "httpapi.Flag", "httpapi.FlagOr", "httpapi.Integer", "httpapi.Instant":
			return stringValues(node.Args[1], s.named, 1)
		case "httpapi.FilterBy":
			return []string{"filters"}
		case "a.Nodes.OnNode":
			return []string{"node"}
		}
	}
	return nil
}
