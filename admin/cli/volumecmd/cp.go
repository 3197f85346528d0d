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

// cp lets docker's cp do the work, so that both follow the same rules for paths.
func (c commands) cp(dockers *cobra.Command) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use:   "cp [OPTIONS] VOLUME:SRC_PATH DEST_PATH|-\n  skep volume cp [OPTIONS] SRC_PATH|- VOLUME:DEST_PATH",
		Short: "Copy files between a volume and this machine",
		Args:  dockercli.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if inVolume(args[0]) == inVolume(args[1]) {
				return errors.New("give one path as VOLUME:PATH, and the other as a path on this machine")
			}
			cli, ok := c.docker.(apiclient.Interceptor)
			if !ok {
				return errors.New("this command line cannot copy the files of volumes")
			}
			files := apiclient.VolumeFiles{APIClient: c.docker.Client(), Node: node}
			if err := checkPlace(cmd.Context(), files, args); err != nil {
				return err
			}
			defer cli.Intercept(files)()
			return dockers.RunE(cmd, args)
		},
	}
	cmd.Flags().AddFlag(dockers.Flag("follow-link"))
	cmd.Flags().AddFlag(dockers.Flag("quiet"))
	cmd.Flags().StringVar(&node, "node", "", "The node that has the volume, for a local one")
	return cmd
}

// checkPlace names a volume or a directory that is missing, which docker's cp does not. It writes
// the top of a volume as that command wants it.
func checkPlace(ctx context.Context, files apiclient.VolumeFiles, args []string) error {
	i := slices.IndexFunc(args, inVolume)
	volume, name, _ := strings.Cut(args[i], ":")
	if name == "" {
		args[i] += "/"
	}
	dir := "/"
	if isTarget := i == 1; isTarget {
		dir = slashed.Dir("/" + name)
	}
	if source, err := os.Stat(args[0]); i == 1 && err == nil && source.IsDir() {
		dir = slashed.Dir(slashed.Clean("/" + name)) // a directory is created under that name
	}
	_, err := files.ContainerStatPath(ctx, volume, client.ContainerStatPathOptions{Path: dir})
	return err
}

func inVolume(arg string) bool {
	return !filepath.IsAbs(arg) && !strings.HasPrefix(arg, ".") && strings.Contains(arg, ":")
}
