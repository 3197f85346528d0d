package volumecmd

import (
	"context"
	"errors"
	"os"
	slashed "path"
	"path/filepath"
	"slices"
	"strings"

	dockercli "github.com/docker/cli/cli"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
)

// cp returns skep volume cp. It runs docker's own cp command, so that both follow the same rules for paths. For that
// it replaces the API client with [apiclient.VolumeFiles], which treats the container's name as a volume's.
func (c commands) cp(dockerCp *cobra.Command) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use:   "cp [OPTIONS] VOLUME:SRC_PATH DEST_PATH|-\n  skep volume cp [OPTIONS] SRC_PATH|- VOLUME:DEST_PATH",
		Short: "Copy files between a volume and this machine",
		Args:  dockercli.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if inVolume(args[0]) == inVolume(args[1]) {
				return errors.New("specify one path as VOLUME:PATH, and the other as a path on this machine")
			}
			cli, ok := c.docker.(apiclient.Interceptor)
			if !ok {
				return errors.New("this client does not support copying files to or from volumes")
			}
			files := apiclient.VolumeFiles{APIClient: c.docker.Client(), Node: node}
			if err := checkPlace(cmd.Context(), files, args); err != nil {
				return err
			}
			defer cli.Intercept(files)()
			return dockerCp.RunE(cmd, args)
		},
	}
	cmd.Flags().AddFlag(dockerCp.Flag("follow-link"))
	cmd.Flags().AddFlag(dockerCp.Flag("quiet"))
	cmd.Flags().StringVar(&node, "node", "", "Node that has the volume (for local volumes)")
	return cmd
}

// checkPlace returns an error if the volume is missing, or the directory in it that is to receive the files.
// docker's cp would not say which of them is missing. It also changes the argument "VOLUME:" to "VOLUME:/",
// because docker's cp needs a path.
func checkPlace(ctx context.Context, files apiclient.VolumeFiles, args []string) error {
	i := slices.IndexFunc(args, inVolume)
	volume, name, _ := strings.Cut(args[i], ":")
	if name == "" {
		args[i] += "/"
	}
	dir := "/"
	if toVolume := i == 1; toVolume {
		dir = slashed.Dir("/" + name)
		// A directory is created under the target's name, even if that ends with a slash. Only its parent must exist.
		if source, err := os.Stat(args[0]); err == nil && source.IsDir() {
			dir = slashed.Dir(slashed.Clean("/" + name))
		}
	}
	_, err := files.ContainerStatPath(ctx, volume, client.ContainerStatPathOptions{Path: dir})
	return err
}

// inVolume reports whether an argument has the form VOLUME:PATH. As in docker cp, a local path with a colon must be
// absolute or begin with a dot.
func inVolume(arg string) bool {
	return !filepath.IsAbs(arg) && !strings.HasPrefix(arg, ".") && strings.Contains(arg, ":")
}
