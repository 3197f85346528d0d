package treetest

import (
	"flag"
	"go/ast"
	"go/types"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	loader "golang.org/x/tools/go/packages"

	"skep/store/object/fieldtest"
)

var updateCalls = flag.Bool("update-calls", false, "rewrite testdata/calls.txt")

// TestFormat_OfCallsIsUnchanged guards the requests and replies of all calls between nodes. They are decoded strictly,
// so a field that is added or removed breaks a swarm with two versions. Most of their types are private, so they are
// found in the source.
func TestFormat_OfCallsIsUnchanged(t *testing.T) {
	t.Chdir(root)
	tags, err := os.ReadFile("packaging/scripts/tags")
	if err != nil {
		t.Fatal(err)
	}
	all, err := loader.Load(&loader.Config{
		Context: t.Context(), Mode: loader.NeedName | loader.NeedSyntax | loader.NeedTypes | loader.NeedTypesInfo,
		BuildFlags: []string{"-tags=" + strings.TrimSpace(string(tags))},
	}, "./appliance/...")
	if err != nil || loader.PrintErrors(all) > 0 {
		t.Fatal("load the packages:", err)
	}
	fields := map[string]bool{}
	for _, sent := range sentTypes(all) {
		addFields(fields, sent, types.TypeString(sent, (*types.Package).Name))
	}
	text := strings.Join(slices.Sorted(maps.Keys(fields)), "\n") + "\n"
	fieldtest.UnchangedText(t, "packaging/treetest/testdata/calls.txt", *updateCalls, []byte(text))
}

// sentTypes returns the type arguments of the generic functions of package control, and of those that pass their own
// type parameters on to one.
func sentTypes(all []*loader.Package) (sent []types.Type) {
	wrappers := map[string]bool{}
	for known := -1; known < len(wrappers); {
		known, sent = len(wrappers), nil
		for _, p := range all {
			for name, instance := range p.TypesInfo.Instances {
				f, ok := p.TypesInfo.Uses[name].(*types.Func)
				if !ok || f.Pkg().Path() != "skep/appliance/wire/control" && !wrappers[f.FullName()] {
					continue
				}
				for argument := range instance.TypeArgs.Types() {
					if _, isParameter := argument.(*types.TypeParam); isParameter {
						wrappers[functionAround(p, name)] = true
					} else {
						sent = append(sent, types.Unalias(argument))
					}
				}
			}
		}
	}
	return sent
}

func functionAround(p *loader.Package, name *ast.Ident) string {
	for _, file := range p.Syntax {
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Pos() <= name.Pos() && name.End() <= f.End() {
				return p.TypesInfo.Defs[f.Name].(*types.Func).FullName()
			}
		}
	}
	return ""
}

// addFields adds a line for each encoded field below a path. It stops at the structs of other modules.
func addFields(fields map[string]bool, t types.Type, path string) {
	switch inner := t.Underlying().(type) {
	case *types.Pointer:
		addFields(fields, inner.Elem(), path)
	case *types.Slice:
		addFields(fields, inner.Elem(), path+"[]")
	case *types.Map:
		addFields(fields, inner.Elem(), path+"{}")
	case *types.Struct:
		if named, ok := types.Unalias(t).(*types.Named); ok && !within(named.Obj().Pkg().Path(), module) {
			fields[path+" struct"] = true
			return
		}
		for i := range inner.NumFields() {
			f := inner.Field(i)
			field := reflect.StructField{Name: f.Name(), Tag: reflect.StructTag(inner.Tag(i)), Anonymous: f.Embedded()}
			if name, ok := fieldtest.EncodedName(field); ok && f.Exported() {
				addFields(fields, f.Type(), strings.TrimSuffix(path+"."+name, "."))
			}
		}
	default:
		fields[path+" "+inner.String()] = true
	}
}
