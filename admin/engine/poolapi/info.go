package poolapi

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/system"

	"skep/admin/engine/httpapi"
)

// info describes the manager's machine, with the totals of the healthy nodes and a list of all.
func (p *API) info(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	v, err := p.Survey(ctx, nil)
	if err != nil {
		return err
	}
	info, err := p.cfg.Host.Info(ctx)
	if err != nil {
		return err
	}
	info.Swarm, info.NCPU, info.MemTotal = p.cfg.State.Info(ctx), 0, 0
	info.SystemStatus = [][2]string{
		{"Strategy", p.cfg.Strategy},
		{"Filters", "health, port, resources, dependency, affinity, constraint"},
		{"Nodes", strconv.Itoa(len(v.Hosts()))},
	}
	loads, images := v.Reserved(), map[string]bool{}
	for _, h := range v.Hosts() {
		info.SystemStatus = append(info.SystemStatus, describeHost(h, loads[h.Node.ID])...)
		if h.Err == nil {
			addTotals(&info, h)
		}
		for _, i := range h.Value.Images {
			images[i.ID] = true
		}
	}
	info.Images = len(images)
	return httpapi.WriteJSON(w, http.StatusOK, info)
}

func addTotals(info *system.Info, h Host) {
	info.NCPU += int(h.Node.Description.Resources.NanoCPUs / 1e9)
	info.MemTotal += h.Node.Description.Resources.MemoryBytes
	info.Containers += len(h.Value.Containers)
	for _, c := range h.Value.Containers {
		switch {
		case c.State == container.StatePaused:
			info.ContainersPaused++
		case c.Started():
			info.ContainersRunning++
		default:
			info.ContainersStopped++
		}
	}
}

// describeHost returns a node's lines in docker info.
func describeHost(h Host, reserved Use) [][2]string {
	lines := [][2]string{{" " + nameOf(h.Node), h.Node.Status.Addr}}
	add := func(key, format string, args ...any) {
		lines = append(lines, [2]string{"  └ " + key, fmt.Sprintf(format, args...)})
	}
	add("ID", "%s", h.Node.ID)
	if h.Err != nil {
		add("Status", "Unhealthy")
		add("Error", "%v", h.Err)
		return lines
	}
	var own system.Info
	addTotals(&own, h)
	var labels []string
	for key, value := range labelsOf(h) {
		labels = append(labels, key+"="+value)
	}
	slices.Sort(labels)
	cpu, memory := reserved.CPU, reserved.Memory
	add("Status", "Healthy")
	add("Availability", "%s", h.Node.Spec.Availability)
	add("Containers", "%d (%d Running, %d Paused, %d Stopped)", own.Containers, own.ContainersRunning, own.ContainersPaused, own.ContainersStopped)
	add("Reserved CPUs", "%g / %d", float64(cpu)/1e9, own.NCPU)
	add("Reserved Memory", "%s / %s", units.BytesSize(float64(memory)), units.BytesSize(float64(own.MemTotal)))
	add("Labels", "%s", strings.Join(labels, ", "))
	add("ServerVersion", "%s", h.Node.Description.Engine.EngineVersion)
	return lines
}
