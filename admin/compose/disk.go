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

// maxOpened limits how often include and extends read a file.
const maxOpened = 256

// disk reads the files that Compose files refer to, within a budget.
type disk struct {
	// readFile is [Options.ReadFile].
	readFile func(path string, optional bool) ([]byte, error)
	budget   *budget
	opened   int
	// supplied has the names that each file of variables gives a value.
	supplied map[string][]string
	// values has the values of those names.
	values map[string]map[string]string
	// optionalEnvFiles are the entries of env_file that are not required.
	optionalEnvFiles []string
	// refusesUnset makes it an error if a value in a file of variables refers to one that is not set.
	refusesUnset bool
}

func newDisk(o Options) *disk {
	return &disk{readFile: o.ReadFile, budget: &budget{}, supplied: map[string][]string{}, values: map[string]map[string]string{}, refusesUnset: o.refusesUnset}
}

// file returns the data of a file, or nothing for an optional one that is missing.
func (r *disk) file(name string, optional bool) ([]byte, error) {
	data, err := r.readFile(name, optional)
	if optional && errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data, cmp.Or(err, r.budget.spend(len(data)))
}

func (r *disk) open(name string) (Source, error) {
	if strings.Contains(name, "://") {
		return Source{}, fmt.Errorf("%s is not a file: download it, and specify its path", name)
	}
	r.opened++
	if r.opened > maxOpened {
		return Source{}, fmt.Errorf("the Compose file loads more than %d files through 'include' and 'extends'", maxOpened)
	}
	data, err := r.file(name, false)
	return Source{Name: name, Text: data}, err
}

// Variables returns o.Variables merged with the variables of o's env files, or of .env. o.Variables take precedence. It
// does not read o.Files, because the variables may select which Compose files to read.
func Variables(o Options) (map[string]string, error) { return newDisk(o).projectVariables(o) }

func (r *disk) projectVariables(o Options) (map[string]string, error) {
	names := o.EnvFiles
	if len(names) == 0 {
		names = strings.FieldsFunc(o.Variables["COMPOSE_ENV_FILES"], func(c rune) bool { return c == ',' })
	}
	if disabled, _ := strconv.ParseBool(o.Variables["COMPOSE_DISABLE_ENV_FILE"]); disabled && len(names) == 0 {
		return maps.Clone(o.Variables), nil
	}
	return r.withEnvFiles(o.Variables, names, o.Dir)
}

// withEnvFiles merges variables with those of the named files, or of dir's .env if there are none. variables take
// precedence.
func (r *disk) withEnvFiles(variables map[string]string, names []string, dir string) (map[string]string, error) {
	all := map[string]string{}
	optional := len(names) == 0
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
func (r *disk) dotEnv(name string, optional bool, variables map[string]string) (map[string]string, error) {
	data, err := r.file(name, optional)
	data = plaintext.Normalize(data)
	if bytes.Count(data, []byte("\n")) > maxValues { // the parser would take many seconds
		return nil, fmt.Errorf("%s has more than %d lines: check that it is the right file", name, maxValues)
	}
	if err = cmp.Or(err, r.budget.spend(substitutionCost(string(data)))); err != nil {
		return nil, err
	}
	values := map[string]string{}
	var unset error
	err = catchPanic(func() error {
		return dotenv.ParseWithFormat(bytes.NewReader(data), name, values, func(key string) (string, bool) {
			value, ok := variables[key]
			if r.budget.spend(len(value)+len(values[key])) != nil {
				return "", true
			}
			if _, isEarlier := values[key]; r.refusesUnset && !ok && !isEarlier {
				unset = cmp.Or(unset, checkUnset(name, string(data), key))
			}
			return value, ok || unset != nil // or compose-go would log the name, which may be part of a password
		}, "")
	})
	r.noteSupplied(name, values)
	return values, cmp.Or(r.budget.spend(0), unset, err)
}

// checkUnset refuses a reference without a default to a variable that is not set. Most often that is a $ in a password.
func checkUnset(file, text, name string) error {
	at := max(strings.Index(text, "$"+name), strings.Index(text, "${"+name+"}"))
	if at < 0 {
		return nil
	}
	return fmt.Errorf("%s: line %d: a $ refers to a variable that is not set, which would cut the value: to keep the $, put the value in single quotes",
		file, strings.Count(text[:at], "\n")+1)
}

// rawEnv reads a file of variables in docker's format, which takes each value as it is.
func (r *disk) rawEnv(name string, optional bool, variables map[string]string) (map[string]string, error) {
	data, err := r.file(name, optional)
	if err != nil {
		return nil, err
	}
	lines, err := kvfile.ParseFromReader(bytes.NewReader(plaintext.Decode(data)), func(key string) (string, bool) {
		value, ok := variables[key]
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
	r.noteSupplied(name, values)
	return values, nil
}
