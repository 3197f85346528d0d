package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	dockerconfig "github.com/docker/cli/cli/config"
	dockercontext "github.com/docker/cli/cli/context"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"
	"gopkg.in/yaml.v3"

	"skep/admin/cli/api"
	"skep/admin/cli/filecmd"
	"skep/admin/machine"
)

func inviteCommand(docker command.Cli) *cobra.Command {
	var o credentialsOptions
	cmd := &cobra.Command{
		Use:   "add [OPTIONS] USER",
		Short: "Give a person a context file that works at once",
		Long: `Give a person a context file that works at once.

Run it as an admin of a running swarm, for example as root on a manager. Managers
that do not take the certificate yet get the lines for it in their node files,
and then listen on port ` + apiPort + `. Other certificates keep working.`,
		Args: dockercli.ExactArgs(1),

		DisableFlagsInUseLine: true,
		ValidArgsFunction:     cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			o.user = args[0]
			if o.output == "" {
				o.output = strings.NewReplacer("/", "_", `\`, "_").Replace(o.user) + ".dockercontext"
			}
			return o.invite(cmd.Context(), docker)
		},
	}
	cmd.Flags().StringArrayVar(&o.hosts, "host", nil, "Address or name under which the person reaches a manager; repeat it for more (default: the managers' own)")
	cmd.Flags().StringVar(&o.role, "role", "admin", `What they may do ("admin", "operator", "viewer")`)
	cmd.Flags().DurationVar(&o.expiry, "expiry", 365*24*time.Hour, "How long the certificate is valid")
	cmd.Flags().StringVarP(&o.output, "output", "o", "", "The file to write (default: USER.dockercontext)")
	return cmd
}

// manager is one that has shown its node file.
type manager struct {
	id, name, address string
	keys              adminKeys
}

func (o credentialsOptions) invite(ctx context.Context, docker command.Cli) error {
	given, err := o.addresses()
	if err = errors.Join(o.check(), err); err != nil {
		return err
	}
	if _, err = os.Lstat(o.output); err == nil {
		return fmt.Errorf("%s exists: remove it, or name another file with --output", o.output)
	}
	swarmID, managers, err := readManagers(ctx, docker)
	if err != nil {
		return err
	}
	own, err := authoritiesFor(docker, swarmID, managers[0].keys)
	if err != nil {
		return err
	}
	section, err := newAdminSection(own, given)
	if err != nil {
		return err
	}
	section.port = apiPort // a port in --host may be one that is forwarded
	// No file changes unless all can.
	ways := make([]wayIn, len(managers))
	for i, m := range managers {
		if ways[i], err = section.wayInto(m.keys); err != nil {
			return fmt.Errorf("the node file of %s: %w", m.name, err)
		}
	}
	c, err := o.open(ctx, docker, managers, ways, given)
	if err != nil {
		return err
	}
	return o.handOver(ctx, docker, own, c)
}

// open changes the managers' files, and returns credentials without a certificate.
func (o credentialsOptions) open(ctx context.Context, docker command.Cli, managers []manager, ways []wayIn, given []string) (credentials, error) {
	var addresses, proofs []string
	for i, m := range managers {
		if ways[i].patch != "" {
			note(docker, "Changing the admin section in the node file of %s.", m.name)
			if err := filecmd.Patch(ctx, docker, m.id, ways[i].patch); err != nil {
				return credentials{}, fmt.Errorf("%s: %w", m.name, err)
			}
		}
		addresses, proofs = union(addresses, ways[i].at(m.address)), union(proofs, ways[i].proof)
	}
	for i, at := range given {
		if host, _, _ := net.SplitHostPort(at); !slices.ContainsFunc(o.hosts, func(h string) bool { return strings.HasSuffix(h, at) }) {
			given[i] = net.JoinHostPort(host, ways[0].port)
		}
	}
	if len(given) > 0 {
		addresses = given
	}
	c := credentialsFor(addresses)
	c.tls = dockercontext.TLSData{CA: []byte(strings.Join(proofs, ""))}
	return c, nil
}

func (o credentialsOptions) handOver(ctx context.Context, docker command.Cli, own authorities, c credentials) error {
	made, err := o.certify(own, &c)
	if err != nil {
		return err
	}
	if err = c.export("skep", o.output); err != nil {
		return err
	}
	if err = api.Post(ctx, docker.Client(), machine.UsersPath, made, nil); err != nil {
		note(docker, "skep credentials ls shows %s only after the first use: %v", o.user, err)
	}
	_, err = fmt.Fprintf(docker.Out(), "%s is secret. It opens %s as %s (%s) until %s. On their computer:\n\n    skep context import my-swarm %s\n    skep context use my-swarm\n",
		o.output, c.host, o.user, o.role, made.Expires.Format(time.DateOnly), filepath.Base(o.output))
	return err
}

// readManagers returns the swarm's ID and the managers that answer, the server first.
func readManagers(ctx context.Context, docker command.Cli) (swarmID string, all []manager, err error) {
	list, err := docker.Client().NodeList(ctx, client.NodeListOptions{Filters: client.Filters{}.Add("role", string(swarm.NodeRoleManager))})
	if err != nil {
		return "", nil, err
	}
	info, err := docker.Client().Info(ctx, client.InfoOptions{})
	if err != nil || info.Info.Swarm.Cluster == nil {
		return "", nil, errors.Join(errors.New("this node does not name its swarm"), err)
	}
	for _, n := range list.Items {
		m := manager{id: n.ID, name: api.Printable(n.Description.Hostname), address: n.Status.Addr}
		if n.ManagerStatus != nil {
			m.address, _, _ = net.SplitHostPort(n.ManagerStatus.Addr)
		}
		var file machine.NodeFile
		if err = api.Get(ctx, docker.Client(), api.Query("/skep/node-file", "node", n.ID, "secrets", "1"), &file); err == nil {
			err = yaml.Unmarshal([]byte(file.Text), &m.keys)
		}
		switch isServer := n.ID == info.Info.Swarm.NodeID; {
		case err != nil && isServer:
			return "", nil, err
		case err != nil:
			note(docker, "WARNING: %s is left out, and may refuse the certificate: %v", m.name, err)
		case isServer:
			all = slices.Insert(all, 0, m)
		default:
			all = append(all, m)
		}
	}
	if len(all) == 0 {
		return "", nil, errors.New("no manager has shown its node file")
	}
	return info.Info.Swarm.Cluster.ID, all, nil
}

// authoritiesFor returns authorities of this computer that a manager trusts, or else ones for its swarm.
func authoritiesFor(docker command.Cli, swarmID string, keys adminKeys) (authorities, error) {
	root := filepath.Join(dockerconfig.Dir(), "skep")
	dirs, _ := os.ReadDir(root) // then there are none
	for _, d := range dirs {
		if ca, err := readAuthority(filepath.Join(root, d.Name(), clientCAFile)); err == nil && hasPEM(keys.Admin.TLS.ClientCA, string(ca.PEM())) {
			a, _, err := openAuthorities(filepath.Join(root, d.Name()), d.Name(), time.Now())
			return a, err
		}
	}
	name := fmt.Sprintf("swarm-%.12s", swarmID)
	a, fresh, err := openAuthorities(filepath.Join(root, name), name, time.Now())
	if fresh && err == nil {
		note(docker, "Made authorities in %s. Whoever reads them can become an admin.", a.dir)
	}
	return a, err
}
