package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/plaintext"
)

// maxFile limits what is read of a template's file. The node's limit for the text is lower.
const maxFile = 128 << 10

// asArgument is the value of --heartbeat if the URL is the command's argument.
const asArgument = "true"

func addCommand(docker command.Cli) *cobra.Command {
	var req api.NewNotifier
	var file, heartbeat string
	var headers []string
	cmd := &cobra.Command{
		Use:   "add [OPTIONS] URL",
		Short: "Send alerts to a URL when a problem has lasted a minute and when it is resolved, or send heartbeats",
		Args:  dockercli.RequiresMaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err = setTarget(cmd, &req, heartbeat, args); err != nil {
				return err
			}
			if req.Headers, err = parseHeaders(headers); err != nil {
				return err
			}
			if cmd.Flags().Changed("template") {
				if req.Template, err = readTemplate(file); err != nil {
					return err
				}
			}
			var added api.Notifier
			if err = apiclient.Post(cmd.Context(), docker.Client(), notifiers, req, &added); err != nil {
				return err
			}
			_, err = fmt.Fprintln(docker.Out(), apiclient.Printable(added.Name))
			return err
		},
	}
	cmd.Flags().StringVar(&req.Name, "name", "", "Name of the notifier (default: the name of its format, such as slack)")
	cmd.Flags().StringVar(&req.Format, "format", "", "Format of the alerts: json, ntfy or slack (default: guessed from the URL's host, or json)")
	cmd.Flags().StringVar(&file, "template", "", "File with a Go template for the request body, instead of --format")
	cmd.Flags().StringArrayVar(&headers, "header", nil, "HTTP header to send with each alert or heartbeat, as NAME=VALUE")
	cmd.Flags().BoolFunc("heartbeat", "Instead of posting problems, ping a monitoring URL regularly while the swarm is healthy", func(value string) error {
		heartbeat = value
		return nil
	})
	cmd.Flags().DurationVar(&req.Interval, "interval", 0, "Time between two pings of a heartbeat (default 1m)")
	return cmd
}

// setTarget takes the URL from the argument or from --heartbeat=URL.
func setTarget(cmd *cobra.Command, req *api.NewNotifier, heartbeat string, args []string) error {
	flags := cmd.Flags()
	if flags.Changed("heartbeat") && heartbeat != asArgument {
		args = append(args, heartbeat)
	}
	switch {
	case len(args) != 1:
		return errors.New("expected exactly one URL, as in 'skep notify add [OPTIONS] URL'")
	case flags.Changed("heartbeat") && (flags.Changed("format") || flags.Changed("template")):
		return errors.New("--heartbeat cannot be combined with --format or --template")
	case flags.Changed("interval") && req.Interval <= 0:
		return errors.New("invalid --interval: want 10s to 24h")
	case flags.Changed("heartbeat"):
		req.Format = api.HeartbeatFormat
	}
	req.URL = args[0]
	return nil
}

// parseHeaders reads NAME=VALUE, and also curl's NAME: VALUE.
func parseHeaders(all []string) (map[string]string, error) {
	headers := map[string]string{}
	for _, h := range all {
		i := strings.IndexAny(h, "=:")
		if i < 0 {
			return nil, errors.New("invalid --header: want NAME=VALUE")
		}
		if _, twice := headers[h[:i]]; twice {
			return nil, errors.New("the same --header is specified twice")
		}
		headers[h[:i]] = h[i+1:]
	}
	return headers, nil
}

func readTemplate(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	b, err := io.ReadAll(io.LimitReader(f, maxFile))
	if err != nil {
		return "", err
	}
	if b = plaintext.Normalize(b); len(b) == 0 || !utf8.Valid(b) {
		return "", fmt.Errorf("template %s is empty, or is not a text in UTF-8 or UTF-16", path)
	}
	return string(b), nil
}
