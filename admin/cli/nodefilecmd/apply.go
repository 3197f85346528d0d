package nodefilecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"unicode/utf8"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/config"
	"skep/store/plaintext"
)

// changing is what the commands that change node files share.
type changing struct {
	docker command.Cli
	nodes  selection
	change api.NodeFileChange
	files  []string
}

func (c *changing) flags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&c.change.DryRun, "dry-run", false, "Show the diff and validate it on the node, but change nothing")
	cmd.Flags().BoolVar(&c.change.Force, "force", false, "Apply the file even if it removes most keys, or if the node would lose its swarm or data at the next boot")
	cmd.Flags().DurationVar(&c.change.Trial, "trial", api.MaxTrial, "How long the node waits for confirmation before it rolls the change back")
}

func (c *changing) fileFlag(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&c.files, "file", nil, "Upload a file that the node file refers to, such as "+config.FilesDir+"/NAME")
}

func applyCommand(docker command.Cli) *cobra.Command {
	c := &changing{docker: docker}
	var patch bool
	cmd := &cobra.Command{
		Use:   "apply [OPTIONS] FILE|-",
		Short: "Replace a node's node file, or merge a patch into the node files of all nodes",
		Long: "Replace a node's node file, or merge a patch into the node files of all nodes.\n\n" +
			"A patch contains only the keys that change. A list in a patch replaces the whole list, and a key without a value is removed. " +
			"With --all, every node validates the patch first. The nodes are then changed one at a time, stopping at the first failure.",
		Args: dockercli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := readNodeFile(docker.In(), args[0])
			if err != nil {
				return err
			}
			if c.change.Name, c.change.Text = args[0], &text; patch || c.nodes.all {
				c.change.Text, c.change.Patch = nil, &text
			} else if _, err := config.Parse([]byte(text), args[0]); err != nil {
				return dockercli.StatusError{Cause: err, StatusCode: 2}
			} else if config.IsEmpty([]byte(text)) {
				return fmt.Errorf("%s is empty; for a node file with only defaults, write {} into it", args[0])
			}
			return c.run(cmd.Context())
		},
	}
	c.nodes.flags(cmd, "Merge FILE as a patch into the node files of all nodes in the swarm")
	cmd.Flags().BoolVar(&patch, "patch", false, "Merge FILE as a patch into the node file instead of replacing it")
	c.flags(cmd)
	c.fileFlag(cmd)
	return cmd
}

// Patch merges a patch into the file of a node, and returns when the node has kept it. It does not
// print the difference.
func Patch(ctx context.Context, docker command.Cli, id, patch string) error {
	c := &changing{docker: docker, nodes: selection{all: true}, change: api.NodeFileChange{Patch: &patch, Trial: api.MaxTrial}}
	n := node{ref: id, name: id}
	plan, err := c.proposeWhenReachable(ctx, n)
	if err != nil || plan.Trial == nil {
		return err
	}
	return (&trial{docker: docker, node: n, plan: plan}).settle(ctx)
}

func readNodeFile(stdin io.Reader, name string) (string, error) {
	text, err := readLimited(stdin, name, config.MaxSize)
	if text = plaintext.Normalize(text); err == nil && !utf8.Valid(text) { // JSON would silently replace the other bytes
		err = fmt.Errorf("%s is not UTF-8; save the file as UTF-8", name)
	}
	return string(text), err
}

func readLimited(stdin io.Reader, name string, limit int64) ([]byte, error) {
	from, err := apiclient.OpenInput(stdin, name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = from.Close() }()
	content, err := io.ReadAll(io.LimitReader(from, limit+1))
	if int64(len(content)) > limit {
		return nil, fmt.Errorf("%s is too large: the limit is %d KiB", name, limit>>10)
	}
	return content, err
}

func rollbackCommand(docker command.Cli) *cobra.Command {
	c := &changing{docker: docker}
	cmd := &cobra.Command{
		Use:   "rollback [OPTIONS] [REVISION]",
		Short: "Restore the previous node file, or a revision from the history",
		Args:  dockercli.RequiresMaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			number, err := strconv.Atoi(append(args, "0")[0])
			switch {
			case err != nil || number < 0:
				return fmt.Errorf("invalid revision %q: expected a number from 'skep node-file history'", args[0])
			case number != 0 && c.nodes.all:
				return errors.New("a revision number cannot be used with --all, because each node numbers its own revisions; specify --node, or omit the number")
			}
			c.change.Rollback = &number
			return c.run(cmd.Context())
		},
	}
	c.nodes.flags(cmd, "Roll back the last change on every node in the swarm")
	c.flags(cmd)
	return cmd
}

func (c *changing) readFiles() error {
	c.change.Files = map[string][]byte{}
	room := int64(api.MaxNodeFiles)
	for _, path := range c.files {
		content, err := readLimited(c.docker.In(), path, room)
		if _, twice := c.change.Files[filepath.Base(path)]; twice {
			err = errors.New("another --file has the same name")
		}
		if err != nil {
			return fmt.Errorf("--file %s: %w", path, err)
		}
		c.change.Files[filepath.Base(path)], room = content, room-int64(len(content))
	}
	return nil
}

// run changes the chosen nodes. Of several nodes none changes unless all accept the change.
func (c *changing) run(ctx context.Context) error {
	nodes, err := c.nodes.list(ctx, c.docker)
	if err = errors.Join(err, c.readFiles()); err != nil {
		return err
	}
	if !c.nodes.all {
		return c.changeNode(ctx, nodes[0].byID(ctx, c.docker))
	}
	check := c.change
	check.DryRun = true
	for _, n := range nodes {
		if _, proposeErr := c.propose(ctx, n, check); proposeErr != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", apiclient.Printable(n.name), proposeErr))
		}
	}
	if err != nil {
		return fmt.Errorf("%w\nNo node was changed. To change a single node, use --node NAME --patch", err)
	}
	for _, n := range nodes {
		_, _ = fmt.Fprintf(c.docker.Out(), "%s:\n", apiclient.Printable(n.name))
		if err := c.changeNode(ctx, n); err != nil {
			return fmt.Errorf("stopped at node %s: %w", apiclient.Printable(n.name), err)
		}
	}
	return nil
}

func (c *changing) propose(ctx context.Context, n node, change api.NodeFileChange) (plan api.NodeFilePlan, err error) {
	err = apiclient.Post(ctx, c.docker.Client(), apiclient.Query(route, "node", n.ref), change, &plan)
	return plan, explained(err)
}

func (c *changing) changeNode(ctx context.Context, n node) error {
	plan, err := c.proposeWhenReachable(ctx, n)
	if err != nil {
		return err
	}
	out := c.docker.Out()
	printLines(out, plan.Diff)
	for _, path := range plan.Files {
		printLines(out, "writes "+path)
	}
	for _, k := range plan.Changes {
		printLines(out, fmt.Sprintf("%s: takes effect %s", k.Key, k.Effect))
	}
	switch {
	case c.change.DryRun:
		printLines(out, "The change is valid on this node. Nothing was changed.")
	case plan.Trial == nil:
		printLines(out, "The node already has this node file.")
	default:
		return (&trial{docker: c.docker, node: n, plan: plan}).settle(ctx)
	}
	return nil
}
