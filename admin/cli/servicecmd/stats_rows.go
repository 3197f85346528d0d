package servicecmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// parallel limits how many nodes are asked at once.
const parallel = 32

// reading is one sample for skep stats: the services and tasks, and the counters of each task's container. CPU time
// is a running total, so a row of the table is computed from two readings.
type reading struct {
	services []swarm.Service
	tasks    []swarm.Task
	// hosts has the names of nodes by their IDs.
	hosts  map[string]string
	usages api.Usages
}

// read measures the services with these names, or all.
func read(ctx context.Context, c client.APIClient, names []string) (r reading, err error) {
	if r.services, err = servicesNamed(ctx, c, names); err != nil {
		return r, err
	}
	tasks, err := c.TaskList(ctx, client.TaskListOptions{Filters: client.Filters{}.Add("desired-state", "running", "complete")})
	if err != nil {
		return r, err
	}
	nodes, err := c.NodeList(ctx, client.NodeListOptions{})
	if err != nil {
		return r, err
	}
	r.tasks = tasks.Items
	r.hosts = map[string]string{}
	r.usages = api.Usages{}
	replies := make([]api.Usages, len(nodes.Items))
	var asking errgroup.Group
	asking.SetLimit(parallel)
	for i, n := range nodes.Items {
		r.hosts[n.ID] = n.Description.Hostname
		asking.Go(func() error { return apiclient.Get(ctx, c, "/skep/nodes/"+n.ID+"/usage", &replies[i]) })
	}
	err = asking.Wait()
	for _, reply := range replies {
		maps.Copy(r.usages, reply)
	}
	return r, err
}

func servicesNamed(ctx context.Context, c client.APIClient, names []string) (all []swarm.Service, err error) {
	if len(names) == 0 {
		list, err := c.ServiceList(ctx, client.ServiceListOptions{})
		return list.Items, err
	}
	for _, name := range names {
		found, err := c.ServiceInspect(ctx, name, client.ServiceInspectOptions{})
		if err != nil {
			return nil, err
		}
		all = append(all, found.Service)
	}
	return all, nil
}

// row is what the running tasks of a service use together. 100 percent are one CPU.
type row struct {
	Service string
	// Measured is less than Running if a node did not answer, or a task has only just started.
	Running, Measured int
	CPUPercent        float64
	MemoryBytes       uint64
	// LimitPercent is the highest share of a limit that a task uses, and Limit is "CPU" or "memory".
	Limit          string
	LimitPercent   float64
	Busiest        string
	BusiestPercent float64
}

// nears records that a task uses percent of a limit, if no task has come closer to one so far.
func (r *row) nears(limit string, percent float64) {
	if percent > r.LimitPercent {
		r.Limit, r.LimitPercent = limit, percent
	}
}

// rowsOf returns a row for each service, the busiest first.
func rowsOf(before, now reading) []row {
	rows := make([]row, len(now.services))
	byID := map[string]*row{}
	for i, s := range now.services {
		rows[i].Service = s.Spec.Name
		byID[s.ID] = &rows[i]
	}
	for _, t := range now.tasks {
		r := byID[t.ServiceID]
		if r == nil || t.Status.State != swarm.TaskStateRunning {
			continue
		}
		r.Running++
		first, second := before.usages[t.ID], now.usages[t.ID]
		if first.At == 0 || second.At <= first.At {
			continue // one of the readings lacks the task
		}
		elapsedSeconds := float64(second.At-first.At) / 1000
		cpu := 100 * max(0, second.CPUSeconds-first.CPUSeconds) / elapsedSeconds
		r.Measured++
		r.CPUPercent += cpu
		r.MemoryBytes += second.MemoryBytes
		if second.MemoryLimit > 0 {
			r.nears("memory", 100*float64(second.MemoryBytes)/float64(second.MemoryLimit))
		}
		if asked := t.Spec.Resources; asked != nil && asked.Limits != nil && asked.Limits.NanoCPUs > 0 {
			r.nears("CPU", cpu/(float64(asked.Limits.NanoCPUs)/1e9))
		}
		if r.Busiest == "" || cpu > r.BusiestPercent {
			r.Busiest, r.BusiestPercent = taskName(r.Service, t.Slot)+"@"+now.hosts[t.NodeID], cpu
		}
	}
	slices.SortFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(b.CPUPercent, a.CPUPercent), cmp.Compare(a.Service, b.Service))
	})
	return rows
}

func taskName(service string, slot int) string {
	if slot == 0 {
		return service
	}
	return fmt.Sprint(service, ".", slot)
}
