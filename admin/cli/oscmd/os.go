package oscmd

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"text/tabwriter"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/config"
	"skep/admin/osimage"
	"skep/store/object"
)

// Command returns skep os with its subcommands.
func Command(docker command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "os",
		Short: "Manage machines that run Skep's OS image",
		Args:  dockercli.NoArgs,
		RunE:  command.ShowHelp(docker.Err()),
	}
	cmd.AddCommand(
		showCommand(docker, "status", "Show the OS versions installed on a node, and which one boots next", printOS),
		osLogsCommand(docker), addForce(osUpdateCommand(docker)), addForce(osRollbackCommand(docker)),
		addForce(osPowerCommand(docker, "reboot", "Reboot a node; its tasks move to other nodes, except those with a volume, which wait until the node is back")),
		osPowerCommand(docker, "poweroff", "Power off a node; its tasks move to other nodes, except those with a volume, which wait until the node is back"),
		osInstallCommand(docker), osResetCommand(docker), osKeyCommand(docker), osSignCommand(docker),
		osDisksCommand(docker),
		showCommand(docker, "network", "Show a machine's network interfaces, addresses and routes", printNetwork),
		osDebugCommand(docker), osReportCommand(docker), osUnlockCommand(docker), osRecoveryKeyCommand(docker),
	)
	return cmd
}

func printOS(out io.Writer, s object.OS) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	line := func(o object.OSSystem, state string) {
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\n", cmp.Or(o.Slot, "-"), apiclient.Printable(cmp.Or(o.Version, "unknown")), state)
	}
	_, _ = fmt.Fprint(w, "SLOT\tVERSION\tSTATE\n")
	switch {
	case s.Live:
		line(s.Running, "runs from memory; install it with skep os install")
	case s.Trial:
		line(s.Running, "runs, on trial until the node has been healthy for a minute")
	default:
		line(s.Running, "runs")
	}
	switch {
	case s.Other == nil:
	case s.Staged:
		line(*s.Other, "starts next, on trial")
	case s.Failed != nil && s.Failed.OSSystem == *s.Other:
		line(*s.Other, "failed")
	default:
		line(*s.Other, "is kept for skep os rollback")
	}
	if f := s.Failed; f != nil {
		_, _ = fmt.Fprintf(w, "\nThe update to %s failed: %s\n", apiclient.Printable(cmp.Or(f.Version, "slot "+f.Slot)), apiclient.Printable(f.Reason))
	}
	return w.Flush()
}

func osLogsCommand(docker command.Cli) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use:   "logs [OPTIONS] [" + strings.Join(osimage.LogKinds(), "|") + "]",
		Short: "Show the node log, the kernel log or crash reports",
		Args:  dockercli.RequiresMaxArgs(1),

		ValidArgs: osimage.LogKinds(),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := apiclient.Query("/skep/os/logs", "node", node, "kind", strings.Join(args, ""))
			resp, err := apiclient.Request(cmd.Context(), docker.Client(), http.MethodGet, path, http.NoBody)
			if err != nil {
				return err
			}
			defer func() { _ = resp.Body.Close() }()
			for lines := bufio.NewReader(resp.Body); ; {
				line, err := lines.ReadString('\n')
				if line != "" {
					_, _ = fmt.Fprintln(docker.Out(), apiclient.Printable(strings.ReplaceAll(strings.TrimSuffix(line, "\n"), "\t", "    ")))
				}
				if errors.Is(err, io.EOF) {
					return nil
				}
				if err != nil {
					return fmt.Errorf("the node's response was interrupted: %w", err)
				}
			}
		},
	}
	apiclient.NodeFlag(cmd, &node)
	return cmd
}

func osRollbackCommand(docker command.Cli) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use:   "rollback [OPTIONS]",
		Short: "Reboot a node into its previous OS version",
		Args:  dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var to object.OSSystem
			path := apiclient.Query("/skep/os/rollback", "node", node, "force", forceParam(cmd))
			if err := apiclient.Call(cmd.Context(), docker.Client(), http.MethodPost, path, &to); err != nil {
				return err
			}
			_, err := fmt.Fprintf(docker.Out(), "Restarting with slot %s %s\n", apiclient.Printable(to.Slot), apiclient.Printable(to.Version))
			return err
		},
	}
	apiclient.NodeFlag(cmd, &node)
	return cmd
}

func osPowerCommand(docker command.Cli, name, short string) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use:   name + " [OPTIONS]",
		Short: short,
		Args:  dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return post(cmd, docker, apiclient.Query("/skep/os/"+name, "node", node, "force", forceParam(cmd)))
		},
	}
	apiclient.NodeFlag(cmd, &node)
	return cmd
}

// post sends a request whose reply has no content.
func post(cmd *cobra.Command, docker command.Cli, path string) error {
	return apiclient.Call(cmd.Context(), docker.Client(), http.MethodPost, path, nil)
}

func osResetCommand(docker command.Cli) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "reset [OPTIONS]",
		Short: "Erase all data on this node and reboot it",
		Args:  dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var file api.NodeFile
			if err := apiclient.Get(cmd.Context(), docker.Client(), "/skep/node-file", &file); err == nil {
				_, _ = fmt.Fprintln(docker.Err(), config.AfterReset([]byte(file.Text)))
			} else { // a damaged node must still be reset
				_, _ = fmt.Fprintln(docker.Err(), "The node file could not be read. If it has swarm.init or swarm.join, this machine creates or joins a swarm at its next boot.")
			}
			if !force {
				return errors.New("this permanently deletes the node's containers, volumes, images and swarm membership; use --force to confirm")
			}
			return post(cmd, docker, "/skep/os/reset?force=1")
		},
	}
	cmd.Flags().BoolVarP(&force, "force", "f", false, "Confirm the reset")
	return cmd
}

func osInstallCommand(docker command.Cli) *cobra.Command {
	var sum string
	var force bool
	cmd := &cobra.Command{
		Use:   "install [OPTIONS] DISK IMAGE|URL",
		Short: "Install the OS image on a disk of a node that runs from memory",
		Long: "Install the OS image on a disk of a node that runs from memory (booted from the ISO or by PXE). The node's current " +
			"node file and the files next to it are copied too.\n\nA local image is uploaded to the node; a URL is downloaded by the node.",
		Args: dockercli.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			disk, source := args[0], args[1]
			confirm := ""
			if force {
				confirm = "1"
			}
			return transfer(cmd, docker, source, func(url string) string {
				return apiclient.Query("/skep/os/install", "disk", disk, "sha256", sum, "force", confirm, "url", url)
			})
		},
	}
	cmd.Flags().StringVar(&sum, "sha256", "", "Expected SHA-256 checksum of the image")
	cmd.Flags().BoolVarP(&force, "force", "f", false, "Overwrite a disk that is not empty")
	return cmd
}

func isURL(source string) bool {
	return strings.HasPrefix(source, "http://") || strings.HasPrefix(source, "https://")
}

// sizeOf returns the size of a file, or 0 if it is not known.
func sizeOf(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// transfer sends a file to the server, or makes the server fetch a URL, and
// prints the progress.
func transfer(cmd *cobra.Command, docker command.Cli, source string, path func(url string) string) error {
	body, url := io.Reader(http.NoBody), source
	progress := apiclient.NewProgress(docker, "Sending "+source, sizeOf(source))
	defer progress.End()
	if !isURL(source) {
		url = ""
		f, err := os.Open(source)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		body = progress.Reader(f)
	}
	resp, err := apiclient.Request(cmd.Context(), docker.Client(), http.MethodPost, path(url), body)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	for messages := json.NewDecoder(resp.Body); ; {
		var m struct {
			jsonstream.Message
			ErrorText string `json:"error"`
		}
		err := messages.Decode(&m)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("the node's response was interrupted: %w", err)
		case m.ErrorText != "":
			lines := strings.Split(m.ErrorText, "\n")
			for i, line := range lines {
				lines[i] = apiclient.Printable(line)
			}
			return errors.New(strings.Join(lines, "\n"))
		}
		progress.Break()
		if _, err := fmt.Fprintln(docker.Out(), apiclient.Printable(m.Status)); err != nil {
			return err
		}
	}
}

// keyText returns a public key that is given as text or as a file name.
func keyText(key string) (string, error) {
	if key == "" || strings.HasPrefix(key, "RW") {
		return key, nil
	}
	return apiclient.ReadText(key)
}
