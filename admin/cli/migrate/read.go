package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/migrate/plan"
	"skep/admin/dockerraft"
)

var errRemote = errors.New("secrets and registry logins can only be read from the files of Docker's manager: run 'skep migrate prepare' and 'skep migrate move' on that machine as root, or move to other machines with --node")

var errNotRead = errors.New("secrets and registry logins were not checked: 'skep migrate prepare' reads them with a helper container on Docker's manager")

// readDocker returns the state of Docker's swarm.
func (s *swarms) readDocker(ctx context.Context) (plan.Docker, error) {
	info, err := s.docker.manager(ctx)
	if err != nil {
		return plan.Docker{}, err
	}
	nodes, nodesErr := s.docker.NodeList(ctx, client.NodeListOptions{})
	services, servicesErr := s.docker.ServiceList(ctx, client.ServiceListOptions{})
	tasks, tasksErr := s.docker.TaskList(ctx, client.TaskListOptions{})
	secrets, secretsErr := s.docker.SecretList(ctx, client.SecretListOptions{})
	configs, configsErr := s.docker.ConfigList(ctx, client.ConfigListOptions{})
	d := plan.Docker{Nodes: nodes.Items, Services: services.Items, Tasks: tasks.Items, Secrets: secrets.Items, Configs: configs.Items}
	d.Root = info.DockerRootDir
	d.Manager = info.Swarm.NodeID
	if err = errors.Join(nodesErr, servicesErr, tasksErr, secretsErr, configsErr, s.readNetworks(ctx, &d), s.readLegacy(ctx, &d)); err != nil {
		return d, fmt.Errorf("read Docker's swarm: %w", err)
	}
	return d, nil
}

func (s *swarms) readNetworks(ctx context.Context, d *plan.Docker) error {
	list, err := s.docker.NetworkList(ctx, client.NetworkListOptions{})
	for _, n := range list.Items {
		if n.Scope == "swarm" {
			d.Networks = append(d.Networks, n.Network)
		}
	}
	for _, service := range d.Services {
		for _, t := range service.Spec.TaskTemplate.Networks {
			if d.Network(t.Target).ID != "" {
				continue
			}
			// The list leaves out the swarm's own host and bridge. The plan refuses a network that stays unknown.
			if found, err := s.docker.NetworkInspect(ctx, t.Target, client.NetworkInspectOptions{}); err == nil {
				found.Network.ID = t.Target
				d.Networks = append(d.Networks, found.Network.Network)
			}
		}
	}
	return err
}

// readLegacy finds the services whose networks are in the field of an old API version. The client's types
// no longer have that field, so such a service would seem to have no networks.
func (s *swarms) readLegacy(ctx context.Context, d *plan.Docker) error {
	var list []struct {
		ID   string
		Spec struct {
			Networks     []struct{}
			TaskTemplate struct{ Networks []struct{} }
		}
	}
	err := apiclient.Get(ctx, s.docker, "/services", &list)
	d.Legacy = map[string]bool{}
	for _, o := range list {
		d.Legacy[o.ID] = len(o.Spec.Networks) > 0 && len(o.Spec.TaskTemplate.Networks) == 0
	}
	return err
}

// readSkep returns the state of Skep's swarm. query says what its nodes are asked.
func (s *swarms) readSkep(ctx context.Context, query url.Values) (*plan.Skep, error) {
	services, err := s.skep.services(ctx)
	if err != nil {
		return nil, err
	}
	k := &plan.Skep{Machines: map[string]plan.Machine{}, Silent: map[string]string{}, Services: slices.Sorted(maps.Keys(services))}
	own, err := s.skep.volumes(ctx)
	if err != nil {
		return nil, err
	}
	for _, v := range own {
		k.Volumes = append(k.Volumes, v.Name)
	}
	answers, err := s.survey(ctx, query)
	for _, a := range answers {
		if a.err == nil {
			k.Nodes = append(k.Nodes, a.Machine)
		}
		switch host := a.Node.Description.Hostname; {
		case a.err != nil:
			k.Silent[host] = a.err.Error()
		case a.DockerNode == "":
			k.Silent[host] = a.DockerError
		default:
			k.Machines[a.DockerNode] = a.Machine
		}
	}
	return k, err
}

// readFit adds what decides whether Docker's networks and mounts fit into Skep.
func (s *swarms) readFit(ctx context.Context, d plan.Docker, k *plan.Skep) error {
	networks, err := s.skep.NetworkList(ctx, client.NetworkListOptions{Filters: client.Filters{}.Add("scope", "swarm")})
	if err != nil {
		return err
	}
	for _, n := range networks.Items {
		k.Networks = append(k.Networks, n.Network)
	}
	paths := d.BindSources()
	if !s.remote() || len(paths) == 0 {
		return nil
	}
	for id, m := range k.Machines {
		var has api.HostPaths
		// A node that cannot say is not known to lack any.
		if apiclient.Post(ctx, s.skep, apiclient.Query(api.HostPathsPath, "node", m.Node.ID), api.HostPathsRequest{Paths: paths}, &has) == nil {
			m.Lacks = slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return slices.Contains(has.Existing, path) })
			k.Machines[id] = m
		}
	}
	return nil
}

// readValues returns the values of secrets and the logins, which stay in memory. Docker's API does not
// return them, so they are read from the Raft directory of its manager.
func (s *session) readValues(ctx context.Context, d plan.Docker) (dockerraft.Contents, error) {
	switch {
	case s.remote() && s.journal == nil:
		// Reading them needs a helper container, and plan must change nothing.
		return dockerraft.Contents{}, errNotRead
	case !s.remote() && !strings.HasPrefix(s.docker.DaemonHost(), "unix://"):
		return dockerraft.Contents{}, errRemote
	}
	key, err := s.docker.SwarmGetUnlockKey(ctx)
	if err != nil {
		return dockerraft.Contents{}, fmt.Errorf("ask Docker for its unlock key: %w", err)
	}
	dir := filepath.Join(d.Root, "swarm")
	if manager, ok := s.far[d.Manager]; ok {
		return manager.Values(ctx, dir, key.Key)
	}
	values, err := dockerraft.Read(os.DirFS(dir), key.Key)
	if err != nil {
		return values, fmt.Errorf("read the secrets and registry logins in %s, which needs root on Docker's manager: %w", dir, err)
	}
	return values, nil
}

// state is both swarms at one time.
type state struct {
	plan.Input
	plan.Plan
	values dockerraft.Contents
}

// read makes the plan. Without withSkep it asks only Docker.
func (s *session) read(ctx context.Context, withSkep bool) (st *state, err error) {
	st = &state{Input: plan.Input{Homes: s.flags.homes, Leave: s.flags.left, Start: s.flags.started, Unchecked: s.flags.unchecked, Targets: s.targets, Unreached: s.unreached(ctx)}}
	if st.Docker, err = s.readDocker(ctx); err != nil {
		return nil, err
	}
	names := st.Docker.VolumeNames()
	// Once a group has moved, Docker no longer has its services, and the same options may be given again.
	someMoved := s.journal != nil && len(s.journal.Moves) > 0
	for name := range s.flags.homes {
		if !slices.Contains(names, name) && !someMoved {
			return nil, fmt.Errorf("--volume %s: no service in Docker mounts that volume", name)
		}
	}
	if withSkep {
		if st.Skep, err = s.readSkep(ctx, url.Values{"volume": names, "firewall": {"1"}}); err != nil {
			return nil, fmt.Errorf("read Skep's swarm: %w", err)
		}
		if err = s.readFit(ctx, st.Docker, st.Skep); err != nil {
			return nil, fmt.Errorf("read Skep's swarm: %w", err)
		}
	} else {
		st.Seen = s.seen(ctx, st.Docker)
	}
	st.Plan = plan.Make(st.Input)
	if st.values, err = s.readValues(ctx, st.Docker); err == nil {
		err = st.checkValues()
	}
	// plan can do without the values, so it only notes that it lacks them. The other commands need them.
	onlyPlans := s.journal == nil
	unreadByPlan := errors.Is(err, errNotRead) || onlyPlans && errors.Is(err, errRemote)
	if unreadByPlan {
		st.Notes = append(st.Notes, err.Error())
	} else if err != nil {
		st.Refusals = append(st.Refusals, err.Error())
	}
	return st, nil
}

// seen returns the containers of the machines whose Docker the command reaches without a node.
func (s *swarms) seen(ctx context.Context, d plan.Docker) map[string][]api.SurveyedContainer {
	all := map[string][]api.SurveyedContainer{}
	if list, err := s.docker.ContainerList(ctx, client.ContainerListOptions{All: true}); err == nil {
		all[d.Manager] = api.ActiveContainers(list.Items)
	}
	for id, daemon := range s.far {
		var found api.MigrateSurvey
		if daemon.Survey(ctx, &found) == nil { // the plan refuses a machine that does not answer
			all[id] = found.Docker
		}
	}
	return all
}

// checkValues fails if a secret or a service was not found in the Raft directory. dockerraft skips the
// records that it cannot read, and a follower's log may lag.
func (st *state) checkValues() error {
	const advice = "is not in the Raft log of this manager: run this command again, or run it on Docker's leader"
	for _, o := range st.Secrets {
		if st.values.Secrets[o.ID] == nil {
			return fmt.Errorf("secret %s %s", o.Spec.Name, advice)
		}
	}
	for _, o := range st.Docker.Services {
		if _, ok := st.values.Logins[o.ID]; !ok {
			return fmt.Errorf("service %s %s", o.Spec.Name, advice)
		}
	}
	return nil
}

func refused(refusals []string) error {
	if len(refusals) == 0 {
		return nil
	}
	return errors.New("nothing was stopped, because:\n  " + strings.Join(refusals, "\n  "))
}
