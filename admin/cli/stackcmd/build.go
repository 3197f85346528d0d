package stackcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/image"
	"github.com/docker/go-units"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/exec/buildspec"
)

// ReplaceBuild replaces the commands build, image build and builder build.
func ReplaceBuild(root *cobra.Command, docker command.Cli) {
	for _, path := range [][]string{{"build"}, {"image", "build"}, {"builder", "build"}} {
		old, rest, err := root.Find(path)
		if err != nil || len(rest) > 0 {
			continue
		}
		parent := old.Parent()
		parent.RemoveCommand(old)
		parent.AddCommand(newCommand(&buildCli{Cli: docker}))
	}
}

// runBuild runs the build command with the given arguments. The container of a failed step is removed, because during a
// deploy nobody would look for it.
func runBuild(ctx context.Context, c *buildCli, args []string) error {
	cmd := newCommand(c)
	if err := cmd.ParseFlags(append([]string{"--force-rm"}, args...)); err != nil {
		return err
	}
	cmd.SetContext(ctx)
	return cmd.RunE(cmd, cmd.Flags().Args())
}

func newCommand(c *buildCli) *cobra.Command {
	cmd := image.NewBuildCommand(c) //nolint:staticcheck // the alternative is to make all of docker's commands twice
	cmd.Flags().StringArrayVar(&c.secrets, "secret", nil, `Secret for RUN --mount=type=secret ("id=NAME,src=FILE" or "id=NAME,env=VARIABLE")`)
	cmd.Flags().StringArrayVar(&c.contexts, "build-context", nil, `Context for FROM and --from ("NAME=DIRECTORY", "NAME=docker-image://IMAGE" or "NAME=URL")`)
	cmd.RunE = c.sendChanges(cmd.RunE)
	return cmd
}

// buildCli wraps Docker's CLI with a client that adds the secrets and named contexts to the build request.
type buildCli struct {
	command.Cli
	secrets, contexts []string
	// inline has the data of further secrets, by ID. They are passed in memory so that they are never written to disk.
	inline map[string][]byte
	// id is sent as the query parameter "buildid".
	id string
	// sender, if not nil, sends the request instead of the usual client.
	sender client.APIClient
	// changed is nil if Docker's command sends the whole context.
	changed *changedContext
}

func (c *buildCli) Client() client.APIClient { return buildClient{c.Cli.Client(), c} }

type buildClient struct {
	client.APIClient
	flags *buildCli
}

func (c buildClient) ImageBuild(ctx context.Context, mainContext io.Reader, o client.ImageBuildOptions) (client.ImageBuildResult, error) {
	o.BuildID = c.flags.id
	if c.flags.sender != nil {
		c.APIClient = c.flags.sender
	}
	changed := c.flags.changed
	if changed == nil && len(c.flags.secrets)+len(c.flags.contexts)+len(c.flags.inline) == 0 {
		return c.APIClient.ImageBuild(ctx, mainContext, o)
	}
	secrets, err := c.flags.readSecrets(c.flags.Err())
	if err != nil {
		return client.ImageBuildResult{}, err
	}
	if changed == nil {
		return c.send(ctx, secrets, buildspec.Input{Kind: buildspec.MainContext, Data: mainContext}, o)
	}
	o.Dockerfile = changed.dockerfileName
	for {
		update, size := changed.input()
		progress := apiclient.NewProgress(c.flags, "Sent", size)
		if !o.SuppressOutput {
			fmt.Fprintln(c.flags.Out(), "Sending build context to Docker daemon ", units.HumanSize(float64(size)))
			update.Data = readCloser{progress.Reader(update.Data), update.Data.(io.Closer)}
		}
		result, err := c.send(ctx, secrets, update, o)
		progress.End()
		if isOutdated := errdefs.IsConflict(err) && len(changed.present) > 0; !isOutdated {
			return result, err
		}
		changed.present = nil // another build or a prune has come in between
	}
}

// send sends a build with its inputs, and closes them.
func (c buildClient) send(ctx context.Context, secrets map[string][]byte, main buildspec.Input, o client.ImageBuildOptions) (client.ImageBuildResult, error) {
	inputs, err := openContexts(c.flags.contexts)
	for _, id := range slices.Sorted(maps.Keys(secrets)) {
		inputs = append(inputs, buildspec.Input{Kind: buildspec.Secret, Name: id, Data: bytes.NewReader(secrets[id])})
	}
	if inputs = append(inputs, main); err != nil {
		closeAll(inputs)
		return client.ImageBuildResult{}, err
	}
	body, w := io.Pipe()
	// The transport closes the body, which ends the goroutine.
	go func() {
		defer closeAll(inputs)
		w.CloseWithError(buildspec.WriteInputs(w, inputs))
	}()
	o.Version = buildspec.InputsVersion
	result, err := c.APIClient.ImageBuild(ctx, body, o)
	if err != nil && strings.Contains(err.Error(), "invalid version") {
		err = errors.New("the server does not support --secret and --build-context: it is not a Skep node")
	}
	return result, err
}

func closeAll(inputs []buildspec.Input) {
	for _, in := range inputs {
		if c, ok := in.Data.(io.Closer); ok {
			_ = c.Close()
		}
	}
}
