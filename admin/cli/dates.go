package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/streams"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"gopkg.in/yaml.v3"

	"skep/admin/config"
)

// takeDates makes the stack commands accept dates without quotes. The schema of
// docker's Compose loader has no dates. So the loader gets a copy of the file in
// which each date is the text that Go prints for it.
func takeDates(root *cobra.Command, docker command.Cli) {
	for _, name := range []string{"deploy", "config"} {
		cmd, _, err := root.Find([]string{"stack", name})
		if err != nil {
			continue
		}
		run := cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			files, ok := cmd.Flag("compose-file").Value.(pflag.SliceValue)
			if !ok {
				return run(cmd, args)
			}
			copies, err := os.MkdirTemp("", "skep-stack-")
			if err != nil {
				return err
			}
			defer os.RemoveAll(copies)
			list := files.GetSlice()
			for i, path := range list {
				if list[i], err = withoutDates(docker, path, copies); err != nil {
					return err
				}
			}
			if err := files.Replace(list); err != nil {
				return err
			}
			return run(cmd, args)
		}
	}
}

// withoutDates returns the path of a copy if the file has dates, else path.
func withoutDates(docker command.Cli, path, copies string) (string, error) {
	if path == "-" {
		text, err := io.ReadAll(docker.In())
		if err != nil {
			return path, err
		}
		quoted, err := quoteDates("standard input", text)
		docker.SetIn(streams.NewIn(io.NopCloser(bytes.NewReader(quoted))))
		return path, err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return path, nil //nolint:nilerr // the loader has a better error
	}
	quoted, err := quoteDates(path, text)
	if err != nil {
		return path, err
	}
	st, err := os.Stat(path)
	if err == nil && st.Mode().IsRegular() && bytes.Equal(quoted, text) {
		return path, nil
	}
	abs, err := filepath.Abs(path)
	if err != nil {
		return path, err
	}
	return copyAs(abs, copies, quoted) // copy pipes, too: they can be read only once
}

// copyAs writes a copy of a file below dir. It returns a path to the copy that
// the loader takes for one in the file's own directory, where it looks for other
// files: the loader removes "link/.." from a path, while the kernel follows the
// link.
func copyAs(file, dir string, text []byte) (string, error) {
	at := filepath.Join(dir, file)
	if err := os.MkdirAll(filepath.Dir(at), 0o700); err != nil {
		return "", err
	}
	if err := os.WriteFile(at, text, 0o600); err != nil {
		return "", err
	}
	link := filepath.Join(dir, "link")
	up := strings.Count(link, "/")
	deep := filepath.Join(dir, strings.Repeat("/d", up))
	if err := os.MkdirAll(deep, 0o700); err != nil {
		return "", err
	}
	if err := os.Symlink(deep, link); err != nil && !os.IsExist(err) {
		return "", err
	}
	return link + strings.Repeat("/..", up) + file, nil
}

// quoteDates turns the dates of a Compose file into text. It checks the file's
// syntax, too, because the loader's error does not name the file.
func quoteDates(name string, text []byte) ([]byte, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		if problem := config.CheckText(name, text); problem != nil {
			return nil, errors.New(problem.Error()) // a *config.Error is a node file's
		}
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if !quoteIn(&doc) {
		return text, nil
	}
	return yaml.Marshal(&doc)
}

func quoteIn(n *yaml.Node) (found bool) {
	var t time.Time
	if n.Kind == yaml.ScalarNode && n.ShortTag() == "!!timestamp" && n.Decode(&t) == nil {
		n.SetString(fmt.Sprint(t))
		return true
	}
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 {
			continue // a key
		}
		found = quoteIn(child) || found
	}
	return found
}
