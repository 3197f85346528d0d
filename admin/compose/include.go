package compose

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/override"
	"github.com/compose-spec/compose-go/v2/tree"
)

// scope is the context in which a file is read: the directory for its relative paths, and its variables.
type scope struct {
	dir       string
	variables map[string]string
	// chain has the files or services that included or extended this one, to detect cycles.
	chain []string
}

// enter returns the scope for an included file or an extended service. It fails if that forms a cycle.
func (s scope) enter(name string) (scope, error) {
	isCycle := slices.Contains(s.chain, name)
	s.chain = append(slices.Clone(s.chain), name)
	switch {
	case isCycle:
		return s, fmt.Errorf("it forms a cycle: %s", strings.Join(s.chain, " -> "))
	case len(s.chain) > maxDepth:
		return s, fmt.Errorf("it is nested deeper than %d levels", maxDepth)
	}
	return s, nil
}

// documents turns Compose files into trees: it parses them, replaces their variables, and follows include and extends.
type documents struct {
	report *report
	budget *budget
	disk   *disk
	uses   variableUses
	// scopes has the variables of each included file, for its env files.
	scopes    []map[string]string
	isProject bool
	// verbatim leaves variables as they are.
	verbatim bool
}

func newDocuments(o Options, isProject bool) *documents {
	d := newDisk(o)
	return &documents{
		report: &report{lenient: !isProject}, budget: d.budget, disk: d, isProject: isProject,
		uses: variableUses{set: map[string]Variable{}, unset: map[string]bool{}, emptied: map[serviceVariable]bool{}},
	}
}

// project merges files, each with what it includes and extends.
func (r *documents) project(sources []Source, s scope) (all document, _ error) {
	for _, source := range sources {
		d, err := r.read(source, s.variables)
		if err != nil {
			return all, err
		}
		r.localize(d.tree, s)
		if d, err = r.follow(d, s); err != nil {
			return all, err
		}
		r.bindEnvFiles(d.tree, s)
		if all, err = merge(r.budget, all, d, nil); err != nil {
			return all, err
		}
	}
	return all, nil
}

// follow resolves a document's include and extends.
func (r *documents) follow(d document, s scope) (document, error) {
	d, err := r.include(d, s)
	if err != nil {
		return d, err
	}
	e := extender{documents: r, files: map[string]document{}}
	for _, name := range sortedKeys(section(d.tree["services"])) {
		if err = e.extend(d, name, scope{variables: s.variables}); err != nil {
			return d, err
		}
	}
	return d, nil
}

// merge merges over into base by the rules of the Compose Specification. at is the position of both within a Compose
// file, or nil for whole files.
func merge(b *budget, base, over document, at keyPath) (document, error) {
	if base.tree == nil {
		return over, nil
	}
	over.places.dropReplaced(base.tree)
	over.places.inherit(base.places)
	n := longest(over.tree) // each item of a list is compared with all others
	if err := b.spend(n * (n + longest(base.tree))); err != nil {
		return over, err
	}
	err := catchPanic(func() error {
		merged, err := override.MergeYaml(base.tree, over.tree, tree.NewPath(at...))
		over.tree = section(merged)
		return err
	})
	if err != nil {
		return over, fmt.Errorf("%s: %w", over.places, err)
	}
	return over, nil
}

// include merges a document with the files that it includes. The document takes precedence.
func (r *documents) include(d document, s scope) (document, error) {
	entries := items(d.tree["include"])
	delete(d.tree, "include")
	for _, entry := range entries {
		sources, inner, err := r.included(entry, s)
		if err != nil {
			return d, d.places.errorf(keyPath{"include", itemKey(entry)}, "%w", err)
		}
		base, err := r.project(sources, inner)
		if err != nil {
			return d, err
		}
		if d, err = merge(r.budget, base, d, nil); err != nil {
			return d, err
		}
	}
	return d, nil
}

// included returns the files of an entry of include, and their scope.
func (r *documents) included(entry any, outer scope) (sources []Source, s scope, err error) {
	long := section(entry)
	if long == nil {
		long = map[string]any{"path": entry}
	}
	if key := unknownKey(long, "path project_directory env_file"); key != "" || len(items(long["path"])) == 0 {
		return nil, s, fmt.Errorf("%s: an entry must have a path, and may have project_directory and env_file", cmp.Or(key, "no path"))
	}
	s = outer
	for _, name := range outer.resolveAll(long["path"]) {
		if s, err = s.enter(name); err != nil {
			return nil, s, err
		}
		source, err := r.disk.open(name)
		if err != nil {
			return nil, s, err
		}
		sources = append(sources, source)
	}
	s.dir = cmp.Or(outer.resolve(text(long["project_directory"])), filepath.Dir(sources[0].Name))
	if named := outer.resolveAll(long["env_file"]); r.isProject || len(named) > 0 { // a stack file has no .env
		s.variables, err = r.disk.withEnvFiles(outer.variables, named, s.dir)
	}
	return sources, s, err
}

// unknownKey returns a key of m that is neither an extension (x-...) nor in the space-separated list known, or "".
func unknownKey(m map[string]any, known string) string {
	for _, key := range sortedKeys(m) {
		if !strings.HasPrefix(key, "x-") && !slices.Contains(strings.Fields(known), key) {
			return key
		}
	}
	return ""
}
