package compose

// Managers parse Compose files from users, so a file must not be able to exhaust their CPU or memory. The parser of
// Docker's loader takes quadratic time in the keys of a mapping, and limits neither depth nor the expansion of YAML
// aliases. This one produces the same values in linear time, within a [budget], and records the line of each.

import (
	"errors"
	"fmt"
	"time"

	"gopkg.in/yaml.v3"
)

const (
	// maxDepth limits the nesting of a file.
	maxDepth = 64
	// maxValues limits the values of a file, with those that its aliases stand for.
	maxValues = 200_000
	// MaxExpanded limits a file in bytes, with its aliases, variables and files filled in.
	MaxExpanded = 16 << 20
)

var (
	errTooManyValues = errors.New("it has more than 200000 values: split it into several stacks")
	// ErrTooLarge is the error for more than [MaxExpanded] bytes.
	ErrTooLarge = errors.New("with its aliases, variables and files it has more than 16777216 bytes: split it into several stacks")
)

// budget counts the values and bytes that the files expand to.
type budget struct {
	values, bytes int
	// tagged is set once a file has had !reset or !override.
	tagged bool
}

// spend accounts for n bytes, and returns an error once a limit is passed.
func (b *budget) spend(n int) error {
	b.bytes += n
	switch {
	case b.values > maxValues:
		return errTooManyValues
	case b.bytes > MaxExpanded:
		return ErrTooLarge
	}
	return nil
}

// parser converts the YAML nodes of one file into maps, slices and scalars.
type parser struct {
	*budget
	file string
	// goDates gives a date as Go prints it, as docker's loader does, and not as it is written.
	goDates bool
}

// parse parses a file, whose top level must be a mapping.
func (b parser) parse(text []byte) (document, error) {
	if estimateValues(text) > maxValues {
		return document{}, errTooManyValues
	}
	root, next, err := decode(b.file, text)
	if err != nil {
		return document{}, err
	}
	d := document{places: &place{file: b.file, line: root.Line}, next: next}
	if root.Kind != yaml.MappingNode {
		return d, b.errorf(max(root.Line, 1), "top-level object must be a mapping, with a key such as services")
	}
	d.tree, err = b.mapping(root, position{place: d.places})
	return d, err
}

func (b parser) errorf(line int, format string, args ...any) error {
	return fmt.Errorf("%s: %s", place{file: b.file, line: line}, fmt.Sprintf(format, args...))
}

// estimateValues estimates the number of values in a text before it is parsed, by counting the punctuation that each
// value needs.
func estimateValues(text []byte) (n int) {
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

// position is where a value is in the file. Docker's loader builds a string of each value's path, so the length of the
// path is charged to the budget.
type position struct {
	depth, pathLength int
	place             *place
}

func (p position) below(key string, at *place) position {
	return position{p.depth + 1, p.pathLength + len(key) + 1, at}
}

func (b parser) value(n *yaml.Node, at position) (v any, err error) {
	if at.depth > maxDepth {
		return nil, b.errorf(n.Line, "it is nested deeper than %d levels", maxDepth)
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
		return b.scalar(n)
	}
}

func (b parser) scalar(n *yaml.Node) (v any, err error) {
	if n.ShortTag() == "!!str" || n.ShortTag() == "!!timestamp" && !b.goDates {
		return n.Value, nil
	}
	if err = n.Decode(&v); err != nil {
		return nil, b.errorf(n.Line, "%v", err)
	}
	if date, ok := v.(time.Time); ok {
		return date.String(), nil
	}
	return v, nil
}

func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func (b parser) sequence(n *yaml.Node, at position) ([]any, error) {
	list := make([]any, 0, len(n.Content))
	for _, item := range n.Content {
		here := &place{file: b.file, line: item.Line}
		v, err := b.value(item, at.below("", here))
		if err != nil {
			return nil, err
		}
		at.place.add(itemKey(v), here)
		list = append(list, v)
	}
	return list, nil
}

func (b parser) mapping(n *yaml.Node, at position) (map[string]any, error) {
	all, lines := map[string]any{}, map[string]int{}
	var merged *yaml.Node
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, line := resolved(n.Content[i]), n.Content[i].Line
		if key.Kind != yaml.ScalarNode {
			return nil, b.errorf(line, "a key must be a string")
		}
		if first, twice := lines[key.Value]; twice {
			return nil, b.errorf(line, "mapping key %.200q already defined at line %d", key.Value, first)
		}
		lines[key.Value] = line
		if key.ShortTag() == "!!merge" {
			merged = n.Content[i+1]
			continue
		}
		tag := resolved(n.Content[i+1]).Tag
		here := &place{file: b.file, line: line, replaces: tag == "!reset" || tag == "!override"}
		b.tagged = b.tagged || here.replaces
		at.place.add(key.Value, here)
		if tag == "!reset" {
			continue
		}
		v, err := b.value(n.Content[i+1], at.below(key.Value, here))
		if err != nil {
			return nil, err
		}
		all[key.Value] = v
	}
	return all, b.merge(all, merged, at)
}

// merge adds the keys of "<<" that a mapping does not have. Of several mappings the first counts.
func (b parser) merge(into map[string]any, n *yaml.Node, at position) error {
	if n == nil {
		return nil
	}
	here := &place{}
	v, err := b.value(n, at.below("", here))
	if err != nil {
		return err
	}
	at.place.inherit(here)
	list, several := v.([]any)
	if !several {
		list = []any{v}
	}
	for _, item := range list {
		from, ok := item.(map[string]any)
		if !ok {
			return b.errorf(n.Line, "<< must be a mapping, or a list of mappings")
		}
		for key, value := range from {
			if _, has := into[key]; !has {
				into[key] = value
			}
		}
	}
	return nil
}
