// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
)

func TestMake_RefusesAFirewallThatBlocksSkep(t *testing.T) {
	in := sample()
	m := in.Skep.Machines["id-b"]
	m.Firewall = "containers reach no other machine"
	in.Skep.Machines["id-b"] = m
	if got := fmt.Sprint(Make(in).Groups[0].Refusals); got != "[on b, Skep's containers reach no other machine]" {
		t.Errorf("got %s", got)
	}
	in.Unchecked = []string{"db"}
	if p := Make(in); len(p.Refusals)+len(p.Groups[0].Refusals) > 0 {
		t.Errorf("with the option: %s", said(p))
	}
}

func TestSince_NamesWhatDoesNotReturn(t *testing.T) {
	added := func(change func(*swarm.ServiceSpec)) func(*Present, *swarm.ServiceSpec) {
		return func(p *Present, _ *swarm.ServiceSpec) {
			var s swarm.Service
			s.Spec.Name = "cache"
			change(&s.Spec)
			p.Services["cache"] = s
		}
	}
	for want, change := range map[string]func(*Present, *swarm.ServiceSpec){
		"": added(func(*swarm.ServiceSpec) {}), // it has nothing to do with the group
		"service cache stays in Skep, and cannot reach the services that move back to Docker": added(func(s *swarm.ServiceSpec) { attach(s, "N") }),
		"service db moves back without the changes to its image, replicas": func(_ *Present, s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Image, *s.Mode.Replicated.Replicas = "newer", 2
		},
		"service db moves back without the changes to its secrets": func(p *Present, _ *swarm.ServiceSpec) { p.Created["K"] = time.Unix(1, 0) },
		"service db moves back without the changes to its mounts; volume up of db stays in Skep with its data": func(_ *Present, s *swarm.ServiceSpec) {
			c := s.TaskTemplate.ContainerSpec
			c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: "up", Target: "/up"})
		},
	} {
		in := sample()
		attach(db(&in), "n1")
		db(&in).TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretName: "key"}}
		g := Make(in).Groups[0]
		spec := ForSkep(in.Docker, g.Services[0], nil, IDs{Secrets: map[string]string{"key": "K"}}, nil)
		spec.TaskTemplate.Networks[0].Target = "N"
		now := Present{Services: map[string]swarm.Service{}, Networks: map[string]string{"N": "net"}, Created: map[string]time.Time{}}
		change(&now, &spec)
		now.Services["db"] = swarm.Service{Spec: spec}
		if got := strings.Join(g.Since(now), "; "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestMakeFinish_DiscardsACopyOnlyBesideItsOriginal(t *testing.T) {
	whole := api.SurveyedVolume{InDocker: true, Plain: true, Size: 50, Copied: 50}
	for _, c := range []struct {
		// machine is the node's in Docker's swarm, and origin the one that the copy came from.
		machine, origin string
		found           api.SurveyedVolume
		kept            string
	}{
		{machine: "id-a", origin: "id-a", found: whole},
		{machine: "id-a", found: whole},
		{machine: "id-a", origin: "id-b", found: whole, kept: "the machine that it was copied from could not be checked"},
		{origin: "id-gone", kept: "the machine that it was copied from could not be checked"},
		{machine: "id-a", origin: "id-a", found: api.SurveyedVolume{Copied: 50}, kept: "Docker no longer has that volume"},
		{machine: "id-a", origin: "id-a", found: api.SurveyedVolume{InDocker: true, Plain: true, Copied: 50}, kept: "is empty now"},
	} {
		in := sample()
		in.Skep.Nodes = []Machine{{MigrateSurvey: api.MigrateSurvey{
			DockerNode: c.machine, Copies: []api.SurveyedCopy{{Name: "pg", Origin: c.origin}}, Volumes: map[string]api.SurveyedVolume{"pg": c.found},
		}}}
		if f := MakeFinish(in, nil); (len(f.Discard) == 1) != (c.kept == "") || !strings.Contains(fmt.Sprint(f.Notes), c.kept) {
			t.Errorf("%+v: got %+v", c, f)
		}
	}
}

func TestMakeFinish_LooksAtTheMachinesAndAtWhatHasMoved(t *testing.T) {
	in := sample()
	moved := Make(in).Groups
	delete(in.Skep.Machines, "id-b")
	got := fmt.Sprint(MakeFinish(in, moved).Findings)
	for _, want := range []string{"on b, Skep or Docker does not respond", "service db has moved, and is no longer in Skep", "Docker on a has the only data"} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in %s", want, got)
		}
	}
}
