package stackcmd

// A node reads neither the user's disk nor their environment. So the files are loaded here, by the
// code of "stack deploy", and the node gets one file in which nothing is left to look up. The node
// never chooses which files are read, and gets only the variables that the stack uses.

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/loader"
	"github.com/docker/cli/cli/compose/types"
	"gopkg.in/yaml.v3"

	"skep/admin/stack"
	"skep/admin/stack/compose"
	"skep/store/plaintext"
)

func environment(list []string) map[string]string {
	env := map[string]string{}
	for _, pair := range list {
		name, value, _ := strings.Cut(pair, "=")
		env[name] = value
	}
	return env
}

// load returns the request for the plan of some Compose files.
func load(paths []string, stdin io.Reader, env map[string]string) (req stack.Request, warnings []string, err error) {
	if len(paths) == 0 {
		return req, nil, errors.New("specify a Compose file (with --compose-file)")
	}
	details := types.ConfigDetails{Environment: env}
	if details.WorkingDir, err = filepath.Abs(filepath.Dir(paths[0])); err != nil {
		return req, nil, err
	}
	for _, path := range paths {
		text, file, unread := parse(path, stdin)
		if unread != nil {
			return req, nil, unread
		}
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: path, Config: file})
		warnings = append(warnings, compose.Warnings(text, env)...)
	}
	config, err := loader.Load(details, loader.WithDiscardEnvFiles)
	if forbidden, ok := errors.AsType[*loader.ForbiddenPropertiesError](err); ok {
		key := slices.Min(slices.Collect(maps.Keys(forbidden.Properties)))
		return req, nil, fmt.Errorf("stacks do not support %s: %s", key, forbidden.Properties[key])
	}
	if err != nil {
		return req, nil, err
	}
	req, err = request(config)
	return req, warnings, err
}

func parse(path string, stdin io.Reader) (text string, file map[string]any, err error) {
	var data []byte
	if path == "-" {
		data, err = io.ReadAll(stdin)
	} else {
		data, err = os.ReadFile(path)
	}
	if err != nil {
		return "", nil, err
	}
	if file, err = loader.ParseYAML(data); err != nil {
		return "", nil, fmt.Errorf("%s: %w", path, err)
	}
	return string(plaintext.Normalize(data)), file, nil
}

// request returns a loaded configuration as a file, with the data of its secrets and configs.
func request(config *types.Config) (req stack.Request, err error) {
	req.Files = map[string][]byte{}
	for name, o := range config.Secrets {
		if err = attach(req.Files, &o.File, o.External); err != nil {
			return req, fmt.Errorf("secret %s: %w", name, err)
		}
		config.Secrets[name] = o
	}
	for name, o := range config.Configs {
		if err = attach(req.Files, &o.File, o.External); err != nil {
			return req, fmt.Errorf("config %s: %w", name, err)
		}
		config.Configs[name] = o
	}
	req.Compose, err = flatten(config)
	return req, err
}

// attach adds a file to files, and replaces its path by its key there.
func attach(files map[string][]byte, path *string, external types.External) (err error) {
	if external.External || *path == "" {
		return nil
	}
	key := fmt.Sprint("file", len(files))
	files[key], err = os.ReadFile(*path)
	*path = key
	return err
}

// flatten returns a file that gives config when it is loaded without variables.
func flatten(config *types.Config) (string, error) {
	text, err := encode(config)
	if err != nil {
		return "", err
	}
	file, err := loader.ParseYAML(text)
	if err != nil {
		return "", err
	}
	completeUlimits(file)
	text, err = encode(escape(file))
	return string(text), err
}

// completeUlimits adds the limits of 0, which docker's types leave out and its loader requires.
func completeUlimits(file map[string]any) {
	services, _ := file["services"].(map[string]any)
	for _, s := range services {
		service, _ := s.(map[string]any)
		ulimits, _ := service["ulimits"].(map[string]any)
		for name, limit := range ulimits {
			if set, ok := limit.(map[string]any); ok {
				both := map[string]any{"soft": 0, "hard": 0}
				maps.Copy(both, set)
				ulimits[name] = both
			}
		}
	}
}

func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	e := yaml.NewEncoder(&b)
	e.SetIndent(2) // with more, an indented text of several lines in a list is not read back
	err := errors.Join(e.Encode(v), e.Close())
	return b.Bytes(), err
}

// escape doubles the dollar signs in values, so that they are not taken for variables again.
func escape(v any) any {
	switch v := v.(type) {
	case string:
		return strings.ReplaceAll(v, "$", "$$")
	case []any:
		for i := range v {
			v[i] = escape(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = escape(v[key])
		}
	}
	return v
}
