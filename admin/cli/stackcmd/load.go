package stackcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/compose/types"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/admin/compose"
	"skep/store/plaintext"
	"skep/store/warning"
)

const (
	filesFlag = "compose-file"
	stdinName = "standard input"
)

var errNoFile = errors.New("specify a Compose file (with --compose-file): this directory has no compose.yaml")

// input has the flags that select what to read, in addition to Docker's --compose-file.
type input struct {
	envFiles, profiles []string
	allowEmpty         bool
	// from and sameVariables are for a copy of another stack.
	from          string
	sameVariables bool
	// hasBuilds is set once a comparison has left images unbuilt.
	hasBuilds bool
}

func (in *input) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&in.envFiles, "env-file", nil, "Read variables from this file instead of .env")
	cmd.Flags().StringArrayVar(&in.profiles, "profile", nil, "Include the services of a profile")
	if cmd.Name() != "config" { // which looks at no mounts
		cmd.Flags().BoolVar(&in.allowEmpty, "allow-empty", false, "Deploy even if a service would start without its current data, files or settings")
		cmd.Flags().StringVar(&in.from, "from", "", "Start a new stack with the data of STACK, or with its backups as of STACK@TIME (latest, 12h, 2027-01-07T03:30)")
		cmd.Flags().BoolVar(&in.sameVariables, "allow-same-variables", false, "Deploy a copy of a stack even if it has that stack's variables or secrets")
	}
}

// options reads the Compose files of a command.
func (in *input) options(cmd *cobra.Command, stdin io.Reader, name string) (o compose.Options, err error) {
	o = compose.Options{Stack: name, Variables: environment(os.Environ()), ReadFile: readFile, EnvFiles: in.envFiles, Profiles: in.profiles}
	paths, _ := cmd.Flags().GetStringSlice(filesFlag) // each command defines it
	if len(paths) == 0 {
		// As in Compose, the current directory's .env is used even if it selects files in another one.
		if o.Variables, err = compose.Variables(o); err != nil {
			return o, err
		}
		paths = defaultFiles(o.Variables)
		o.Specification = true // "docker stack deploy" always needs -c, so this is a Compose project
		if len(paths) == 0 {
			return o, errNoFile
		}
	}
	for _, path := range paths {
		source := compose.Source{Name: path}
		if path == "-" {
			source.Name = stdinName
			source.Text, err = plaintext.ReadAll(stdin, stdinName, compose.MaxExpanded)
		} else {
			source.Text, err = readFile(path, false)
		}
		if err != nil {
			return o, err
		}
		o.Files = append(o.Files, source)
	}
	o.Dir, err = filepath.Abs(filepath.Dir(paths[0]))
	return o, err
}

func environment(list []string) map[string]string {
	env := map[string]string{}
	for _, pair := range list {
		name, value, _ := strings.Cut(pair, "=")
		env[name] = value
	}
	return env
}

func readFile(path string, optional bool) ([]byte, error) {
	if info, err := os.Stat(path); optional && err == nil && info.IsDir() { // .env is also a name for Python's environments
		return nil, fs.ErrNotExist
	}
	return plaintext.ReadFile(path, compose.MaxExpanded)
}

// defaultFiles returns the files that Compose takes from the current directory.
func defaultFiles(variables map[string]string) (paths []string) {
	if list := variables["COMPOSE_FILE"]; list != "" {
		return strings.Split(list, cmp.Or(variables["COMPOSE_PATH_SEPARATOR"], string(filepath.ListSeparator)))
	}
	for _, infix := range []string{"", ".override"} {
		names := []string{"compose" + infix + ".yaml", "compose" + infix + ".yml", "docker-compose" + infix + ".yml", "docker-compose" + infix + ".yaml"}
		i := slices.IndexFunc(names, func(name string) bool {
			_, err := os.Stat(name)
			return err == nil
		})
		if i < 0 {
			break
		}
		paths = append(paths, names[i])
	}
	return paths
}

// read loads and validates the Compose files of a command, and checks that the server is Skep. first is the project
// as it is without inspecting any image. If this deploy decides whether the stack is a Compose project or a Swarm stack
// file, read prints that.
func (in *input) read(cmd *cobra.Command, docker command.Cli, name string) (o compose.Options, first compose.Project, s target, err error) {
	s, askErr := askServer(cmd.Context(), docker)
	if errors.Is(askErr, errNotSkep) { // before the standard input is read, which Docker's command may need
		return o, first, s, askErr
	}
	if o, err = in.options(cmd, docker.In(), name); err != nil {
		return o, first, s, err
	}
	if askErr != nil {
		_, loadErr := compose.Load(o) // an error in the files comes first: the user can fix it without a server
		return o, first, s, cmp.Or(loadErr, askErr)
	}
	s.allowEmpty = in.allowEmpty
	if s.copy, err = in.copyOptions(cmd, time.Now()); err != nil {
		return o, first, s, err
	}
	if first, _, err = s.load(cmd.Context(), o, skipImages); err == nil && first.KindNote != "" {
		printLines(docker.Out(), []string{first.KindNote})
	}
	return o, first, s, err
}

// eachPayload lets f change each secret and config that has a file.
func eachPayload(c *types.Config, f func(name string, o *types.FileObjectConfig) error) error {
	return errors.Join(changeEach("secret", c.Secrets, f), changeEach("config", c.Configs, f))
}

func changeEach[T types.SecretConfig | types.ConfigObjConfig](kind string, all map[string]T, f func(string, *types.FileObjectConfig) error) error {
	for name := range all {
		o := types.FileObjectConfig(all[name])
		if o.External.External || o.File == "" {
			continue
		}
		if err := f(name, &o); err != nil {
			return fmt.Errorf("%s %s: %w", kind, name, err)
		}
		all[name] = T(o)
	}
	return nil
}

func warn(docker command.Cli, warnings ...string) {
	for _, text := range warning.Group(warnings) {
		fmt.Fprintln(docker.Err(), "Warning:", apiclient.Printable(strings.ReplaceAll(strings.TrimSpace(text), "\n", " ")))
	}
}
