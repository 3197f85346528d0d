package stackcmd

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/docker/cli/cli/command/image/build"
	"github.com/moby/go-archive"

	"skep/exec/buildspec"
)

// readSecrets returns the data of a build's secrets, by ID.
func (c *buildCli) readSecrets(warnings io.Writer) (map[string][]byte, error) {
	if len(c.secrets)+len(c.contexts) > buildspec.MaxInputs {
		return nil, fmt.Errorf("a build accepts at most %d secrets and named contexts", buildspec.MaxInputs)
	}
	secrets := map[string][]byte{}
	for _, text := range c.secrets {
		id, data, err := readSecret(text, warnings)
		if err != nil {
			return nil, fmt.Errorf("--secret: %w", err) // do not quote the flag's value, which may contain the secret by mistake
		}
		secrets[id] = data
	}
	maps.Copy(secrets, c.inline)
	return secrets, nil
}

// openContexts reads the values of --build-context. The caller must close the data of the inputs, even after an error.
func openContexts(contexts []string) (inputs []buildspec.Input, _ error) {
	for _, text := range contexts {
		in, err := openContext(text)
		if err != nil {
			return inputs, fmt.Errorf("--build-context %s: %w", text, err)
		}
		inputs = append(inputs, in)
	}
	return inputs, nil
}

// secret says where a secret is: in a variable, or else in a file.
type secret struct{ id, variable, file string }

// parseSecret reads the value of --secret. An ID alone is a variable if that is set, else a file.
func parseSecret(text string) (secret, error) {
	malformed := errors.New("expected id=NAME,src=FILE or id=NAME,env=VARIABLE")
	fields, err := csv.NewReader(strings.NewReader(text)).Read()
	if err != nil {
		return secret{}, malformed
	}
	var s secret
	var kind string
	keys := map[string]*string{"id": &s.id, "src": &s.file, "source": &s.file, "env": &s.variable, "type": &kind}
	for _, field := range fields {
		key, value, ok := strings.Cut(field, "=")
		to := keys[strings.ToLower(key)]
		if !ok || to == nil {
			return s, malformed
		}
		*to = value
	}
	isKnownKind := kind == "" || kind == "file" || kind == "env"
	if s.id == "" || !isKnownKind {
		return s, malformed
	}
	_, isVariable := os.LookupEnv(s.id)
	defaultsToVariable := kind == "" && s.file == "" && isVariable
	if kind == "env" || defaultsToVariable {
		s.variable = cmp.Or(s.variable, s.file, s.id)
	}
	s.file = cmp.Or(s.file, s.id)
	return s, nil
}

func readSecret(text string, warnings io.Writer) (id string, data []byte, _ error) {
	s, err := parseSecret(text)
	if err != nil {
		return "", nil, err
	}
	data, err = s.read(warnings)
	if len(data) > buildspec.MaxSecret {
		err = fmt.Errorf("%s is larger than %d bytes", s.id, buildspec.MaxSecret)
	}
	return s.id, data, err
}

func (s secret) read(warnings io.Writer) ([]byte, error) {
	if s.variable != "" {
		value, set := os.LookupEnv(s.variable)
		if !set {
			_, _ = fmt.Fprintf(warnings, "WARNING: the secret %s is empty: its variable is not set\n", s.id)
		}
		return []byte(value), nil
	}
	f, err := os.Open(s.file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, buildspec.MaxSecret+1))
}

// openContext reads the value of --build-context.
func openContext(text string) (in buildspec.Input, err error) {
	name, value, _ := strings.Cut(text, "=")
	if name == "" || value == "" {
		return in, errors.New("expected NAME=DIRECTORY, NAME=docker-image://IMAGE or NAME=URL")
	}
	if in.Name, err = buildspec.ContextName(name); err != nil {
		return in, fmt.Errorf("invalid name: %w", err)
	}
	switch scheme, rest, hasScheme := strings.Cut(value, "://"); {
	case !hasScheme && !strings.HasPrefix(value, "git@"):
		in.Kind = buildspec.FilesContext
		in.Data, err = openDirectory(value)
	case scheme == "docker-image":
		in.Kind, in.Data = buildspec.ImageContext, strings.NewReader(rest)
	case scheme == "http", scheme == "https":
		in.Kind, in.Data = buildspec.URLContext, strings.NewReader(value)
	case scheme == "oci-layout":
		err = errors.New("OCI layouts are not supported: load the image, and refer to it with docker-image://")
	default:
		err = errors.New("expected a directory, docker-image://IMAGE or the URL of a tar archive; to use a Git repository, clone it first")
	}
	return in, err
}

// openDirectory returns a directory as a tar archive, without the files that its .dockerignore excludes.
func openDirectory(dir string) (io.ReadCloser, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	if fi, err := os.Stat(dir); err != nil || !fi.IsDir() {
		return nil, fmt.Errorf("%s is not a directory", dir)
	}
	excludes, err := build.ReadDockerignore(dir)
	if err != nil {
		return nil, err
	}
	if err = build.ValidateContextDirectory(dir, excludes); err != nil {
		return nil, err
	}
	return archive.TarWithOptions(dir, &archive.TarOptions{ExcludePatterns: excludes, ChownOpts: &archive.ChownOpts{}})
}
