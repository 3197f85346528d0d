package cli

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	dockerconfig "github.com/docker/cli/cli/config"
	dockercontext "github.com/docker/cli/cli/context"
	"github.com/docker/cli/cli/context/store"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/connect"
	"skep/admin/config"
)

// apiPort is the port of the admin API on tcp. It is Docker's port for TLS.
const apiPort = "2376"

// credentialsOptions are the flags of skep credentials.
type credentialsOptions struct {
	hosts                        []string
	user, role, output, nodeFile string
	expiry                       time.Duration
	vsock, exec                  bool
}

func credentialsCommand(docker command.Cli, stdout io.Writer) *cobra.Command {
	var o credentialsOptions
	cmd := &cobra.Command{
		Use:   "credentials [OPTIONS] SWARM",
		Short: "Grant, list and revoke users' remote access to the swarm",
		Long: `Create a certificate for the admin API over TCP, and a context that uses it.

This command prepares the node files of a new swarm. For a swarm that is already
running, use 'skep credentials add' instead. The node file's admin section is
printed to the standard output, so that you can append it:

  skep credentials my-swarm --host 10.0.0.1 >>swarm.yaml

If the file already has that section, it is updated, as with --node-file.

The section is the same for all nodes of the swarm. Run the command again to replace
an expiring certificate, to use another address, or with --output for another user.
The CAs are stored in skep/SWARM, below docker's configuration directory.`,
		Args: func(cmd *cobra.Command, args []string) error {
			// Who sends the output to a file prepares a node file, whatever the swarm's name.
			mistyped := len(args) == 1 && !isRegularFile(stdout) && isMistypedCommand(cmd, args[0])
			if len(args) > 1 || mistyped {
				return fmt.Errorf("'skep credentials' has no command %s: expected add, add-nodes, ls, renew or revoke. If that is the name of a swarm, pass it as the only argument, and add --user", args[0])
			}
			return dockercli.ExactArgs(1)(cmd, args)
		},
		Annotations: map[string]string{apiclient.Local: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			return makeCredentials(docker, stdout, args[0], o)
		},
	}
	cmd.Flags().StringArrayVar(&o.hosts, "host", nil, "Address or DNS name of a manager, with :PORT if the nodes should not listen on "+apiPort+"; repeat it for more managers")
	cmd.Flags().StringVar(&o.nodeFile, "node-file", "", "Add or update the admin section of this node file instead of printing it")
	cmd.Flags().StringVar(&o.user, "user", "", "User name for the certificate, as shown in the audit log (default: your login name)")
	cmd.Flags().StringVar(&o.role, "role", "admin", `Role of the user ("admin", "operator", "viewer")`)
	o.expiryFlag(cmd)
	cmd.Flags().StringVarP(&o.output, "output", "o", "", "Write the context to a file for 'skep context import' instead of adding it on this computer")
	cmd.Flags().BoolVar(&o.vsock, "vsock", false, "Also serve the API on vsock; this gives admin access to the root user of each node's hypervisor")
	cmd.MarkFlagsMutuallyExclusive("output", "node-file")
	return cmd
}

// isMistypedCommand reports whether a word is more likely meant as a command than as a new swarm.
func isMistypedCommand(cmd *cobra.Command, word string) bool {
	_, err := os.Stat(filepath.Join(dockerconfig.Dir(), "skep", word))
	if err == nil || cmd.Flags().NFlag() > 0 {
		return false
	}
	verbs := []string{"help", "rm", "remove", "delete", "create", "new", "show", "get", "inspect", "users", "import", "export"}
	// Two changes turn almost any short word into "ls".
	if cmd.SuggestionsMinimumDistance = 2; len(word) <= len("lists") {
		cmd.SuggestionsMinimumDistance = 1
	}
	return slices.Contains(verbs, word) || len(cmd.SuggestionsFor(word)) > 0
}

func isRegularFile(out io.Writer) bool {
	f, ok := out.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}

func (o *credentialsOptions) expiryFlag(cmd *cobra.Command) {
	o.expiry = 365 * 24 * time.Hour
	cmd.Flags().Func("expiry", "How long the certificate is valid, as a `duration` such as 12h or 30d (default 365d)", func(text string) (err error) {
		o.expiry, err = parsePeriod(text)
		return err
	})
}

func makeCredentials(cli command.Cli, stdout io.Writer, swarm string, o credentialsOptions) error {
	addresses, err := o.addresses()
	if err = errors.Join(store.ValidateContextName(swarm), o.check(), err); err != nil {
		return err
	}
	dir := filepath.Join(dockerconfig.Dir(), "skep", swarm)
	all, fresh, err := openAuthorities(dir, swarm, time.Now())
	if err != nil {
		return err
	}
	c, err := formerCredentials(cli.ContextStore(), swarm, all.servers.PEM(), len(addresses) == 0)
	if err != nil && o.output == "" {
		return err
	}
	isSameSwarm := err == nil
	if len(addresses) > 0 {
		c = credentialsFor(addresses)
	}
	if o.output != "" && isSameSwarm {
		c.fields = connect.WithPinsOf(cli.ContextStore(), swarm, c.fields)
	}
	if o.output != "" && c.host == "" {
		return errors.New("--output: the address of a manager is not known yet; specify it with --host. For a swarm that is already running, use 'skep credentials add USER --role ROLE'")
	}
	if o.output == "" {
		if o.nodeFile == "" {
			o.nodeFile = appendedTo(stdout)
		}
		if err = o.writeSection(cli, all, c.addresses()); err != nil {
			return err
		}
	}
	if fresh {
		note(cli, "Created the CAs of %s in %s. Keep them: they are needed to sign further certificates.", swarm, dir)
	}
	if fresh && o.output != "" {
		note(cli, "WARNING: no node trusts these new CAs yet. For a swarm that is already running, use 'skep credentials add USER --role ROLE'.")
	}
	return o.issue(cli, swarm, all, c)
}

func note(cli command.Cli, format string, args ...any) {
	_, _ = fmt.Fprintf(cli.Err(), format+"\n", args...)
}

// writeSection puts the admin section into the node file, or else prints it.
func (o credentialsOptions) writeSection(cli command.Cli, all authorities, addresses []string) error {
	section, err := newAdminSection(all, addresses)
	if err != nil {
		return err
	}
	if section.vsock = o.vsock; o.nodeFile != "" {
		return section.update(o.nodeFile)
	}
	_, err = io.WriteString(cli.Out(), section.String())
	return err
}

// issue gives the credentials a new certificate, and stores or exports them.
func (o credentialsOptions) issue(cli command.Cli, swarm string, all authorities, c credentials) error {
	todo, given := "Put the lines above into the node file.", "With the lines above in the node file"
	if o.nodeFile != "" {
		todo, given = o.nodeFile+" has the admin section.", "With "+o.nodeFile+" as the node file"
	}
	if c.host == "" {
		note(cli, "\n%s When the node's console shows its address:\n\n    skep node add --name %s ADDRESS\n\nOr, to create only a context: skep credentials %[2]s --host ADDRESS", todo, swarm)
		return nil
	}
	c.tls = dockercontext.TLSData{CA: all.servers.PEM()}
	made, err := o.certify(all, &c)
	if err != nil {
		return err
	}
	if o.output != "" {
		if err = c.export(swarm, o.output); err == nil {
			note(cli, "Keep %s secret: it contains the key of user %s, who can import it with\n\n    skep context import %s %s", o.output, o.user, swarm, filepath.Base(o.output))
		}
		return err
	}
	if err = c.save(swarm, cli.ContextStore()); err == nil {
		note(cli, "The context %s connects to %s %s. %s, try one of these:\n\n    skep --context %[1]s node ls\n    docker --context %[1]s node ls", swarm, c.host, holderOf(made), given)
	}
	return err
}

// check sets defaults and returns an error for invalid options.
func (o *credentialsOptions) check() error {
	if o.user == "" {
		o.user = "operator"
		if u, err := user.Current(); err == nil && u.Username != "" {
			o.user = u.Username
		}
	}
	switch {
	case !slices.Contains([]string{"admin", "operator", "viewer"}, o.role):
		return fmt.Errorf("invalid --role %q: expected admin, operator or viewer", o.role)
	case o.expiry < time.Hour:
		return fmt.Errorf("--expiry: %s is too short; want at least 1h", o.expiry)
	case strings.ContainsFunc(o.user, func(r rune) bool { return r < ' ' || r == 0x7f }) || len(o.user) > 64:
		return fmt.Errorf("--user: %q; want a name of at most 64 characters", o.user)
	}
	return nil
}

// addresses returns the host:port of each --host.
func (o credentialsOptions) addresses() (all []string, err error) {
	for _, host := range o.hosts {
		at := strings.TrimPrefix(host, "tcp://")
		if _, _, err := net.SplitHostPort(at); err != nil {
			at = net.JoinHostPort(strings.Trim(at, "[]"), apiPort)
		}
		if !config.IsHostPort(at) {
			return nil, fmt.Errorf("--host: %q; want an address or a name such as 10.0.0.1, mgr1.example.com or 10.0.0.1:%s", host, apiPort)
		}
		all = config.Union(all, at)
	}
	return all, nil
}
