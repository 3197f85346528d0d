package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	dockercontext "github.com/docker/cli/cli/context"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/connect"
	"skep/admin/config"
	"skep/store/tunnel"
)

func inviteCommand(docker command.Cli) *cobra.Command {
	var o credentialsOptions
	cmd := &cobra.Command{
		Use:   "add [OPTIONS] USER",
		Short: "Add a user, and write a context file for them to import",
		Long: `Add a user, and write a context file for them to import.

Run it as an admin of a running swarm, for example as root on a manager. From
then on all nodes listen on port ` + apiPort + `, including nodes that join later.
The context still works after a restore. Other certificates keep working.`,
		Args: dockercli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.user = args[0]; strings.TrimSpace(o.user) == "" {
				return errors.New("the name of the user is empty")
			}
			if o.role == "" { // no role is a safe default for somebody else
				return errors.New("specify the user's role: '--role viewer' to look, '--role operator' to deploy, or '--role admin' to be root on every node")
			}
			if o.exec && o.role != "operator" {
				return errors.New("--exec needs --role operator: admins can always use exec, and viewers never can")
			}
			if o.output == "" {
				o.output = regexp.MustCompile(`^[.-]|[^\pL\d@._-]`).ReplaceAllString(o.user, "_") + ".dockercontext"
			}
			return o.invite(cmd.Context(), docker)
		},
	}
	cmd.Flags().StringArrayVar(&o.hosts, "host", nil, "Address or DNS name at which the user reaches a manager; repeat it for more (default: the managers' addresses, reachable public ones first)")
	cmd.Flags().StringVar(&o.role, "role", "", `Role of the user ("admin", "operator", "viewer"); required`)
	cmd.Flags().BoolVar(&o.exec, "exec", false, "Let an operator run commands in the containers of services that have no access to the host")
	o.expiryFlag(cmd)
	cmd.Flags().StringVarP(&o.output, "output", "o", "", "The file to write (default: USER.dockercontext)")
	return cmd
}

// invite implements skep credentials add. It makes the nodes accept the certificates that the swarm signs (invite_nodes.go),
// and then writes a Docker context file with the managers' addresses and a new certificate for the user.
func (o credentialsOptions) invite(ctx context.Context, docker command.Cli) error {
	given, err := o.addresses()
	if err = errors.Join(o.check(), err, canCreate(o.output)); err != nil {
		return err
	}
	nodes, err := prepareNodes(ctx, docker, given, true)
	if apiclient.HasStatus(err, http.StatusForbidden) {
		return fmt.Errorf("only an admin may add users: %w", err) // the server's own error is about reading a node file
	}
	if err != nil {
		return err
	}
	addresses := o.withPort(given, nodes.port)
	if len(given) == 0 {
		addresses = defaultAddresses(ctx, docker, nodes)
	}
	var ports api.Ports
	_ = apiclient.Get(ctx, docker.Client(), api.PortsPath, &ports) // without the list, no address counts as blocked
	onlyNodes, err := checkAdmitted(ports, addresses)
	if err != nil {
		return err
	}
	c := credentialsFor(addresses)
	c.fields = connect.WithPinsOf(docker.ContextStore(), docker.CurrentContext(), c.fields)
	c.tls = dockercontext.TLSData{CA: []byte(strings.Join(nodes.serverCerts, ""))}
	if err := o.handOver(ctx, docker, c); err != nil {
		return err
	}
	if len(given) == 0 && !mayBePublic(addresses[0]) {
		note(docker, "\n%s is a private address. For a computer outside that network, run this command with '--host PUBLIC-ADDRESS'.", addresses[0])
	}
	if onlyNodes {
		note(docker, "\nThe context works only from the nodes, because the managers' firewalls admit nobody else. "+
			"To admit another computer with ufw, run on each manager: ufw allow from ADDRESS to any port %s proto tcp", nodes.port)
	} else if slices.ContainsFunc(addresses, mayBePublic) { // no node can see its provider's firewall
		note(docker, "\nAll firewalls, including your provider's, must let the user reach TCP port %[1]s. With ufw, run on each manager: ufw allow %[1]s/tcp", nodes.port)
	}
	return nil
}

// defaultAddresses returns the managers' addresses for a new context. Docker uses only the first.
func defaultAddresses(ctx context.Context, docker command.Cli, nodes prepared) []string {
	var first []string
	if own, viaTCP := strings.CutPrefix(docker.Client().DaemonHost(), "tcp://"); viaTCP && !isLoopback(own) {
		first = []string{own} // it is known to work, and may be a floating address
	}
	var ports api.Ports
	if len(nodes.public) > 0 {
		_ = apiclient.Get(ctx, docker.Client(), api.PortsPath, &ports) // without the list, private addresses come first
	}
	// A public address works for a laptop and for the machines next to the swarm. But if a firewall
	// closes it, the users come through the private network.
	for _, at := range nodes.public {
		if slices.ContainsFunc(ports.Open, func(p api.Port) bool { return admitsOutsiders(p, at) }) {
			first = config.Union(first, at)
		}
	}
	return config.Union(first, slices.Concat(nodes.addresses, nodes.public)...)
}

// mayBePublic reports whether host:port has a public address or a DNS name.
func mayBePublic(at string) bool {
	if a, err := netip.ParseAddrPort(at); err == nil {
		return tunnel.IsPublic(a.Addr())
	}
	return !isLoopback(at)
}

func addNodesCommand(docker command.Cli) *cobra.Command {
	return &cobra.Command{
		Use:   "add-nodes",
		Short: "Make new nodes accept the certificates of existing users",
		Long: `Make new nodes accept the certificates of existing users.

Most nodes get the users from the swarm. This command updates the node files of
those that do not: nodes with an encrypted data partition or admin.local_exec_only, and
all nodes of a swarm below format level 5.`,
		Args: dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			nodes, err := prepareNodes(cmd.Context(), docker, nil, false)
			switch {
			case err != nil:
			case nodes.isShared && nodes.changed == 0:
				_, err = fmt.Fprintln(docker.Out(), "There is nothing to do: nodes get the users from the swarm. If a manager rejects users, 'skep status' reports it.")
			default:
				_, err = fmt.Fprintf(docker.Out(), "The node files of %d nodes were checked. All managers among them accept contexts from 'skep credentials add'.\n", nodes.checked)
			}
			return err
		},
	}
}

// canCreate checks that the output file can be created, before the swarm is changed.
func canCreate(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("%w: specify another file with --output", err)
	}
	return errors.Join(f.Close(), os.Remove(path))
}

func isLoopback(at string) bool {
	host, _, _ := net.SplitHostPort(at)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// withPort sets the managers' port in each address that the user typed without one.
func (o credentialsOptions) withPort(addresses []string, port string) (all []string) {
	for _, at := range addresses {
		if host, _, _ := net.SplitHostPort(at); !slices.ContainsFunc(o.hosts, func(typed string) bool { return strings.HasSuffix(typed, at) }) {
			at = net.JoinHostPort(host, port)
		}
		all = append(all, at)
	}
	return all
}

// handOver has the swarm sign the user's certificate, writes the context file, and prints how to import it.
func (o credentialsOptions) handOver(ctx context.Context, docker command.Cli, c credentials) error {
	// The user's earlier certificates stay valid, which may need a warning. Errors only make this list incomplete.
	known, _ := certificates(ctx, docker.Client(), io.Discard, nil)
	known = slices.DeleteFunc(known, func(c api.UserCertificate) bool { return c.User != o.user })
	var made api.IssuedCertificate
	if err := apiclient.Post(ctx, docker.Client(), api.UsersPath, api.NewUser{User: o.user, Role: o.role, Expiry: o.expiry, Exec: o.exec}, &made); err != nil {
		return err
	}
	if o.exec && !made.Certificate.Exec {
		return errors.New("this manager's version of Skep does not support --exec: update it first")
	}
	c.description, c.tls.Cert, c.tls.Key = "Skep, "+holderOf(made.Certificate), made.Cert, made.Key
	if err := c.export("skep", o.output); err != nil {
		return err
	}
	var revoked api.Revocations
	_ = apiclient.Get(ctx, docker.Client(), revocations, &revoked) // an error can only cause a needless warning
	earlier := accessOf(known, revoked, time.Now())
	if i := slices.IndexFunc(earlier, func(a access) bool { return a.Rights() != made.Certificate.Rights() && a.State == "valid" }); i >= 0 {
		note(docker, "WARNING: an older certificate still grants access %s. To change a role, run 'skep credentials revoke' first.", apiclient.Printable(holderOf(earlier[i].UserCertificate)))
	}
	if len(known) > 0 {
		note(docker, "Importing the file replaces the user's existing context. With docker, the user must remove that context first.")
	}
	_, err := fmt.Fprintf(docker.Out(), "Keep %s secret: it grants access to %s %s. On the user's computer, run:\n\n    skep context import my-swarm %s\n    skep context use --skep-only my-swarm\n\nWith docker, use 'docker --context my-swarm'.\n",
		o.output, c.host, holderOf(made.Certificate), filepath.Base(o.output))
	return err
}
