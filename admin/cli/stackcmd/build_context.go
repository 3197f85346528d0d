package stackcmd

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/docker/cli/cli/command/image/build"
	"github.com/docker/cli/cli/streams"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/buildcontext"
	"skep/exec/buildspec"
	"skep/store/plaintext"
)

// Docker's build command packs and sends the whole context. For a directory, this file sends only the changes instead.
// Docker's command still reads the flags and shows the progress, but gets nothing to pack.

// changedContext is a directory of which the node may have most.
type changedContext struct {
	*buildcontext.Context
	// name stands for the directory on the node, and present are the sections that the node has.
	name    string
	present []string
	// dockerfile is the text of the file dockerfileName.
	dockerfile     []byte
	dockerfileName string
	isCompressed   bool
}

// sendChanges wraps the function that runs Docker's build command.
func (c *buildCli) sendChanges(run func(*cobra.Command, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) (err error) {
		file, _ := cmd.Flags().GetString("file") // the command has these flags
		isQuiet, _ := cmd.Flags().GetBool("quiet")
		if c.changed, err = c.readContext(cmd.Context(), args[0], file, isQuiet); errors.Is(err, errWholeContext) {
			return run(cmd, args)
		} else if err != nil {
			return err
		}
		c.changed.isCompressed, _ = cmd.Flags().GetBool("compress")
		_ = cmd.Flags().Set("file", "")
		return run(cmd, []string{"-"})
	}
}

// In gives Docker's command an archive without files in place of a context whose changes are sent.
func (c *buildCli) In() *streams.In {
	if c.changed == nil {
		return c.Cli.In()
	}
	var empty bytes.Buffer
	_ = tar.NewWriter(&empty).WriteHeader(&tar.Header{Name: ".", Typeflag: tar.TypeDir}) // a buffer cannot fail
	return streams.NewIn(io.NopCloser(&empty))
}

// errWholeContext means that Docker's command has to send the context: it is no directory, the server keeps none, or
// there is a fault, for which that command has the messages.
var errWholeContext = errors.New("the context must be sent whole")

// readContext hashes a context, and reads its Dockerfile.
func (c *buildCli) readContext(ctx context.Context, arg, file string, isQuiet bool) (*changedContext, error) {
	if kind, err := build.DetectContextType(arg); err != nil || kind != build.ContextTypeLocal {
		return nil, errWholeContext
	}
	dir, dockerfile, err := build.GetContextFromLocalDir(arg, file)
	if err != nil {
		return nil, errWholeContext
	}
	if _, err = os.Lstat(filepath.Join(dir, dockerfile+buildspec.IgnoreFile)); err == nil {
		return nil, errWholeContext // the node applies the Dockerfile's own ignore file to a whole context
	}
	changed := &changedContext{name: fmt.Sprintf("%.16x", sha256.Sum256([]byte(dir))), dockerfileName: filepath.ToSlash(dockerfile)}
	if err = apiclient.Get(ctx, c.Cli.Client(), apiclient.Query(buildspec.SectionsPath, "name", changed.name), &changed.present); err == nil {
		progress := apiclient.NewProgress(c, "Reading the build context", 0)
		if isQuiet {
			progress.End()
		}
		changed.Context, err = buildcontext.Read(ctx, dir, changed.dockerfileName, progress.Add)
		progress.End()
	}
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		return nil, errWholeContext
	case file == "-":
		changed.dockerfileName = "Dockerfile"
		changed.dockerfile, err = plaintext.ReadAll(c.Cli.In(), "the Dockerfile", buildspec.MaxDockerfile)
	default:
		changed.dockerfile, err = plaintext.ReadFile(filepath.Join(dir, dockerfile), buildspec.MaxDockerfile)
	}
	return changed, err
}

// input returns the update for the node, and the size of its files. The caller closes its data.
func (c *changedContext) input() (_ buildspec.Input, size int64) {
	update := c.Update(c.present)
	start, _ := json.Marshal(buildspec.Update{Dockerfile: c.dockerfile, Kept: update.Kept}) //nolint:errchkjson // texts cannot fail
	r, w := io.Pipe()
	go func() { w.CloseWithError(update.WriteTar(w)) }()
	archive := io.ReadCloser(r)
	if c.isCompressed {
		archive, _ = build.Compress(r) // it reports errors to the reader
	}
	data := readCloser{io.MultiReader(bytes.NewReader(append(start, '\n')), archive), archive}
	return buildspec.Input{Kind: buildspec.ContextUpdate, Name: c.name, Data: data}, update.Size
}

type readCloser struct {
	io.Reader
	io.Closer
}
