package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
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

	"skep/admin/cli/api"
	"skep/appliance/config"
)

// apiPort is the port of the admin API on tcp. It is Docker's port for TLS.
const apiPort = "2376"

// credentialsOptions are the flags of skep credentials.
type credentialsOptions struct {
	host, user, role, output string
	expiry                   time.Duration
}

func credentialsCommand(docker command.Cli) *cobra.Command {
	var o credentialsOptions
	cmd := &cobra.Command{
		Use:   "credentials [OPTIONS] SWARM",
		Short: "Make a certificate for the admin API on tcp, and a context that uses it",
		Long: `Make a certificate for the admin API on tcp, and a context that uses it.

The lines for the node files go to the standard output, so that they can be
appended to one:

  skep credentials my-swarm --host 10.0.0.1 >>swarm.yaml

They are the same for all nodes of the swarm. Do it again for a certificate that
ends, for another address, or with --output for another person. The authorities
that sign are kept in the directory of docker's configuration, in skep/SWARM.`,
		Args:        dockercli.ExactArgs(1),
		Annotations: map[string]string{api.Local: ""},

		DisableFlagsInUseLine: true,
		ValidArgsFunction:     cobra.NoFileCompletions,
		RunE: func(_ *cobra.Command, args []string) error {
			return makeCredentials(docker, args[0], o)
		},
	}
	cmd.Flags().StringVar(&o.host, "host", "", "Address or name of a manager, with its port if that is not "+apiPort)
	cmd.Flags().StringVar(&o.user, "user", "", "Whom the certificate is for, as the audit names them (default: you)")
	cmd.Flags().StringVar(&o.role, "role", "admin", `What they may do ("admin", "operator", "viewer")`)
	cmd.Flags().DurationVar(&o.expiry, "expiry", 365*24*time.Hour, "How long the certificate is valid")
	cmd.Flags().StringVarP(&o.output, "output", "o", "", "Write the context to a file for docker context import, and add none here")
	return cmd
}

func makeCredentials(cli command.Cli, swarm string, o credentialsOptions) error {
	now := time.Now()
	host, err := o.address()
	if err = errors.Join(store.ValidateContextName(swarm), o.check(), err); err != nil {
		return err
	}
	dir := filepath.Join(dockerconfig.Dir(), "skep", swarm)
	all, fresh, err := openAuthorities(dir, swarm, now)
	if err != nil {
		return err
	}
	former, err := formerHost(cli.ContextStore(), swarm, all.servers.PEM())
	if err != nil && o.output == "" {
		return err
	}
	host = cmp.Or(host, strings.TrimPrefix(former, "tcp://"))
	if o.output != "" && host == "" {
		return errors.New("--output: the address of a manager is not known yet; give it with --host")
	}
	if o.output == "" {
		if err = printAdmin(cli.Out(), all, host); err != nil {
			return err
		}
	}
	note := func(format string, args ...any) { _, _ = fmt.Fprintf(cli.Err(), format+"\n", args...) }
	if fresh {
		note("Made the authorities of %s in %s: keep them, they sign the next certificates.", swarm, dir)
	}
	if host == "" {
		note("\nPut the lines above into the node file. When the node's console shows its address:\n\n    skep credentials %s --host ADDRESS", swarm)
		return nil
	}
	cert, key, err := all.clients.Operator(o.user, o.role, now, o.expiry)
	if err != nil {
		return err
	}
	c := credentials{
		description: fmt.Sprintf("Skep, as %s (%s) until %s", o.user, o.role, now.Add(o.expiry).Format(time.DateOnly)),
		host:        "tcp://" + host,
		tls:         dockercontext.TLSData{CA: all.servers.PEM(), Cert: cert, Key: key},
	}
	if o.output != "" {
		if err := c.export(swarm, o.output); err != nil {
			return err
		}
		note("%s is for %s, and secret. They add it with\n\n    docker context import %s %s", o.output, o.user, swarm, filepath.Base(o.output))
		return nil
	}
	if err := c.save(swarm, cli.ContextStore()); err != nil {
		return err
	}
	note("The context %s is %s, as %s (%s) until %s. With the lines above in the node file:\n\n    docker --context %s node ls",
		swarm, c.host, o.user, o.role, now.Add(o.expiry).Format(time.DateOnly), swarm)
	return nil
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
		return fmt.Errorf("--role: %q; want admin, operator or viewer", o.role)
	case o.expiry < time.Hour:
		return fmt.Errorf("--expiry: %s is too short; want at least 1h", o.expiry)
	case strings.ContainsFunc(o.user, func(r rune) bool { return r < ' ' || r == 0x7f }) || len(o.user) > 64:
		return fmt.Errorf("--user: %q; want a name of at most 64 characters", o.user)
	}
	return nil
}

// address returns the host:port of a manager, or nothing if there is no --host.
func (o credentialsOptions) address() (string, error) {
	if o.host == "" {
		return "", nil
	}
	at := strings.TrimPrefix(o.host, "tcp://")
	if _, _, err := net.SplitHostPort(at); err != nil {
		at = net.JoinHostPort(strings.Trim(at, "[]"), apiPort)
	}
	if !config.IsHostPort(at) {
		return "", fmt.Errorf("--host: %q; want an address or a name such as 10.0.0.1, mgr1.example.com or 10.0.0.1:%s", o.host, apiPort)
	}
	return at, nil
}

// printAdmin prints the admin section of the swarm's node files.
func printAdmin(w io.Writer, a authorities, at string) error {
	bundle, err := a.servers.Bundle()
	if err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(at)
	var b strings.Builder
	// The file that this is appended to may not end in a newline.
	fmt.Fprintf(&b, "\nadmin:\n  listen: [%q, %q, %q]\n", DefaultHost, "vsock://:2375", "tcp://:"+cmp.Or(port, apiPort))
	if host != "" {
		fmt.Fprintf(&b, "  hosts: [%q]\n", host)
	}
	b.WriteString("  tls:\n    client_ca: |\n" + indented(a.clients.PEM()))
	b.WriteString("    # With this key somebody can pass for a node, but not command one.\n    server_ca: |\n" + indented(bundle))
	_, err = io.WriteString(w, b.String())
	return err
}

func indented(text []byte) string {
	var b strings.Builder
	for line := range strings.Lines(string(text)) {
		b.WriteString("      " + line)
	}
	return b.String()
}
