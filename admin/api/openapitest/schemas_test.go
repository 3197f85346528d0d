package openapitest

import (
	"cmp"
	"encoding"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// schemas turns Go types into the schemas of their form in encoding/json.
type schemas struct {
	t *testing.T
	// named and types have each struct that was seen, by a name such as "api.Volume".
	named map[string]*schema
	types map[string]reflect.Type
	// comments has the results of readComments by package.
	comments map[string]map[string]string
	// inResponse is set while responses are described. Only their fields can be required: the decoder
	// of a request requires none.
	inResponse bool
}

func newSchemas(t *testing.T) *schemas {
	t.Helper()
	return &schemas{t: t, named: map[string]*schema{}, types: map[string]reflect.Type{}, comments: map[string]map[string]string{}}
}

// of returns the schema of all values of a type.
func (g *schemas) of(t reflect.Type) *schema {
	s := g.ofNonNil(t)
	if canBeNil := slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map}, t.Kind()); !canBeNil {
		return s
	}
	if s.Ref != "" {
		return &schema{AnyOf: []*schema{s, {Type: "null"}}}
	}
	if name, ok := s.Type.(string); ok {
		s.Type = []string{name, "null"}
	}
	return s
}

func (g *schemas) ofNonNil(t reflect.Type) *schema {
	kind, zero := t.Kind(), reflect.Zero(t)
	switch {
	case kind == reflect.Pointer:
		return g.of(t.Elem())
	case kind == reflect.Interface, t == reflect.TypeFor[json.RawMessage]():
		return &schema{}
	case t == reflect.TypeFor[time.Time]():
		return &schema{Type: "string", Format: "date-time"}
	case t == reflect.TypeFor[time.Duration]():
		return &schema{Type: "integer", Format: "int64", Description: "In nanoseconds."}
	case implements[json.Marshaler](t):
		// Its Go type says nothing about its form.
	case kind == reflect.String, implements[encoding.TextMarshaler](t):
		return &schema{Type: "string"}
	case kind == reflect.Bool:
		return &schema{Type: "boolean"}
	case zero.CanInt(), zero.CanUint():
		return &schema{Type: "integer", Format: "int64"}
	case zero.CanFloat():
		return &schema{Type: "number"}
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return &schema{Type: "string", ContentEncoding: "base64"}
	case kind == reflect.Slice, kind == reflect.Array:
		return &schema{Type: "array", Items: g.of(t.Elem())}
	case kind == reflect.Map:
		return &schema{Type: "object", Values: g.of(t.Elem())}
	case kind == reflect.Struct && t.Name() == "":
		return g.ofStruct(t)
	case kind == reflect.Struct:
		return g.reference(t)
	}
	g.t.Fatalf("no schema for %s: add a case to ofNonNil", t)
	return nil
}

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

// publishedNames has the schemas whose names differ from those of their Go types. Clients that are generated from the
// description name their own types after the schemas, so a schema's name must not change.
var publishedNames = map[string]string{
	"api.DataDir":                 "api.Piece",
	"api.DataDirs":                "api.Pieces",
	"problems.AcknowledgeRequest": "problems.AcceptRequest",
	"problems.Acknowledgement":    "problems.Accepted",
}

func (g *schemas) reference(t reflect.Type) *schema {
	name := cmp.Or(publishedNames[t.String()], t.String())
	if other, seen := g.types[name]; !seen {
		g.types[name] = t // first, because a type may contain itself
		g.named[name] = g.ofStruct(t)
	} else if other != t {
		g.t.Fatalf("both %s and %s have a type %s", t.PkgPath(), other.PkgPath(), name)
	}
	return &schema{Ref: "#/components/schemas/" + name}
}

func (g *schemas) ofStruct(t reflect.Type) *schema {
	s := &schema{Type: "object", Description: g.comment(t, t.Name()), Properties: map[string]*schema{}}
	g.addFields(s, t, g.inResponse)
	return s
}

func (g *schemas) addFields(s *schema, t reflect.Type, required bool) {
	var embedded []reflect.Type
	for field := range t.Fields() {
		tagged, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		if field.Anonymous && tagged == "" {
			embedded = append(embedded, field.Type)
			continue
		}
		name := cmp.Or(tagged, field.Name)
		isShadowed := s.Properties[name] != nil
		if !field.IsExported() || name == "-" || isShadowed {
			continue
		}
		property := g.of(field.Type)
		if mayBeOmitted := strings.Contains(options, "omit"); mayBeOmitted {
			property = g.ofNonNil(field.Type)
		} else if required {
			s.Required = append(s.Required, name)
		}
		property.Description = strings.TrimSpace(g.comment(t, t.Name()+"."+field.Name) + " " + property.Description)
		s.Properties[name] = property
	}
	for _, inner := range embedded {
		if inner.Kind() == reflect.Pointer {
			g.addFields(s, inner.Elem(), false)
		} else {
			g.addFields(s, inner, required)
		}
	}
}

// comment returns the comment of "Type" or "Type.Field" in t's package. Docker's types have their own manual.
func (g *schemas) comment(t reflect.Type, name string) string {
	dir, isOurs := strings.CutPrefix(t.PkgPath(), "skep/")
	if !isOurs {
		return ""
	}
	if g.comments[dir] == nil {
		g.comments[dir] = readComments(g.t, top+dir)
	}
	text := strings.Join(strings.Fields(g.comments[dir][name]), " ")
	sentences := slices.DeleteFunc(strings.SplitAfter(text, ". "), pointerToCode.MatchString)
	return docLink.ReplaceAllString(strings.TrimSpace(strings.Join(sentences, "")), "`$1`")
}

// A reader of the description cannot follow links to Go code.
var (
	pointerToCode = regexp.MustCompile(`(See|Make one with) \[|\[object\.`)
	docLink       = regexp.MustCompile(`\[(?:[a-z]+\.)?([A-Z][\w.]*)\]`)
)

// readComments returns the comments of a package's structs and their fields.
func readComments(t *testing.T, dir string) map[string]string {
	t.Helper()
	comments := map[string]string{}
	paths, _ := filepath.Glob(dir + "/*.go") // the pattern is valid
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		source, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range source.Decls {
			if decl, ok := decl.(*ast.GenDecl); ok && decl.Tok == token.TYPE {
				addComments(comments, decl)
			}
		}
	}
	return comments
}

func addComments(comments map[string]string, decl *ast.GenDecl) {
	for _, spec := range decl.Specs {
		spec := spec.(*ast.TypeSpec)
		fields, isStruct := spec.Type.(*ast.StructType)
		if !isStruct {
			continue
		}
		comments[spec.Name.Name] = cmp.Or(spec.Doc, decl.Doc).Text()
		for _, field := range fields.Fields.List {
			for _, name := range field.Names {
				comments[spec.Name.Name+"."+name.Name] = cmp.Or(field.Doc, field.Comment).Text()
			}
		}
	}
}
