package compose

import (
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/format"
)

// localize resolves everything that depends on a file's own directory and variables, such as relative paths. That must
// happen before the file is merged with others, which may have another directory.
func (r *documents) localize(tree map[string]any, s scope) {
	if r.verbatim {
		visit(tree, "services.*.extends.file", s.resolveKey)
		return
	}
	visit(tree, "services.*.build", func(service map[string]any, _ keyPath) {
		if context, ok := service["build"].(string); ok {
			service["build"] = map[string]any{"context": context}
		}
	})
	visit(tree, "services.*.env_file services.*.label_file", func(service map[string]any, at keyPath) {
		list := items(service[at.key()])
		for i, item := range list {
			if name, ok := item.(string); ok {
				list[i] = s.resolve(name)
			}
		}
		service[at.key()] = list
	})
	visit(tree, "services.*.build.context services.*.env_file.*.path services.*.extends.file secrets.*.file configs.*.file", s.resolveKey)
	visit(tree, "services.*.volumes", func(service map[string]any, at keyPath) {
		list, _ := service["volumes"].([]any)
		for i := range list {
			list[i] = s.resolveMount(list[i])
		}
	})
	visit(tree, "volumes.*.driver_opts.device", func(options map[string]any, at keyPath) {
		if options["o"] == "bind" {
			s.resolveKey(options, at)
		}
	})
	r.takeVariables(tree, s.variables)
}

// takeVariables fills in the entries of environment and build.args that have only a name, and so take their value from
// the variable of that name.
func (r *documents) takeVariables(tree map[string]any, variables map[string]string) {
	visit(tree, "services.*.environment services.*.build.args", func(parent map[string]any, at keyPath) {
		all, ok := pairs(parent[at.key()])
		if !ok {
			return // the schema refuses it
		}
		for name := range all {
			if value, set := variables[name]; set && all[name] == nil {
				all[name] = value
				r.budget.bytes += len(value)
			}
		}
		parent[at.key()] = all
	})
	r.takePayloadVariables(tree, variables)
}

// takePayloadVariables fills in the secrets and configs that are the value of a variable.
func (r *documents) takePayloadVariables(tree map[string]any, variables map[string]string) {
	visit(tree, "secrets.*.environment configs.*.environment", func(o map[string]any, _ keyPath) {
		if value, set := variables[text(o["environment"])]; set {
			o["content"] = value
			r.budget.bytes += len(value)
			delete(o, "environment")
		}
	})
}

// resolve expands ~, and joins a relative path to the scope's directory. URLs are returned unchanged.
func (s scope) resolve(name string) string {
	if home := s.variables["HOME"]; home != "" && strings.HasPrefix(name, "~") {
		return filepath.Join(home, name[1:])
	}
	if name == "" || absolute(name) || strings.Contains(name, "://") || strings.HasPrefix(name, "git@") {
		return name
	}
	return filepath.Join(s.dir, name)
}

// absolute reports whether a path is absolute. On a Windows client it also accepts the Linux paths of nodes.
func absolute(name string) bool { return filepath.IsAbs(name) || strings.HasPrefix(name, "/") }

func (s scope) resolveKey(parent map[string]any, at keyPath) {
	if name, ok := parent[at.key()].(string); ok {
		parent[at.key()] = s.resolve(name)
	}
}

func (s scope) resolveAll(v any) (names []string) {
	for _, item := range items(v) {
		names = append(names, s.resolve(text(item)))
	}
	return names
}

// relativeMark is the key under which a bind mount keeps the relative path that it was written with.
const relativeMark = "x-relative"

func (s scope) resolveMount(item any) any {
	long := relativeBind(item)
	if long == nil {
		return item
	}
	long[relativeMark] = item
	long["source"] = s.resolve(text(long["source"]))
	if section(item) != nil {
		long[relativeMark] = text(long["target"])
	}
	return long
}

// relativeBind returns the long form of a bind mount of a relative path, and nil for other mounts.
func relativeBind(item any) map[string]any {
	long := section(item)
	if short, ok := item.(string); ok {
		v, err := format.ParseVolume(short)
		if err != nil {
			return nil // the loader refuses it
		}
		long = map[string]any{"type": v.Type, "source": v.Source, "target": v.Target, "read_only": v.ReadOnly}
		if v.Bind != nil && v.Bind.Propagation != "" {
			long["bind"] = map[string]any{"propagation": v.Bind.Propagation}
		}
	}
	if long["type"] != "bind" || absolute(text(long["source"])) {
		return nil
	}
	return long
}
