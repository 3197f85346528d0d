package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/dustin/go-humanize/english"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/problems"
	"skep/store/cron"
	"skep/store/labelspec"
	"skep/store/object"
)

func statusCommand(docker command.Cli) *cobra.Command {
	var format string
	var check, ifLost bool
	cmd := &cobra.Command{
		Use:   "status [OPTIONS] [--if-lost [NODE]]",
		Short: "Show an overview of the node, its swarm, services and problems",
		Args: func(cmd *cobra.Command, args []string) error {
			if ifLost {
				return dockercli.RequiresMaxArgs(1)(cmd, args)
			}
			return dockercli.NoArgs(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			show, ok := map[string]func(view, io.Writer) error{"table": view.print, "json": view.printJSON}[format]
			if !ok {
				return fmt.Errorf("invalid format %q: want table or json", format)
			}
			if ifLost {
				return statusIfLost(cmd.Context(), docker, args, format, check)
			}
			v, err := look(cmd.Context(), docker.Client())
			if err != nil {
				return err
			}
			if v.problems, err = v.findProblems(cmd.Context(), docker.Client()); err != nil {
				return err
			}
			if v.acknowledged, err = v.findAcknowledged(cmd.Context(), docker.Client()); err != nil {
				return err
			}
			v.ports = v.findPorts(cmd.Context(), docker.Client())
			_ = apiclient.Get(cmd.Context(), docker.Client(), api.DeletionsPath, &v.deleted) // a locked node has no such route
			if v.info.Swarm.ControlAvailable {
				_ = apiclient.Get(cmd.Context(), docker.Client(), api.VolumeNotesPath, &v.unprotected) // nor has version 1.2.0
			}
			if err = show(v, docker.Out()); err != nil {
				return err
			}
			if check && len(v.problems) > 0 {
				return dockercli.StatusError{StatusCode: 1}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&format, "format", "table", `Format of the output: "table" or "json"`)
	cmd.Flags().BoolVar(&check, "check", false, "Exit with code 1 if there is an unacknowledged problem or, with --if-lost, if a failure would need manual action")
	cmd.Flags().BoolVar(&ifLost, "if-lost", false, "Simulate what would happen if a node failed now, for each node or only for NODE")
	cmd.AddCommand(ackCommand(docker), unackCommand(docker))
	return cmd
}

// view is what status shows. Only managers have nodes, services and tasks.
type view struct {
	info     system.Info
	api      string
	nodes    []swarm.Node
	services []swarm.Service
	tasks    []swarm.Task
	// unconfirmed has the time of the last change of each node of which nobody knows what it runs.
	unconfirmed map[string]time.Time
	// network is nil if the server does not report it.
	network      *object.NetworkHealth
	ports        api.Ports
	problems     []problems.Problem
	acknowledged []problems.Acknowledgement
	deleted      []api.Deletion
	// unprotected is the data without a copy or a backup for which that is only a note.
	unprotected []problems.Problem
}

func (v view) locked() bool { return v.info.Swarm.LocalNodeState == swarm.LocalNodeStateLocked }

// stale reports whether the manager has no leader. It then shows every node as unknown, and no
// manager as the leader.
func (v view) stale() bool {
	return len(v.nodes) > 0 && !slices.ContainsFunc(v.nodes, func(n swarm.Node) bool {
		return n.Status.State != swarm.NodeStateUnknown || n.ManagerStatus != nil && n.ManagerStatus.Leader
	})
}

func look(ctx context.Context, c client.APIClient) (view, error) {
	info, err := c.Info(ctx, client.InfoOptions{})
	if err != nil {
		return view{}, err
	}
	v := view{info: info.Info, api: c.ClientVersion()}
	v.info.ServerVersion = cmp.Or(ownVersion(ctx, c), v.info.ServerVersion)
	if v.network, err = health(ctx, c, v.info.Swarm.LocalNodeState); err != nil {
		return view{}, err
	}
	if !v.info.Swarm.ControlAvailable {
		return v, nil
	}
	nodes, err := c.NodeList(ctx, client.NodeListOptions{})
	if err != nil {
		return view{}, err
	}
	services, err := c.ServiceList(ctx, client.ServiceListOptions{Status: true})
	if err != nil {
		return view{}, err
	}
	tasks, err := c.TaskList(ctx, client.TaskListOptions{})
	if err != nil {
		return view{}, err
	}
	v.nodes, v.services, v.tasks = nodes.Items, services.Items, tasks.Items
	v.unconfirmed = map[string]time.Time{}
	for _, n := range v.nodes {
		if problems.Unconfirmed(n) {
			v.unconfirmed[n.ID] = n.UpdatedAt
		}
	}
	slices.SortFunc(v.nodes, func(a, b swarm.Node) int {
		return cmp.Compare(a.Description.Hostname, b.Description.Hostname)
	})
	slices.SortFunc(v.services, func(a, b swarm.Service) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) })
	return v, nil
}

// health returns nil if the server does not report it: it is locked, or not a
// Skep node.
func health(ctx context.Context, c client.APIClient, state swarm.LocalNodeState) (*object.NetworkHealth, error) {
	if state == swarm.LocalNodeStateLocked {
		return nil, nil //nolint:nilnil // as documented
	}
	h := new(object.NetworkHealth)
	err := apiclient.Get(ctx, c, "/skep/networks", h)
	if errors.Is(err, apiclient.ErrNoRoute) {
		return nil, nil //nolint:nilnil // as documented
	}
	return h, err
}

func (v view) print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	i := v.info
	fmt.Fprintf(w, "NODE\t%s\n", strings.TrimSpace(i.Name+"  "+i.Swarm.NodeID))
	fmt.Fprintf(w, "VERSION\t%s, API %s, %s, %s\n", i.ServerVersion, v.api, i.KernelVersion, i.Architecture)
	fmt.Fprintf(w, "SWARM\t%s\n", v.swarm())
	if v.locked() {
		fmt.Fprint(w, "CONTAINERS\tunknown until the node is unlocked\n")
	} else {
		fmt.Fprintf(w, "CONTAINERS\t%d running, %d stopped; %s\n", i.ContainersRunning, i.ContainersStopped, english.Plural(i.Images, "image", ""))
	}
	if n := v.network; n != nil {
		fmt.Fprintf(w, "NETWORKS\t%s\n", networks(n))
	}
	if len(v.nodes) > 1 {
		fmt.Fprint(w, "\nNODE\tSTATUS\tAVAILABILITY\tROLE\n")
		for _, n := range v.nodes {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", n.Description.Hostname, n.Status.State, n.Spec.Availability, role(n))
		}
	}
	if len(v.services) > 0 {
		fmt.Fprint(w, "\nSERVICE\tMODE\tRUNNING\tIMAGE\tPORTS\n")
		for _, s := range v.services {
			image, _, _ := strings.Cut(object.ImageOf(&s.Spec.TaskTemplate), "@")
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", s.Spec.Name, mode(s), v.running(s), image, ports(s))
		}
	}
	printPorts(w, v.ports)
	if notes := v.notes(); len(notes) > 0 {
		fmt.Fprint(w, "\nNOTES\n")
		for _, n := range notes {
			fmt.Fprintf(w, "  %s\n", n)
		}
	}
	if len(v.acknowledged) > 0 {
		fmt.Fprint(w, "\nACCEPTED\n")
		for _, a := range v.acknowledged {
			fmt.Fprintf(w, "  %s\n    by %s until %s; to undo that: %s\n", oneLine(a.What), oneLine(a.By), endOf(a), oneLine(renamed("skep status unack "+a.ID)))
		}
	}
	found := lines(v.problems)
	if len(found) == 0 {
		found = []string{"none"}
	}
	fmt.Fprint(w, "\nPROBLEMS\n")
	for _, p := range found {
		fmt.Fprintf(w, "  %s\n", p)
	}
	return w.Flush()
}

// swarm returns the state of the swarm in one line.
func (v view) swarm() string {
	s := v.info.Swarm
	switch {
	case s.LocalNodeState != swarm.LocalNodeStateActive:
		return string(s.LocalNodeState)
	case s.Cluster == nil:
		return "active, this node is a worker"
	}
	managers := "are managers"
	if s.Managers == 1 {
		managers = "is a manager"
	}
	return fmt.Sprintf("%s, %d of %d nodes %s", s.Cluster.ID, s.Managers, s.Nodes, managers)
}

// networks returns the state of the node's part of the swarm's networks in one
// line.
func networks(h *object.NetworkHealth) string {
	encryption := "encryption impossible"
	if h.Encrypts {
		encryption = "encryption possible"
	}
	if h.WireGuard {
		encryption = "encrypted by WireGuard"
	}
	return fmt.Sprintf("balanced by %s, %s, %s",
		cmp.Or(h.Balancer, "nobody"), encryption, english.Plural(int(h.Repaired), "repair", ""))
}

func role(n swarm.Node) string {
	switch {
	case n.ManagerStatus == nil:
		return string(n.Spec.Role)
	case n.ManagerStatus.Leader:
		return "leader"
	}
	return "manager, " + string(n.ManagerStatus.Reachability)
}

func mode(s swarm.Service) string {
	switch m := s.Spec.Mode; {
	case m.Global != nil:
		return "global"
	case m.ReplicatedJob != nil:
		return "replicated job"
	case m.GlobalJob != nil:
		return "global job"
	}
	return "replicated"
}

// running returns how many tasks of a service run, and of how many that is not known.
func (v view) running(s swarm.Service) string {
	if v.stale() {
		return "unknown (was " + count(s) + ")"
	}
	if due := cron.Next(&s.Spec, v.now()); !due.IsZero() {
		return count(s) + due.Format(", next run 2006-01-02 15:04 MST")
	}
	known, unknown, since := v.confirmed(s)
	if s.ServiceStatus = known; unknown == 0 {
		return count(s)
	}
	return fmt.Sprintf("%s, %d unknown for %s", count(s), unknown, max(0, v.now().Sub(since)).Round(time.Second))
}

// confirmed returns a service's status without the tasks that ran on nodes which are not heard now,
// their number, and the time of the last change of these nodes.
func (v view) confirmed(s swarm.Service) (known *swarm.ServiceStatus, unknown uint64, since time.Time) {
	if s.ServiceStatus == nil || len(v.unconfirmed) == 0 || v.stale() {
		return s.ServiceStatus, 0, since
	}
	known = new(*s.ServiceStatus)
	for _, t := range v.tasks {
		at, silent := v.unconfirmed[t.NodeID]
		if silent && t.ServiceID == s.ID && t.Status.State == swarm.TaskStateRunning && known.RunningTasks > 0 {
			known.RunningTasks, unknown = known.RunningTasks-1, unknown+1
			if since.IsZero() || at.Before(since) {
				since = at
			}
		}
	}
	return known, unknown, since
}

// now returns the time by the node's clock.
func (v view) now() time.Time {
	if now, err := time.Parse(time.RFC3339Nano, v.info.SystemTime); err == nil {
		return now
	}
	return time.Now()
}

func count(s swarm.Service) string {
	if s.ServiceStatus == nil {
		return "?"
	}
	if st := s.ServiceStatus; s.JobStatus != nil {
		return fmt.Sprintf("%d running, %d completed", st.RunningTasks, st.CompletedTasks)
	}
	return fmt.Sprintf("%d/%d", s.ServiceStatus.RunningTasks, s.ServiceStatus.DesiredTasks)
}

func ports(s swarm.Service) string {
	var out []string
	bindings, _ := labelspec.Bindings(s.Spec.Labels) // a wrong label binds nothing
	for _, p := range s.Endpoint.Ports {
		addresses := labelspec.Addresses(bindings, p)
		for _, a := range addresses {
			out = append(out, fmt.Sprintf("%s->%d/%s", netip.AddrPortFrom(a, uint16(p.PublishedPort)), p.TargetPort, p.Protocol))
		}
		if len(addresses) == 0 {
			out = append(out, fmt.Sprintf("%d->%d/%s", p.PublishedPort, p.TargetPort, p.Protocol))
		}
	}
	return strings.Join(out, ", ")
}
