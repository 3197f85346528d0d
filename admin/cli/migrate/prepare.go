package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/migrate/plan"
	"skep/store/object"
)

// liveRound names the copy that is made while the services run. Only the copy of a move's own
// round can be put in place, so this one merely saves that one work.
const liveRound = "live"

// prepare is skep migrate prepare. It copies what it can for all groups, and stops nothing. It shortens a
// later move, which repeats these steps.
func (s *session) prepare(ctx context.Context, _ []string) error {
	const withSkep = true
	st, err := s.read(ctx, withSkep)
	if err != nil {
		return err
	}
	if err = s.copyObjects(ctx, st); err != nil {
		return err
	}
	var errs []error
	for i := range st.Groups {
		g := &st.Groups[i]
		if e := s.journal.find(g.Names); e != nil && e.Phase != moved {
			// Either side may have the newest data, so nothing is copied until that move is ended.
			errs = append(errs, s.unfinished(e))
			continue
		}
		// A group that has moved is here again only if somebody has deployed it in Docker anew. The
		// plan refuses it while Skep has its services or volumes, so their data is not overwritten.
		if err = s.prepareGroup(ctx, st, g); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", title(g), err))
			continue
		}
		s.say("Ready for: skep migrate move %s", title(g))
	}
	return errors.Join(errs...)
}

// prepareGroup copies the images and volumes of a group, and has Skep check its specs. The services still
// run, so a failure costs no downtime, and the last copy has only the changes to send.
func (s *session) prepareGroup(ctx context.Context, st *state, g *plan.Group) error {
	if err := refused(g.Refusals); err != nil {
		return err
	}
	s.say("Copying the images of %s", title(g))
	if err := s.copyImages(ctx, st, g); err != nil {
		return err
	}
	specs, err := s.specs(ctx, st, g)
	if err != nil {
		return err
	}
	for _, spec := range specs {
		if err = apiclient.Post(ctx, s.skep, "/skep/services/check", spec, nil); err != nil {
			return fmt.Errorf("service %s: %w", spec.Name, err)
		}
	}
	s.say("Copying the volumes of %s while it runs", title(g))
	return s.eachVolume(ctx, st, g, api.MigrateStep{Action: api.MigrateCopyIn, Round: liveRound})
}

// specs returns what the services of a group are in Skep.
func (s *session) specs(ctx context.Context, st *state, g *plan.Group) (specs []swarm.ServiceSpec, err error) {
	secrets, configs, err := s.payloads(ctx)
	if err != nil {
		return nil, err
	}
	ids := plan.IDs{Secrets: secrets.ids, Configs: configs.ids}
	nodes := map[string]swarm.Node{}
	for id, m := range st.Skep.Machines {
		nodes[id] = m.Node
	}
	for _, service := range g.Services {
		// An earlier return to Docker has tied the service to its data with these constraints.
		pins := strings.Fields(s.journal.Pins[service.Spec.Name])
		specs = append(specs, plan.ForSkep(st.Docker, service, nodes, ids, pins))
	}
	return specs, nil
}

func (s *session) copyObjects(ctx context.Context, st *state) error {
	if err := refused(st.Refusals); err != nil {
		return err
	}
	s.say("Copying node labels, networks, secrets and configs")
	for _, n := range st.Docker.Nodes {
		if err := s.copyNode(ctx, n, st.Skep.Machines[n.ID].Node.ID); err != nil {
			return fmt.Errorf("node %s: %w", n.Description.Hostname, err)
		}
	}
	for _, n := range st.Networks {
		if err := s.copyNetwork(ctx, n); err != nil {
			return fmt.Errorf("network %s: %w", n.Name, err)
		}
	}
	return errors.Join(s.copyPayloads(ctx, st), s.journal.save())
}

// copyNode adds the labels that Skep's node lacks, and copies the availability the first time.
func (s *session) copyNode(ctx context.Context, old swarm.Node, id string) error {
	found, err := s.skep.NodeInspect(ctx, id, client.NodeInspectOptions{})
	if err != nil {
		return err
	}
	was := found.Node.Spec
	spec := was
	// What the user has set in Skep wins: its labels, and its availability after the first copy.
	spec.Labels = map[string]string{}
	maps.Copy(spec.Labels, old.Spec.Labels)
	maps.Copy(spec.Labels, was.Labels)
	if !s.journal.Copied[old.ID] {
		spec.Availability = old.Spec.Availability
	}
	if spec.Availability != was.Availability || !maps.Equal(spec.Labels, was.Labels) {
		if _, err = s.skep.NodeUpdate(ctx, id, client.NodeUpdateOptions{Version: found.Node.Version, Spec: spec}); err != nil {
			return err
		}
	}
	s.journal.Copied[old.ID] = true
	return nil
}

// copyNetwork creates a network in Skep. It accepts an existing one if that can stand in for Docker's.
func (s *swarms) copyNetwork(ctx context.Context, n network.Network) error {
	list, err := s.skep.NetworkList(ctx, client.NetworkListOptions{})
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(list.Items, func(o network.Summary) bool { return o.Name == n.Name }); i >= 0 {
		if !standsIn(list.Items[i].Network, n) {
			return errors.New("a different network with that name already exists in Skep: remove that network")
		}
		return nil
	}
	o := client.NetworkCreateOptions{Driver: n.Driver, IPAM: &n.IPAM, Internal: n.Internal, Attachable: n.Attachable, Options: plan.Options(n), Labels: n.Labels}
	if n.EnableIPv6 {
		o.EnableIPv6 = &n.EnableIPv6
	}
	_, err = s.skep.NetworkCreate(ctx, n.Name, o)
	return err
}

// standsIn reports whether the services of a network of Docker's can use one that Skep has already.
func standsIn(inSkep, inDocker network.Network) bool {
	sameKind := inSkep.Driver == inDocker.Driver && inSkep.Internal == inDocker.Internal
	sameSubnets := slices.EqualFunc(inSkep.IPAM.Config, inDocker.IPAM.Config, func(a, b network.IPAMConfig) bool { return a.Subnet == b.Subnet })
	// The services would work, and nothing would show that their traffic is now in the clear.
	losesEncryption := isEncrypted(inDocker) && !isEncrypted(inSkep)
	return sameKind && sameSubnets && !losesEncryption
}

func isEncrypted(n network.Network) bool {
	stored := new(object.Network)
	stored.Spec.DriverConfiguration = &swarm.Driver{Options: n.Options}
	return stored.Encrypted()
}
