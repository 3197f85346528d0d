// SPDX-License-Identifier: Apache-2.0

package link_test

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/net/link"
	"skep/store/needs"
)

func TestList_RetriesWhenInterrupted(t *testing.T) {
	other := errors.New("other")
	for _, tt := range []struct {
		name    string
		answers []error
		asked   int
		want    error
	}{
		{"whole", []error{nil}, 1, nil},
		{"at the last try", []error{unix.EINTR, netlink.ErrDumpInterrupted, link.ErrInterrupted, unix.EINTR, unix.EINTR, nil}, 6, nil},
		{"always", []error{unix.EINTR, unix.EINTR, unix.EINTR, unix.EINTR, unix.EINTR, link.ErrInterrupted, nil}, 6, link.ErrInterrupted},
		{"refused", []error{unix.EINTR, other, nil}, 2, other},
	} {
		asked := 0
		got, err := link.List(func() (int, error) {
			asked++
			return asked, tt.answers[asked-1]
		})
		if asked != tt.asked || got != asked || !errors.Is(err, tt.want) {
			t.Errorf("%s: asked %d times, got %d and %v", tt.name, asked, got, err)
		}
	}
}

// listing matches functions of the libraries that request a list from the kernel.
// Execute does so where the message has the flag for it.
var listing = regexp.MustCompile(`^([A-Z]\w+List(Filtered|Execute)?|ExecuteIter|ConntrackDeleteFilters?|` +
	`List(Table|Chain)\w*|Get(Rule|Set|Object|NamedSet|Flowtable)\w*)$`)

// partial are functions of the standard library that list and do not tell of an
// interruption.
var partial = regexp.MustCompile(`^(net\.Interface(s|Addrs|ByName|ByIndex)|syscall\.NetlinkRIB)$`)

// libraries are imported below net alone, so that lists are only asked for there.
var libraries = regexp.MustCompile(`^"github.com/(vishvananda/netlink|mdlayher/netlink|google/nftables)`)

// Every list is asked for by List: a machine on which another program makes
// containers interrupts one of twenty.
func TestList_IsUsedForAllLists(t *testing.T) {
	needs.Slow(t)
	found := 0
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "testdata" || d.Name() == "nodetest" || d.Name() == "linktest" || strings.HasPrefix(d.Name(), ".") && len(d.Name()) > 2):
			return filepath.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		files := token.NewFileSet()
		f, err := parser.ParseFile(files, path, nil, 0)
		if err != nil {
			return err
		}
		n, bare := bareLists(f, strings.HasPrefix(path, "../../net/"))
		found += n
		for _, s := range bare {
			t.Errorf("%s: %s is not asked for by link.List", files.Position(s.Pos()), s.Sel.Name)
		}
		return nil
	})
	if err != nil || found < 20 {
		t.Errorf("found %d lists; %v", found, err)
	}
}

// bareLists counts the lists that a file asks for, and returns those for which
// List is not used.
func bareLists(f *ast.File, lists bool) (found int, bare []*ast.SelectorExpr) {
	if !lists {
		lists = slices.ContainsFunc(f.Imports, func(i *ast.ImportSpec) bool { return libraries.MatchString(i.Path.Value) })
	}
	inside := map[ast.Node]bool{}
	mark := func(n ast.Node) {
		ast.Inspect(n, func(n ast.Node) bool {
			inside[n] = true
			return true
		})
	}
	dumps := false // the function at hand has the flag
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			if calledList(n.Fun) {
				mark(n)
			}
		case *ast.FuncDecl:
			dumps = false
			// These read a table as a whole, and are themselves asked by list.
			if f.Name.Name == "nft" && (n.Name.Name == "read" || n.Name.Name == "readChain") {
				mark(n)
			}
		case *ast.SelectorExpr:
			name := n.Sel.Name
			dumps = dumps || name == "NLM_F_DUMP" || name == "Dump"
			x, _ := n.X.(*ast.Ident)
			if lists && (listing.MatchString(name) || dumps && name == "Execute") || x != nil && partial.MatchString(x.Name+"."+name) {
				if found++; !inside[n] {
					bare = append(bare, n)
				}
			}
		}
		return true
	})
	return found, bare
}

func TestList_BareListsAreFound(t *testing.T) {
	for body, want := range map[string]int{
		`List(h.LinkList); link.List(func() { h.RuleListFiltered(4) })`: 0,
		`h.LinkList(); h.BridgeVlanList()`:                              2,
		`net.Interfaces()`:                                              1,
		`r := f(unix.NLM_F_DUMP); r.Execute()`:                          1,
		`r := f(unix.NLM_F_DUMP); List(r.Execute)`:                      0,
		`r := f(unix.NLM_F_ACK); r.Execute()`:                           0,
	} {
		f, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+body+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if _, bare := bareLists(f, true); len(bare) != want {
			t.Errorf("%s: found %d, want %d", body, len(bare), want)
		}
	}
}

// calledList reports whether a call is one of List, or of a list that uses it.
func calledList(f ast.Expr) bool {
	switch f := f.(type) {
	case *ast.Ident:
		return f.Name == "List" || f.Name == "list"
	case *ast.SelectorExpr:
		x, ok := f.X.(*ast.Ident)
		return ok && (x.Name == "link" || x.Name == "nft") && f.Sel.Name == "List"
	}
	return false
}
