package compose

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/docker/cli/pkg/kvfile"

	"skep/store/plaintext"
)

// file returns the data of a file, or nothing for an optional one that is missing.
func (r *reader) file(name string, optional bool) ([]byte, error) {
	data, err := r.ReadFile(name, optional)
	if optional && errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data, cmp.Or(err, r.budget.spend(len(data)))
}

// Variables returns the variables of o, with those of its env files or of .env below them. It needs
// no files, because the variables may say which to read.
func Variables(o Options) (map[string]string, error) { return newReader(o, true).projectVariables() }

func (r *reader) projectVariables() (map[string]string, error) {
	names := r.EnvFiles
	if len(names) == 0 {
		names = strings.FieldsFunc(r.Variables["COMPOSE_ENV_FILES"], func(c rune) bool { return c == ',' })
	}
	if disabled, _ := strconv.ParseBool(r.Variables["COMPOSE_DISABLE_ENV_FILE"]); disabled && len(names) == 0 {
		return maps.Clone(r.Variables), nil
	}
	return r.withEnvFiles(r.Variables, names, r.Dir)
}

// scopeMark is the key under which an entry of env_file has its index in [reader.scopes].
const scopeMark = "x-scope"

// scopeIndex has a type of its own, so that no file can write one.
type scopeIndex int

// bindEnvFiles notes in the env files of an included file which variables they see. They are read
// only after all files are merged, because a later file may remove them.
func (r *reader) bindEnvFiles(tree map[string]any, s scope) {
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

// visibleTo returns the variables that an entry of env_file can refer to. Those of its Compose file
// come first, then the service's own, then those of earlier entries.
func (r *reader) visibleTo(entry any, own, earlier map[string]any) map[string]string {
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
		maps.Copy(known, r.Variables)
	}
	r.budget.bytes += len(known)
	return known
}

// withEnvFiles returns variables with those of some files, or else of a directory's .env, below them.
func (r *reader) withEnvFiles(variables map[string]string, names []string, dir string) (map[string]string, error) {
	all, optional := map[string]string{}, len(names) == 0
	if optional {
		names = []string{filepath.Join(dir, ".env")}
	}
	maps.Copy(all, variables)
	for _, name := range names {
		values, err := r.dotEnv(name, optional, all)
		if err != nil {
			return nil, err
		}
		maps.Copy(all, values)
		maps.Copy(all, variables)
	}
	return all, r.budget.spend(len(all) * len(names))
}

// dotEnv reads a file of variables in Compose's format, which has quotes and refers to other variables.
func (r *reader) dotEnv(name string, optional bool, variables map[string]string) (map[string]string, error) {
	data, err := r.file(name, optional)
	data = plaintext.Normalize(data)
	if err = cmp.Or(err, r.budget.spend(substitutionCost(string(data)))); err != nil {
		return nil, err
	}
	values := map[string]string{}
	err = guarded(func() error {
		return dotenv.ParseWithFormat(bytes.NewReader(data), name, values, func(key string) (string, bool) {
			value, ok := variables[key]
			if r.budget.spend(len(value)+len(values[key])) != nil {
				return "", true
			}
			return value, ok
		}, "")
	})
	return values, cmp.Or(r.budget.spend(0), err)
}

// rawEnv reads a file of variables in docker's format, which takes each value as it is.
func (r *reader) rawEnv(name string, optional bool) (map[string]string, error) {
	data, err := r.file(name, optional)
	if err != nil {
		return nil, err
	}
	if bytes.IndexByte(data, 0) >= 0 { // UTF-16
		data = plaintext.Normalize(data)
	}
	lines, err := kvfile.ParseFromReader(bytes.NewReader(data), func(key string) (string, bool) {
		value, ok := r.Variables[key]
		return value, ok && r.budget.spend(len(value)) == nil
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	values := map[string]string{}
	for _, line := range lines {
		key, value, _ := strings.Cut(line, "=")
		values[key] = value
	}
	return values, nil
}

// addFiles moves what the files below a service's key have to another of its keys. What that has
// already comes first, and then the last file.
func (r *reader) addFiles(service map[string]any, at keyPath, to string) {
	own, ok := pairs(service[to])
	all := map[string]any{}
	for _, entry := range items(service[at.key()]) {
		if r.budget.spend(0) != nil {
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

func (r *reader) envFile(entry any, at keyPath, known map[string]string) (map[string]string, error) {
	long := section(entry)
	name, optional := cmp.Or(text(entry), text(long["path"])), text(long["required"]) == "false"
	switch format := text(long["format"]); {
	case name == "" || unknownKey(long, "path required format") != "" || format != "" && format != "raw":
		return nil, errors.New("an entry is a path, or has path, required and format: raw")
	case format == "raw":
		return r.rawEnv(name, optional)
	case r.out.Specification:
		return r.dotEnv(name, optional, known)
	}
	if !filepath.IsAbs(name) {
		name = filepath.Join(r.Dir, name)
	}
	values, err := r.rawEnv(name, false)
	for _, key := range sortedKeys(values) {
		if strings.IndexAny(values[key], `"'`) == 0 {
			r.warn(at, "the quotes are part of the value of %s, as with docker stack deploy: %s", key, howToSwitch)
			break
		}
	}
	return values, err
}
