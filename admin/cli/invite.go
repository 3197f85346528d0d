package cli

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	dockercontext "github.com/docker/cli/cli/context"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"
	"gopkg.in/yaml.v3"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/nodefilecmd"
	"skep/pki"
)

func inviteCommand(docker command.Cli) *cobra.Command {
	var o credentialsOptions
	cmd := &cobra.Command{
		Use:   "add [OPTIONS] USER",
		Short: "Give a person a context file that works at once",
		Long: `Give a person a context file that works at once.

Run it as an admin of a running swarm, for example as root on a manager. Nodes
that do not take the certificate yet get the lines for it in their node files,
and then listen on port ` + apiPort + `. Other certificates keep working.`,
		Args: dockercli.ExactArgs(1),

		DisableFlagsInUseLine: true,
		ValidArgsFunction:     cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.user = args[0]; strings.TrimSpace(o.user) == "" {
				return errors.New("the name of the user is empty")
			}
			if o.output == "" {
				o.output = regexp.MustCompile(`^[.-]|[^\pL\d@._-]`).ReplaceAllString(o.user, "_") + ".dockercontext"
			}
			return o.invite(cmd.Context(), docker)
		},
	}
	cmd.Flags().StringArrayVar(&o.hosts, "host", nil, "Address or name under which the person reaches a manager; repeat it for more (default: the managers' own)")
	cmd.Flags().StringVar(&o.role, "role", "admin", `What they may do ("admin", "operator", "viewer")`)
	o.expiryFlag(cmd)
	cmd.Flags().StringVarP(&o.output, "output", "o", "", "The file to write (default: USER.dockercontext)")
	return cmd
}

func (o credentialsOptions) invite(ctx context.Context, docker command.Cli) error {
	given, err := o.addresses()
	if err = errors.Join(o.check(), err, canCreate(o.output)); err != nil {
		return err
	}
	members, ways, err := prepareNodes(ctx, docker, given)
	if err != nil {
		return err
	}
	var addresses, proofs []string
	if own, viaTCP := strings.CutPrefix(docker.Client().DaemonHost(), "tcp://"); viaTCP && !isLoopback(own) {
		addresses = []string{own} // it may be a floating or a public one
	}
	for i, m := range members {
		if proofs = union(proofs, ways[i].proof); m.isManager {
			addresses = union(addresses, ways[i].at(m.address))
		}
	}
	if len(given) > 0 {
		addresses = o.withPort(given, ways[0].port)
	}
	c := credentialsFor(addresses)
	c.tls = dockercontext.TLSData{CA: []byte(strings.Join(proofs, ""))}
	return o.handOver(ctx, docker, c)
}

func addNodesCommand(docker command.Cli) *cobra.Command {
	return &cobra.Command{
		Use:   "add-nodes",
		Short: "Let nodes that have joined since take the users' contexts",
		Args:  dockercli.NoArgs,

		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			members, _, err := prepareNodes(cmd.Context(), docker, nil)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(docker.Out(), "The node files of %d nodes were checked. All managers among them take the contexts of skep credentials add.\n", len(members))
			return err
		},
	}
}

// prepareNodes lets all nodes take the certificates that the swarm signs, also under the given addresses.
func prepareNodes(ctx context.Context, docker command.Cli, given []string) ([]member, []wayIn, error) {
	members, err := readMembers(ctx, docker)
	if err != nil {
		return nil, nil, err
	}
	section, err := sectionFor(ctx, docker.Client(), members, given)
	if err != nil {
		return nil, nil, err
	}
	ways, err := openWays(ctx, docker, section, members)
	return members, ways, err
}

func canCreate(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("%w: name another file with --output", err)
	}
	return errors.Join(f.Close(), os.Remove(path))
}

func isLoopback(at string) bool {
	host, _, _ := net.SplitHostPort(at)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// withPort gives those of the addresses that were typed without a port the one that the managers use.
func (o credentialsOptions) withPort(addresses []string, port string) (all []string) {
	for _, at := range addresses {
		if host, _, _ := net.SplitHostPort(at); !slices.ContainsFunc(o.hosts, func(typed string) bool { return strings.HasSuffix(typed, at) }) {
			at = net.JoinHostPort(host, port)
		}
		all = append(all, at)
	}
	return all
}

// sectionFor returns what the nodes need. A node without a section gets that of the others, so
// that the contexts which exist work there too.
func sectionFor(ctx context.Context, c client.APIClient, members []member, given []string) (s adminSection, err error) {
	s.port = apiPort
	if err = apiclient.Post(ctx, c, api.AuthorityPath, nil, &s.clientCA); errors.Is(err, apiclient.ErrNoRoute) {
		return s, errors.New("this manager's version of Skep cannot add users: update it first")
	} else if err != nil {
		return s, err
	}
	for _, at := range given {
		host, _, _ := net.SplitHostPort(at)
		s.hosts = union(s.hosts, host)
	}
	if i := slices.IndexFunc(members, func(m member) bool { return m.isManager && len(certificatesIn(m.keys.Admin.TLS.ServerCA)) > 0 }); i >= 0 {
		return s.like(members[i].keys), nil
	}
	servers, err := pki.NewAuthority("nodes of the swarm", x509.ExtKeyUsageServerAuth, time.Now())
	if err != nil {
		return s, err
	}
	bundle, err := servers.Bundle()
	s.serverCert, s.serverBundle = string(servers.PEM()), string(bundle)
	return s, err
}

// openWays changes the files of the nodes. None changes unless those of all managers can.
func openWays(ctx context.Context, docker command.Cli, section adminSection, members []member) ([]wayIn, error) {
	ways, refusals := make([]wayIn, len(members)), make([]error, len(members))
	for i, m := range members {
		section.vsock = m.isImage // which listens there for as long as its file names no address
		if ways[i], refusals[i] = section.wayInto(m.keys); refusals[i] != nil && m.isManager {
			return nil, fmt.Errorf("the node file of %s: %w", m.name, refusals[i])
		}
	}
	for i, m := range members {
		err := refusals[i]
		if err == nil && ways[i].patch != "" {
			note(docker, "Changing the admin section in the node file of %s.", m.name)
			err = nodefilecmd.Patch(ctx, docker, m.id, ways[i].patch)
		}
		if err != nil && m.isManager {
			return nil, fmt.Errorf("%s: %w", m.name, err)
		} else if err != nil {
			m.leftOut(docker, err)
		}
	}
	return ways, nil
}

func (o credentialsOptions) handOver(ctx context.Context, docker command.Cli, c credentials) error {
	// Another manager may have signed an earlier one. A node that does not answer is no reason to stop.
	known, _ := certificates(ctx, docker.Client(), io.Discard, nil)
	known = slices.DeleteFunc(known, func(c api.UserCertificate) bool { return c.User != o.user })
	var made api.IssuedCertificate
	if err := apiclient.Post(ctx, docker.Client(), api.UsersPath, api.NewUser{User: o.user, Role: o.role, Expiry: o.expiry}, &made); err != nil {
		return err
	}
	c.description, c.tls.Cert, c.tls.Key = "Skep, "+holderOf(made.Certificate), made.Cert, made.Key
	if err := c.export("skep", o.output); err != nil {
		return err
	}
	var revoked api.Revocations
	_ = apiclient.Get(ctx, docker.Client(), revocations, &revoked) // without the list, it warns once too often
	earlier := accessOf(known, revoked, time.Now())
	if i := slices.IndexFunc(earlier, func(a access) bool { return a.Role != o.role && a.State == "valid" }); i >= 0 {
		note(docker, "WARNING: this does not end an earlier certificate %s. To change a role, run skep credentials revoke first.", apiclient.Printable(holderOf(earlier[i].UserCertificate)))
	}
	first := ""
	if len(known) > 0 {
		first = "    skep context rm --force my-swarm\n"
	}
	_, err := fmt.Fprintf(docker.Out(), "%s is secret. It opens %s %s. On their computer:\n\n%s    skep context import my-swarm %s\n    skep context use my-swarm\n",
		o.output, c.host, holderOf(made.Certificate), first, filepath.Base(o.output))
	return err
}

// member is a node that has shown its node file.
type member struct {
	id, name, address  string
	isManager, isImage bool
	keys               adminKeys
}

func (m member) leftOut(docker command.Cli, why error) {
	note(docker, "WARNING: %s is left out, and may refuse the certificate: %v", m.name, why)
}

// readMembers returns the nodes that answer, the server first.
func readMembers(ctx context.Context, docker command.Cli) (all []member, err error) {
	c := docker.Client()
	list, err := c.NodeList(ctx, client.NodeListOptions{})
	if err != nil {
		return nil, err
	}
	info, err := c.Info(ctx, client.InfoOptions{})
	if err != nil {
		return nil, err
	}
	for _, n := range list.Items {
		m := member{id: n.ID, name: apiclient.Printable(n.Description.Hostname), address: n.Status.Addr, isManager: n.Spec.Role == swarm.NodeRoleManager}
		if n.ManagerStatus != nil {
			m.address, _, _ = net.SplitHostPort(n.ManagerStatus.Addr)
		}
		var file api.NodeFile
		if err = apiclient.Get(ctx, c, apiclient.Query("/skep/node-file", "node", n.ID, "secrets", "1"), &file); err == nil {
			err = yaml.Unmarshal([]byte(file.Text), &m.keys)
			m.isImage = len(m.keys.Admin.Listen) == 0 && apiclient.Get(ctx, c, apiclient.Query("/skep/os/status", "node", n.ID), new(any)) == nil
		}
		switch isServer := n.ID == info.Info.Swarm.NodeID; {
		case err != nil && isServer:
			return nil, err
		case err != nil:
			m.leftOut(docker, err)
		case isServer:
			all = slices.Insert(all, 0, m)
		default:
			all = append(all, m)
		}
	}
	if len(all) == 0 || !all[0].isManager {
		return nil, errors.New("this manager is not in the list of its swarm's nodes")
	}
	return all, nil
}
