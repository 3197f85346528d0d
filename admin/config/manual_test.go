package config_test

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"skep/admin/config"
)

// The manual's page of the node file has a row for each key that the decoder
// knows, and no other; its examples use every key; its defaults are those of the
// code.
func TestManual_HasEveryKey(t *testing.T) {
	page, err := os.ReadFile("../../docs/node-file.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]string{} // defaults by key
	for _, m := range regexp.MustCompile("(?m)^\\| `([a-z0-9_.\\[\\]]+)` \\| [^|]+ \\| ([^|]*)\\|").FindAllStringSubmatch(string(page), -1) {
		rows[m[1]] = strings.TrimSpace(m[2])
	}
	known := keys("")
	if len(known) < 40 {
		t.Fatalf("the decoder names only %q", known)
	}
	used := map[string]string{}
	for _, example := range examples(t, "../../docs/node-file.md") {
		flatten(t, example, used)
	}
	for _, key := range known {
		if _, ok := rows[key]; !ok {
			t.Errorf("docs/node-file.md has no row for %s", key)
		}
		if _, ok := used[key]; !ok {
			t.Errorf("docs/node-file.md has no example with %s", key)
		}
	}
	defaults := defaultsOf(t)
	for key, text := range rows {
		if !slices.Contains(known, key) {
			t.Errorf("docs/node-file.md has a row for %s, which the decoder does not know", key)
		}
		if value, quoted := strings.CutPrefix(text, "`"); quoted {
			if got := defaults[key]; !strings.HasPrefix(cmp.Or(got, "false"), strings.TrimSuffix(value, "`")) {
				t.Errorf("docs/node-file.md says that %s is %s by default; it is %q", key, text, got)
			}
		}
	}
}

// The node files in all pages decode.
func TestManual_ExamplesAreRight(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil || len(pages) < 5 {
		t.Fatal(pages, err)
	}
	for _, page := range pages {
		for _, example := range examples(t, page) {
			if first, _, _ := strings.Cut(example, "\n"); strings.HasSuffix(first, ".yml") {
				continue // a comment names it as the file of another program
			}
			if _, err := config.Parse([]byte(example), page); err != nil {
				t.Errorf("%v\n%s", err, example)
			}
		}
	}
}

// examples are the node files in a page.
func examples(t *testing.T, page string) (all []string) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		all = append(all, m[1])
	}
	return all
}

// defaultsOf are the values of a node file with only what must be given.
func defaultsOf(t *testing.T) map[string]string {
	t.Helper()
	c, err := config.Parse([]byte("{swarm: {init: {address_pool: [{base: 10.0.0.0/8}]}}, network: {interfaces: [{bond: {of: [eth1]}}]}}"), "least")
	if err != nil {
		t.Fatal(err)
	}
	text, err := c.YAML()
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	flatten(t, string(text), out)
	return out
}

// keys are those that the decoder knows below a path. It names them itself when it
// is given another.
func keys(path string) (all []string) {
	for _, try := range []string{path, path + "[]"} {
		var wrong *config.Error
		if _, err := config.Parse(document(strings.TrimPrefix(try+".none", ".")), ""); !errors.As(err, &wrong) {
			continue
		}
		for _, p := range wrong.Problems {
			_, names, ok := strings.Cut(p.Text, "unknown key; want one of ")
			if !ok || strings.ReplaceAll(p.Key, "[0]", "[]") != strings.TrimPrefix(try+".none", ".") {
				continue
			}
			for name := range strings.SplitSeq(names, ", ") {
				all = append(all, keys(strings.TrimPrefix(try+"."+name, "."))...)
			}
			return all
		}
	}
	return []string{path}
}

// document is a node file with one key, such as a.b[].c.
func document(path string) []byte {
	text := ""
	for _, name := range slices.Backward(strings.Split(path, ".")) {
		name, list := strings.CutSuffix(name, "[]")
		if list {
			text = "[" + text + "]"
		}
		text = fmt.Sprintf("{%s: %s}", name, text)
	}
	return []byte(text)
}

// flatten adds the values of a text by the paths of their keys, and of all that
// they are in.
func flatten(t *testing.T, text string, out map[string]string) {
	t.Helper()
	var root yaml.Node
	if err := yaml.Unmarshal([]byte(text), &root); err != nil {
		t.Fatal(err)
	}
	var walk func(n *yaml.Node, path string)
	walk = func(n *yaml.Node, path string) {
		out[path] = n.Value
		for i, c := range n.Content {
			switch {
			case n.Kind == yaml.MappingNode && i%2 == 1:
				walk(c, strings.TrimPrefix(path+"."+n.Content[i-1].Value, "."))
			case n.Kind == yaml.SequenceNode && c.Kind == yaml.ScalarNode:
				out[path] = c.Value
			case n.Kind == yaml.SequenceNode:
				walk(c, path+"[]")
			case n.Kind == yaml.DocumentNode:
				walk(c, path)
			}
		}
	}
	walk(&root, "")
}
