package containers

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/record"
	"skep/exec/runspec"
)

// quoted returns a command as one line, with quotes around words that have blanks.
func quoted(cmd []string) string {
	words := slices.Clone(cmd)
	for i := 1; i < len(words); i++ {
		if strings.ContainsAny(words[i], " \t\n") {
			words[i] = "'" + words[i] + "'"
		}
	}
	return strings.Join(words, " ")
}

// statusText returns the container's state in the words of docker ps.
func statusText(s *record.Status, health *container.Health, now time.Time) string {
	switch s.State() {
	case container.StateRestarting:
		return fmt.Sprintf("Restarting (%d) %s ago", s.ExitCode, units.HumanDuration(now.Sub(s.FinishedAt)))
	case container.StatePaused:
		return fmt.Sprintf("Up %s (Paused)", units.HumanDuration(now.Sub(s.StartedAt)))
	case container.StateRunning:
		up := "Up " + units.HumanDuration(now.Sub(s.StartedAt))
		switch {
		case health == nil:
			return up
		case health.Status == container.Starting:
			return up + " (health: starting)"
		}
		return up + " (" + string(health.Status) + ")"
	case container.StateCreated:
		return "Created"
	default:
		return fmt.Sprintf("Exited (%d) %s ago", s.ExitCode, units.HumanDuration(now.Sub(s.FinishedAt)))
	}
}

// summaryOf returns the entry of a container in the list, without its state and size.
func summaryOf(r *record.Container, nets *container.NetworkSettings) container.Summary {
	s := container.Summary{
		ID: r.ID, Names: []string{"/" + r.Name}, Image: r.Config.Image, ImageID: r.ImageID,
		Command: quoted(runspec.Command(&r.Config)), Created: r.Created.Unix(), Labels: r.Config.Labels,
		Ports: []container.PortSummary{}, Mounts: apiMounts(r),
		NetworkSettings: &container.NetworkSettingsSummary{Networks: nets.Networks},
	}
	if s.Labels == nil {
		s.Labels = map[string]string{}
	}
	s.HostConfig.NetworkMode = string(r.ShownMode())
	s.HostConfig.Annotations = r.Host.Annotations
	for p, bindings := range nets.Ports {
		if len(bindings) == 0 {
			s.Ports = append(s.Ports, container.PortSummary{PrivatePort: p.Num(), Type: string(p.Proto())})
		}
		for _, b := range bindings {
			pub, err := strconv.ParseUint(b.HostPort, 10, 16)
			if err != nil {
				continue
			}
			s.Ports = append(s.Ports, container.PortSummary{IP: b.HostIP, PrivatePort: p.Num(), PublicPort: uint16(pub), Type: string(p.Proto())})
		}
	}
	slices.SortFunc(s.Ports, func(a, b container.PortSummary) int {
		return cmp.Or(cmp.Compare(a.PrivatePort, b.PrivatePort), cmp.Compare(a.PublicPort, b.PublicPort), cmp.Compare(a.Type, b.Type))
	})
	return s
}

// addState adds a container's state to its entry in the list.
func addState(s *container.Summary, st *record.Status, health *container.Health) {
	s.State, s.Status = st.State(), statusText(st, health, time.Now())
	s.Health = &container.HealthSummary{Status: container.NoHealthcheck}
	if health != nil {
		s.Health = &container.HealthSummary{Status: health.Status, FailingStreak: health.FailingStreak}
	}
}
