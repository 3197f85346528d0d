package labelspec_test

import (
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"skep/store/labelspec"
	"skep/store/pagetest"
)

var update = flag.Bool("update", false, "rewrite the generated parts of docs/labels.md")

// label is what the comments in names.go say about a label. That file explains the fields.
type label struct {
	name, description string
	fields            map[string]string
}

func TestReference_IsCurrent(t *testing.T) {
	container := pagetest.Header("Label", "Value", "Needs the admin [role](security.md)")
	service := pagetest.Header("Label", "Purpose")
	other := pagetest.Header("Label", "On", "Set by", "Purpose")
	for _, l := range documented(t) {
		name, text := "`"+l.name+"`", l.description
		if strings.HasSuffix(l.name, ".") {
			name = "`" + l.name + "*`"
		}
		if target := l.fields["See"]; target != "" {
			text += " See " + link(t, target) + "."
		}
		on, setBy, admin := l.fields["On"], l.fields["Set by"], l.fields["Admin"]
		isOption := slices.Contains(labelspec.ContainerLabels(), l.name)
		switch {
		case on == "" || isOption != (admin != ""):
			t.Fatalf("%s: every label needs the field On, and exactly those of ContainerLabels need Admin", l.name)
		case isOption:
			container += pagetest.Row(name, text, capitalized(admin))
		case on == "a service" && setBy == "":
			service += pagetest.Row(name, text)
		default:
			other += pagetest.Row(name, capitalized(on), setBy, text)
		}
	}
	pagetest.Check(t, "../../docs/labels.md", map[string]string{"container": container, "service": service, "other": other}, *update)
}

// documented returns the labels in names.go, in their order there.
func documented(t *testing.T) (all []label) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "names.go", nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, decl := range file.Decls {
		block, ok := decl.(*ast.GenDecl)
		if !ok || block.Tok != token.CONST {
			continue
		}
		for _, spec := range block.Specs {
			constant, _ := spec.(*ast.ValueSpec)
			literal, ok := constant.Values[0].(*ast.BasicLit)
			if !ok || len(constant.Names) != 1 {
				t.Fatalf("%s: want one name and a literal", constant.Names)
			}
			if name := strings.Trim(literal.Value, `"`); strings.HasPrefix(name, labelspec.Prefix) && name != labelspec.Prefix {
				all = append(all, describe(t, name, constant, block))
			}
		}
	}
	return all
}

// describe reads the comments of a label's constant and of its block.
func describe(t *testing.T, name string, constant *ast.ValueSpec, block *ast.GenDecl) label {
	t.Helper()
	_, fields := splitComment(block.Doc)
	text, own := splitComment(constant.Doc)
	maps.Copy(fields, own)
	text, ok := strings.CutPrefix(text, constant.Names[0].Name+" ")
	if !ok {
		t.Fatalf("%s needs a comment that begins with its name", constant.Names[0])
	}
	return label{name: name, description: capitalized(strings.TrimPrefix(text, "is ")), fields: fields}
}

// splitComment returns the first paragraph of a comment without its fields, and all fields.
func splitComment(comment *ast.CommentGroup) (text string, fields map[string]string) {
	field := regexp.MustCompile(`(?m)^(On|Set by|Admin|See): (.*)$`)
	fields = map[string]string{}
	for _, m := range field.FindAllStringSubmatch(comment.Text(), -1) {
		fields[m[1]] = m[2]
	}
	first, _, _ := strings.Cut(comment.Text(), "\n\n")
	return strings.TrimSpace(field.ReplaceAllString(first, "")), fields
}

// link returns a link to a target in the manual, with the title of its page as the text.
func link(t *testing.T, target string) string {
	t.Helper()
	path, _, _ := strings.Cut(target, "#")
	page, err := os.ReadFile("../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	title, _, _ := strings.Cut(string(page), "\n")
	return "[" + strings.TrimPrefix(title, "# ") + "](" + strings.TrimPrefix(target, "docs/") + ")"
}

func capitalized(text string) string { return strings.ToUpper(text[:1]) + text[1:] }
