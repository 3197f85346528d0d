package compose

// The loader's own parser compares each key of a mapping with all others, and has no limit on depth
// or on what aliases stand for. This one gives the same values at a cost in proportion to them.

import (
	"errors"
	"fmt"
	"strings"

	"gopkg.in/yaml.v3"
)

const (
	// maxDepth limits the nesting of a file.
	maxDepth = 64
	// maxValues limits the values of a file, with those that its aliases stand for.
	maxValues = 200_000
	// maxExpanded limits a file in bytes, with its aliases, variables and files filled in.
	maxExpanded = 16 << 20
)

var (
	errTooManyValues = fmt.Errorf("it has more than %d values: split it into several stacks", maxValues)
	errTooLarge      = fmt.Errorf("with its aliases, variables and files it has more than %d bytes: split it into several stacks", maxExpanded)
)

// budget counts what a file expands to.
type budget struct{ values, bytes int }

// spend accounts for n bytes, and returns an error once a limit is passed.
func (b *budget) spend(n int) error {
	switch b.bytes += n; {
	case b.values > maxValues:
		return errTooManyValues
	case b.bytes > maxExpanded:
		return errTooLarge
	}
	return nil
}

// parse returns the mapping that a file is.
func (b *budget) parse(text string) (map[string]any, error) {
	if marks(text) > maxValues {
		return nil, errTooManyValues
	}
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(text), &document); err != nil {
		return nil, err
	}
	if len(document.Content) != 1 || document.Content[0].Kind != yaml.MappingNode {
		return nil, errors.New("top-level object must be a mapping")
	}
	return b.mapping(document.Content[0], place{})
}

// marks estimates the values of a text before it is parsed. Each value needs one of these signs.
func marks(text string) (n int) {
	for i := range len(text) {
		switch text[i] {
		case ',', '[', '{':
			n++
		case ':', '?', '-':
			if i+1 == len(text) || text[i+1] <= ' ' || text[i+1] > '~' {
				n++
			}
		}
	}
	return n
}

// place is where a value is. The loader makes a text of each value's path, so its length counts.
type place struct{ depth, pathLength int }

func (p place) below(key string) place { return place{p.depth + 1, p.pathLength + len(key) + 1} }

func (b *budget) value(n *yaml.Node, at place) (v any, err error) {
	if at.depth > maxDepth {
		return nil, fmt.Errorf("line %d: it is nested deeper than %d levels", n.Line, maxDepth)
	}
	n = resolved(n)
	b.values++
	if err = b.spend(at.pathLength + len(n.Value)); err != nil {
		return nil, err
	}
	switch n.Kind {
	case yaml.MappingNode:
		return b.mapping(n, at)
	case yaml.SequenceNode:
		return b.sequence(n, at)
	default:
		if n.ShortTag() == "!!str" {
			return n.Value, nil
		}
		err = n.Decode(&v)
		return v, err
	}
}

func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func (b *budget) sequence(n *yaml.Node, at place) (list []any, _ error) {
	for _, item := range n.Content {
		v, err := b.value(item, at.below(""))
		if err != nil {
			return nil, err
		}
		list = append(list, v)
	}
	return list, nil
}

func (b *budget) mapping(n *yaml.Node, at place) (map[string]any, error) {
	all, lines := map[string]any{}, map[string]int{}
	var merged *yaml.Node
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, line := resolved(n.Content[i]), n.Content[i].Line
		if key.Kind != yaml.ScalarNode {
			return nil, fmt.Errorf("line %d: a key must be a text", line)
		}
		if first, twice := lines[key.Value]; twice {
			return nil, fmt.Errorf("line %d: mapping key %.200q already defined at line %d", line, key.Value, first)
		}
		if lines[key.Value] = line; key.ShortTag() == "!!merge" {
			merged = n.Content[i+1]
			continue
		}
		v, err := b.value(n.Content[i+1], at.below(key.Value))
		if err != nil {
			return nil, err
		}
		all[key.Value] = v
	}
	return all, b.merge(all, merged, at)
}

// merge adds the keys of "<<" that a mapping does not have. Of several mappings the first counts.
func (b *budget) merge(into map[string]any, n *yaml.Node, at place) error {
	if n == nil {
		return nil
	}
	v, err := b.value(n, at.below(""))
	if err != nil {
		return err
	}
	list, several := v.([]any)
	if !several {
		list = []any{v}
	}
	for _, item := range list {
		from, ok := item.(map[string]any)
		if !ok {
			return fmt.Errorf("line %d: << takes a mapping, or a list of mappings", n.Line)
		}
		for key, value := range from {
			if _, has := into[key]; !has {
				into[key] = value
			}
		}
	}
	return nil
}

// withDefaults returns the variables that a text gives a default: ${NAME:-x} or ${NAME-x}.
func withDefaults(text string) map[string]bool {
	names := map[string]bool{}
	for part := range strings.SplitSeq(text, "${") {
		if name, _, ok := strings.Cut(part, "-"); ok {
			names[strings.TrimSuffix(name, ":")] = true
		}
	}
	return names
}
