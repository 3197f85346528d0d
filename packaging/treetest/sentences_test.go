package treetest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// sentence matches the expressions that hold a sentence of a status, by the names that statuses have.
var sentence = regexp.MustCompile(`(^|\.)(\w*[sS]tatus|st)\.(Message|Err)$`)

// reader matches the functions that are given a text in order to learn something from it.
var reader = regexp.MustCompile(`^(strings\.(Contains|Has|Cut|Index|LastIndex|EqualFold|Compare|Split|Fields)\w*|slices\.(Contains|Index)|fmt\.Sscan\w*|.*\.(Match|Find)\w*)$`)

// readsSentences returns the places in a file at which code branches on a sentence. To ask whether
// there is one at all is allowed.
func readsSentences(file *ast.File) (places []ast.Node) {
	aliases := map[string]bool{}
	is := func(e ast.Expr) bool {
		return e != nil && (sentence.MatchString(types.ExprString(e)) || aliases[types.ExprString(e)])
	}
	empty := func(e ast.Expr) bool { return types.ExprString(e) == `""` }
	// asksHelper finds a sentence that is handed to a function whose result is a condition.
	asksHelper := func(e ast.Expr) {
		if call, ok := ast.Unparen(e).(*ast.CallExpr); ok && slices.ContainsFunc(call.Args, is) {
			places = append(places, call)
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			clear(aliases)
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				if name, ok := n.Lhs[i].(*ast.Ident); ok && is(value) {
					aliases[name.Name] = true
				}
			}
		case *ast.BinaryExpr:
			if n.Op == token.LAND || n.Op == token.LOR {
				asksHelper(n.X)
				asksHelper(n.Y)
			}
			if (n.Op == token.EQL || n.Op == token.NEQ) && (is(n.X) && !empty(n.Y) || is(n.Y) && !empty(n.X)) {
				places = append(places, n)
			}
		case *ast.UnaryExpr:
			if n.Op == token.NOT {
				asksHelper(n.X)
			}
		case *ast.IfStmt:
			asksHelper(n.Cond)
		case *ast.CaseClause:
			for _, e := range n.List {
				asksHelper(e)
			}
		case *ast.SwitchStmt:
			if is(n.Tag) {
				places = append(places, n.Tag)
			}
		case *ast.IndexExpr:
			if is(n.Index) {
				places = append(places, n)
			}
		case *ast.CallExpr:
			if reader.MatchString(types.ExprString(n.Fun)) {
				asksHelper(n)
			}
		}
		return true
	})
	return slices.Compact(places)
}

func TestSentences_AreReadInOnePlace(t *testing.T) {
	t.Chdir(root)
	// The tests' rigs read what users read.
	exempt := regexp.MustCompile(`^store/object/(sentences|nodemessage)\.go$|^(appliance/e2e|packaging)/`)
	for path, text := range sources(t, ".go") {
		if exempt.MatchString(path) || !strings.Contains(text, ".Message") && !strings.Contains(text, ".Err") {
			continue
		}
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, path, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, place := range readsSentences(file) {
			t.Errorf("%s reads the sentence of a status: use the task's Reason, or add one in store/object", files.Position(place.Pos()))
		}
	}
}

func TestSentences_TheCheckFindsComparisons(t *testing.T) {
	for code, want := range map[string]bool{
		`_ = t.Status.Message == "started"`:                  true,
		`switch s.UpdateStatus.Message {}`:                   true,
		`_ = strings.HasPrefix(t.Status.Err, "waits")`:       true,
		`_ = t.NodeID == "" && lasts(t.Status.Err)`:          true,
		`why := t.Status.Err; _ = why != other`:              true,
		`_ = known[t.Status.Err]`:                            true,
		`_ = t.Status.Err != ""`:                             false,
		`log(fmt.Sprint(t.Status.Err))`:                      false,
		`_ = object.ReasonOf(t.Status) == object.ReasonHeld`: false,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+code+"}", parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(readsSentences(file)) > 0; got != want {
			t.Errorf("%s: found is %v", code, got)
		}
	}
}
