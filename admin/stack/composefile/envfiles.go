package composefile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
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
func (r *reader) addFiles(service map[string]any, at path, to string) {
	own, ok := pairs(service[to])
	all, known := map[string]any{}, maps.Clone(r.Variables)
	r.budget.bytes += len(known)
	for _, entry := range items(service[at.key()]) {
		values, err := r.envFile(entry, at.to(itemKey(entry)), known)
		if err != nil {
			r.fail(at.to(itemKey(entry)), "%w", err)
		}
		for key, value := range values {
			all[key] = value
			if _, set := r.Variables[key]; !set && known != nil {
				known[key] = value
			}
		}
	}
	delete(service, at.key())
	if ok { // else the schema refuses it
		maps.Copy(all, own)
		service[to] = all
	}
}

func (r *reader) envFile(entry any, at path, known map[string]string) (map[string]string, error) {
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
