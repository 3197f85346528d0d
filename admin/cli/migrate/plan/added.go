// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
)

// skep migrate back recreates a group's services in Docker from the specs that they had before the move. Whatever
// the user has changed or added in Skep since then does not return. This file finds those differences, so that the
// command can list them.

// Present is the state of Skep's swarm when a group is about to move back.
type Present struct {
	// Services are by their names.
	Services map[string]swarm.Service
	// Networks has the name for each ID.
	Networks map[string]string
	// Created has the time at which each secret and config got its data, by its ID.
	Created map[string]time.Time
}

// Since returns a sentence for each change in Skep since the move that a move back would not take along.
func (g *Group) Since(now Present) (lines []string) {
	for _, moved := range g.Services {
		name := moved.Spec.Name
		s, exists := now.Services[name]
		if !exists {
			lines = append(lines, "service "+name+" no longer exists in Skep, but is recreated in Docker anyway")
			continue
		}
		if parts := changes(moved, s, now); len(parts) > 0 {
			lines = append(lines, "service "+name+" moves back without the changes to its "+strings.Join(parts, ", "))
		}
		for _, m := range namedVolumes(s.Spec) {
			if len(optionsOf(m)) == 0 && !slices.ContainsFunc(g.Volumes, func(v Volume) bool { return v.Name == m.Source }) {
				lines = with(lines, "volume "+m.Source+" of "+name+" stays in Skep with its data")
			}
		}
	}
	for _, name := range sortedKeys(now.Services) {
		if spec := now.Services[name].Spec; !g.Has(name) && g.ties(spec, now) {
			lines = append(lines, "service "+name+" stays in Skep"+volumesOf(spec)+", and cannot reach the services that move back to Docker")
		}
	}
	return lines
}

// ties reports whether a service of Skep is in one of the group's stacks, or on one of its networks.
func (g *Group) ties(spec swarm.ServiceSpec, now Present) bool {
	return slices.Contains(g.Names, unit(spec)) || slices.ContainsFunc(now.networksOf(spec), func(name string) bool { return g.uses(Docker{}, name) })
}

func (p Present) networksOf(spec swarm.ServiceSpec) []string {
	return each(spec.TaskTemplate.Networks, func(t swarm.NetworkAttachmentConfig) string { return cmp.Or(p.Networks[t.Target], t.Target) })
}

// volumesOf names the volumes of a service as a part of a sentence, or returns "".
func volumesOf(spec swarm.ServiceSpec) string {
	if names := each(namedVolumes(spec), func(m mount.Mount) string { return m.Source }); len(names) > 0 {
		return " with the data in " + strings.Join(names, ", ")
	}
	return ""
}

// changes names the parts in which the service s in Skep differs from the one that was moved. It leaves out the
// fields that a move rewrites, and those for which a deployment fills in defaults.
func changes(moved Service, s swarm.Service, now Present) (parts []string) {
	before, after := now.partsOf(moved.Spec), now.partsOf(s.Spec)
	for _, part := range sortedKeys(before) {
		if !slices.Equal(before[part], after[part]) {
			parts = append(parts, part)
		}
	}
	c := s.Spec.TaskTemplate.ContainerSpec
	// The move itself may have given the service another reference to its image, so both count as unchanged.
	if c.Image != moved.Image && c.Image != moved.Spec.TaskTemplate.ContainerSpec.Image {
		parts = append(parts, "image")
	}
	// The move copied secrets and configs before it created the service, so a younger one has been given new data.
	for _, ref := range c.Secrets {
		if now.Created[ref.SecretID].After(s.CreatedAt) {
			parts = with(parts, "secrets")
		}
	}
	for _, ref := range c.Configs {
		if now.Created[ref.ConfigID].After(s.CreatedAt) {
			parts = with(parts, "configs")
		}
	}
	slices.Sort(parts)
	return parts
}

// partsOf returns the comparable parts of a spec as lists of strings, by the name that the user sees.
func (p Present) partsOf(spec swarm.ServiceSpec) map[string][]string {
	c := cmp.Or(spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{})
	replicas := cmp.Or(cmp.Or(spec.Mode.Replicated, &swarm.ReplicatedService{}).Replicas, new(uint64))
	return map[string][]string{
		"command":     slices.Concat(c.Command, c.Args),
		"configs":     each(c.Configs, func(r *swarm.ConfigReference) string { return r.ConfigName }),
		"environment": distinct(c.Env, nil),
		"labels": slices.DeleteFunc(each(sortedKeys(spec.Labels), func(key string) string { return key + "=" + spec.Labels[key] }),
			func(label string) bool { return strings.HasPrefix(label, "com.docker.stack.") }),
		"mounts": each(c.Mounts, func(m mount.Mount) string {
			if isDockerSocket(m) {
				m.Source = skepSocket
			}
			return fmt.Sprint(m.Source, " ", m.Target, " ", m.ReadOnly)
		}),
		"networks": p.networksOf(spec),
		"ports": each(cmp.Or(spec.EndpointSpec, &swarm.EndpointSpec{}).Ports, func(port swarm.PortConfig) string {
			return fmt.Sprint(port.PublishedPort, port.TargetPort)
		}),
		"replicas": {fmt.Sprint(*replicas)},
		"secrets":  each(c.Secrets, func(r *swarm.SecretReference) string { return r.SecretName }),
	}
}

// each returns the texts of the items, sorted and without duplicates.
func each[T any](items []T, text func(T) string) (list []string) {
	for _, item := range items {
		list = append(list, text(item))
	}
	return distinct(list, nil)
}
