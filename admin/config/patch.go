package config

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"skep/store/plaintext"
)

// Patch merges a patch into a node file, by the rules of RFC 7386: mappings are merged, a key
// without a value is removed, and any other value replaces the one in the file. Comments stay, and
// so do the bytes of all sections that the patch does not name. It does not check the keys.
func Patch(text, patch []byte) ([]byte, error) {
	text = plaintext.Normalize(text)
	root, err := mappingIn(text, "the node file")
	if err != nil {
		return nil, err
	}
	changes, err := mappingIn(plaintext.Normalize(patch), "the patch")
	if err != nil {
		return nil, err
	}
	spliced := text
	for i := 0; i < len(changes.Content) && spliced != nil; i += 2 {
		spliced = splice(spliced, changes.Content[i], changes.Content[i+1])
	}
	merge(root, changes)
	if got, err := mappingIn(spliced, ""); spliced != nil && err == nil && sameValue(got, root) {
		return spliced, nil
	}
	return encode(root) // a file such as {a: b}, whose sections have no lines of their own
}

// mappingIn returns the mapping that a document consists of. It is empty for an empty document.
func mappingIn(text []byte, name string) (*yaml.Node, error) {
	d := &decoder{}
	if len(text) > MaxSize {
		return nil, fmt.Errorf("%s is larger than %d bytes", name, MaxSize)
	}
	root := d.document(text)
	if root != nil {
		d.pairs(root, "", func(_, _ *yaml.Node) {})
	}
	switch {
	case len(d.problems) > 0:
		return nil, &Error{Name: name, Problems: d.problems}
	case root == nil || null(root):
		return &yaml.Node{Kind: yaml.MappingNode}, nil
	}
	return root, nil
}

func indexOf(mapping *yaml.Node, key string) int {
	for i := 0; i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return i
		}
	}
	return -1
}

// merge changes a mapping as a patch says. It does not change the patch.
func merge(into, patch *yaml.Node) {
	for p := 0; p < len(patch.Content); p += 2 {
		key, value := patch.Content[p], patch.Content[p+1]
		i := indexOf(into, key.Value)
		if null(value) {
			if i >= 0 {
				into.Content = slices.Delete(into.Content, i, i+2)
			}
			continue
		}
		if i < 0 {
			i = len(into.Content)
			into.Content = append(into.Content, key, &yaml.Node{})
		}
		into.Content[i+1] = merged(into.Content[i+1], value)
	}
}

func merged(old, patch *yaml.Node) *yaml.Node {
	if old.Kind == yaml.MappingNode && patch.Kind == yaml.MappingNode {
		merge(old, patch)
		return old
	}
	next := *patch
	if patch.Kind == yaml.MappingNode {
		next.Content = nil
		merge(&next, patch)
	}
	if next.LineComment == "" && (next.Kind == yaml.ScalarNode || next.Style == yaml.FlowStyle) {
		next.LineComment = old.LineComment
	}
	return &next
}

// splice rewrites the lines of one section at the top of a file. It returns nil if it cannot.
func splice(text []byte, key, value *yaml.Node) []byte {
	root, err := mappingIn(text, "")
	if err != nil || root.Style == yaml.FlowStyle {
		return nil
	}
	lines := slices.Collect(strings.Lines(string(text)))
	if n := len(lines); n > 0 && !strings.HasSuffix(lines[n-1], "\n") {
		lines[n-1] += "\n"
	}
	from, to := sectionOf(root, key.Value, lines)
	section, err := mappingIn([]byte(strings.Join(lines[from:to], "")), "")
	if err != nil {
		return nil
	}
	merge(section, &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{key, value}})
	var rewritten []byte
	if len(section.Content) > 0 {
		if rewritten, err = encode(section); err != nil {
			return nil
		}
	}
	return []byte(strings.Join(slices.Replace(lines, from, to, string(rewritten)), ""))
}

// sectionOf returns the lines of a section, without the comments and empty lines after it. A
// missing section is at the end.
func sectionOf(root *yaml.Node, key string, lines []string) (from, to int) {
	i := indexOf(root, key)
	if i < 0 {
		return len(lines), len(lines)
	}
	from, to = min(root.Content[i].Line-1, len(lines)), len(lines)
	if i+2 < len(root.Content) {
		to = max(from, min(root.Content[i+2].Line-1, to))
	}
	for to > from+1 {
		if last := strings.TrimSpace(lines[to-1]); last != "" && last[0] != '#' && !strings.HasPrefix(last, "```") {
			break
		}
		to--
	}
	return from, to
}

// spellNulls writes out the empty values between braces, which the encoder would make strings.
func spellNulls(n *yaml.Node, flow bool) {
	if flow && n.Kind == yaml.ScalarNode && null(n) && n.Value == "" {
		n.Value = "null"
	}
	for _, child := range n.Content {
		spellNulls(child, flow || n.Style == yaml.FlowStyle)
	}
}

func encode(n *yaml.Node) ([]byte, error) {
	spellNulls(n, false)
	var text bytes.Buffer
	enc := yaml.NewEncoder(&text)
	enc.SetIndent(2)
	if err := enc.Encode(n); err != nil {
		return nil, fmt.Errorf("write the node file: %w", err)
	}
	err := enc.Close()
	return text.Bytes(), err
}

func sameValue(a, b *yaml.Node) bool {
	var x, y any
	return a.Decode(&x) == nil && b.Decode(&y) == nil && reflect.DeepEqual(x, y)
}
