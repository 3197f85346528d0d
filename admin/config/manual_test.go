package config_test

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"skep/admin/config"
)

// The examples on the page of the node file use every key, and its defaults are those that Parse fills in.
func TestManual_HasExamplesAndDefaults(t *testing.T) {
	page, err := os.ReadFile("../../docs/node-file.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]string{} // defaults by key
	for _, m := range regexp.MustCompile("(?m)^\\| `([a-z0-9_.\\[\\]]+)` \\| [^|]+ \\| ([^|]*)\\|").FindAllStringSubmatch(string(page), -1) {
		rows[m[1]] = strings.TrimSpace(m[2])
	}
	if len(rows) < 40 {
		t.Fatalf("the page has only %q", rows)
	}
	used := map[string]string{}
	for _, example := range examples(t, "../../docs/node-file.md") {
		flatten(t, example, used)
	}
	for key := range rows {
		if _, ok := used[key]; !ok {
			t.Errorf("docs/node-file.md has no example with %s", key)
		}
	}
	defaults := defaultsOf(t)
	for key, text := range rows {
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
			if first, _, _ := strings.Cut(example, "\n"); strings.HasSuffix(first, ".yml") || strings.HasSuffix(first, " compose.yaml") {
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
	c, err := config.Parse([]byte("{swarm: {init: {address_pool: [{base: 10.0.0.0/8}]}}, network: {interfaces: [{bond: {of: [eth1]}}]}, "+
		"containers: {address_pools: [{base: 172.31.0.0/16}]}}"), "least")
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
