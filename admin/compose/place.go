package compose

import (
	"fmt"
	"strings"
)

// document is a parsed Compose file, or the result of merging several.
type document struct {
	tree   map[string]any
	places *place
	// next is the line at which the file's second YAML document starts, or 0.
	next int
}

// place is the file and line at which a value was written, for messages. Places form a tree with the same shape as the
// values.
type place struct {
	file string
	line int
	// replaces is set for !reset and !override, which discard the value from earlier files.
	replaces bool
	below    map[string]*place
}

func (p place) String() string {
	if p.file == "" {
		return fmt.Sprint("line ", p.line)
	}
	return fmt.Sprint(p.file, ":", p.line)
}

func (p *place) add(key string, child *place) {
	if p.below == nil {
		p.below = map[string]*place{}
	}
	p.below[key] = child
}

// itemMark starts the key of a list's item. Messages leave such keys out.
const itemMark = "\x00"

// itemKey stands for an item of a list in a path. Its index would change when lists are merged.
func itemKey(item any) string {
	if long, ok := item.(map[string]any); ok {
		item = long["target"]
	}
	s, _ := scalar(item)
	return itemMark + s
}

// inherit adds the places that only base has.
func (p *place) inherit(base *place) {
	if base == nil {
		return
	}
	for key, from := range base.below {
		if p.below[key] == nil {
			p.add(key, &place{file: from.file, line: from.line})
		}
		p.below[key].inherit(from)
	}
}

// find returns the place of a path, or that of the nearest value above it.
func (p *place) find(at keyPath) *place {
	for _, key := range at {
		if p.below[key] == nil {
			break
		}
		p = p.below[key]
	}
	return p
}

// name returns the file, the line and the keys of a path.
func (p *place) name(at keyPath) string {
	var keys strings.Builder
	for i, key := range at {
		switch {
		case strings.HasPrefix(key, itemMark):
		case i == 0:
			keys.WriteString(key)
		case i == 1 && at[0] == foldersKey: // a file's path, whose dots would read as separators
			fmt.Fprintf(&keys, "[%q]", key)
		default:
			keys.WriteString("." + key)
		}
	}
	return fmt.Sprintf("%s: %.200s", p.find(at), keys.String())
}

func (p *place) errorf(at keyPath, format string, args ...any) error {
	return fmt.Errorf("%s: %w", p.name(at), fmt.Errorf(format, args...))
}

// locate adds the place to an error of docker's schema, which starts with a path.
func (p *place) locate(err error) error {
	field, cause, _ := strings.Cut(err.Error(), " ")
	field = strings.TrimSuffix(field, ":")
	at := keyPath(strings.Split(field, "."))
	if field == "(root)" {
		at = nil
	} else if p.below[at[0]] == nil {
		field, cause, at = "", err.Error(), nil
	}
	if quoted := strings.Split(cause, "'"); strings.HasPrefix(cause, "additional propert") && len(quoted) > 2 {
		return p.errorf(at.to(quoted[1]), "unknown key")
	}
	if at == nil {
		return fmt.Errorf("%s: %s", p, cause)
	}
	return fmt.Errorf("%s: %s: %s", p.find(at), field, cause)
}

// dropReplaced removes from base what is replaced at or below p.
func (p *place) dropReplaced(base map[string]any) {
	for key, child := range p.below {
		if child.replaces {
			delete(base, key)
		} else if inner, ok := base[key].(map[string]any); ok {
			child.dropReplaced(inner)
		}
	}
}
