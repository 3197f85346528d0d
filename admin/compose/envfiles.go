package compose

import (
	"cmp"
	"errors"
	"maps"
	"path/filepath"
	"strings"

	"skep/store/warning"
)

// scopeMark is the key under which an entry of env_file has its index in [documents.scopes].
const scopeMark = "x-scope"

// scopeIndex is a separate type, so that a value in a Compose file cannot be mistaken for one.
type scopeIndex int

// bindEnvFiles records, in each env_file entry of an included file, which variables it can refer to. The env files are
// read only after all Compose files are merged, because a later one may remove them.
func (r *documents) bindEnvFiles(tree map[string]any, s scope) {
	if r.verbatim || len(s.chain) == 0 {
		return
	}
	r.scopes = append(r.scopes, s.variables)
	visit(tree, "services.*.env_file", func(service map[string]any, _ keyPath) {
		list := items(service["env_file"])
		for i, entry := range list {
			if name, short := entry.(string); short {
				list[i] = map[string]any{"path": name}
			}
			if long := section(list[i]); long != nil && long[scopeMark] == nil {
				long[scopeMark] = scopeIndex(len(r.scopes) - 1)
			}
		}
	})
}

// envFiles reads the keys env_file and label_file of services.
type envFiles struct {
	*report
	disk *disk
	top  scope
	// scopes is [documents.scopes].
	scopes    []map[string]string
	isProject bool
}

// visibleTo returns the variables that an entry of env_file can refer to. Those of its Compose file
// come first, then the service's own, then those of earlier entries.
func (r envFiles) visibleTo(entry any, own, earlier map[string]any) map[string]string {
	known := map[string]string{}
	for _, values := range []map[string]any{earlier, own} {
		for key, value := range values {
			if s, set := scalar(value); set {
				known[key] = s
			}
		}
	}
	if i, included := section(entry)[scopeMark].(scopeIndex); included {
		maps.Copy(known, r.scopes[i])
	} else {
		maps.Copy(known, r.top.variables)
	}
	r.disk.budget.bytes += len(known)
	return known
}

// addFiles reads the files that a service lists under the key at (env_file or label_file), and merges their values into
// its key to (environment or labels). The service's own values take precedence, then those of later files.
func (r envFiles) addFiles(service map[string]any, at keyPath, to string) {
	own, ok := pairs(service[to])
	all := map[string]any{}
	for _, entry := range items(service[at.key()]) {
		if r.disk.budget.spend(0) != nil {
			break
		}
		values, err := r.envFile(entry, at.to(itemKey(entry)), r.visibleTo(entry, own, all))
		if err != nil {
			r.fail(at.to(itemKey(entry)), "%w", err)
		}
		for key, value := range values {
			all[key] = value
		}
	}
	delete(service, at.key())
	if ok { // else the schema refuses it
		maps.Copy(all, own)
		service[to] = all
	}
}

func (r envFiles) envFile(entry any, at keyPath, known map[string]string) (map[string]string, error) {
	long := section(entry)
	name := cmp.Or(text(entry), text(long["path"]))
	optional := text(long["required"]) == "false"
	if !r.isProject && name != "" && !filepath.IsAbs(name) { // the paths of a project are resolved already
		name = filepath.Join(r.top.dir, name)
	}
	if optional {
		r.disk.optionalEnvFiles = append(r.disk.optionalEnvFiles, name)
	}
	switch format := text(long["format"]); {
	case name == "" || unknownKey(long, "path required format") != "" || format != "" && format != "raw":
		return nil, errors.New("an entry must be a path, or a mapping with path and optionally required and format: raw")
	case format == "raw":
		return r.disk.rawEnv(name, optional, r.top.variables)
	case r.isProject:
		return r.disk.dotEnv(name, optional, known)
	}
	values, err := r.disk.rawEnv(name, optional, r.top.variables)
	for _, key := range sortedKeys(values) {
		if strings.IndexAny(values[key], `"'`) == 0 {
			r.warnOfItem(at, key, warning.QuotesInEnvFile, "the quotes are part of the value of %s, as with docker stack deploy: %s", key, howToSwitch)
			break
		}
	}
	return values, err
}
