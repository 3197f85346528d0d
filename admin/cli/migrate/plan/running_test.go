// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
)

// runs gives the machine a these containers.
func runs(in *Input, containers ...api.SurveyedContainer) {
	m := in.Skep.Machines["id-a"]
	m.Docker = containers
	in.Skep.Machines["id-a"] = m
}

func TestMake_SaysWhatBecomesOfEveryMount(t *testing.T) {
	in := sample()
	options := func(o map[string]string) *mount.VolumeOptions {
		return &mount.VolumeOptions{DriverConfig: &mount.Driver{Options: o}}
	}
	c := db(&in).TaskTemplate.ContainerSpec
	c.Mounts = append(c.Mounts,
		mount.Mount{Type: mount.TypeVolume, Target: "/cache/"},
		mount.Mount{Type: mount.TypeBind, Source: "/srv/up", Target: "/up"},
		mount.Mount{Type: mount.TypeVolume, Source: "media", Target: "/media", VolumeOptions: options(map[string]string{"o": "bind", "device": "/mnt/media"})},
		mount.Mount{Type: mount.TypeVolume, Source: "nas", Target: "/nas", VolumeOptions: options(map[string]string{"type": "nfs", "device": ":/x"})},
		mount.Mount{Type: mount.TypeTmpfs, Target: "/tmp"},
	)
	runs(&in, api.SurveyedContainer{Service: "db", Volumes: map[string]string{"/data": "pg", "/cache": "0a", "/data/base": "0b", "/nas": "nas"}})
	got, want := Make(in).Groups[0].Data, []string{
		"db:/data is volume pg, which is copied from a. The volume with the same name on b (50B) stays in Docker",
		"db:/cache is an anonymous volume: Docker deletes it",
		"db:/up is the path /srv/up, which stays where it is",
		"db:/media is volume media for /mnt/media, which stays where it is",
		"db:/nas is volume nas with options",
		"db:/tmp is in memory",
		"db:/data/base is an anonymous volume: Docker deletes it",
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

func TestMake_SaysWhatRuns(t *testing.T) {
	for want, change := range map[string]func(*Input){
		"db has 1 task, on a":    func(*Input) {},
		"db has 1 of 3 tasks":    func(in *Input) { *db(in).Mode.Replicated.Replicas = 3 },
		"db is scaled to 0":      func(in *Input) { *db(in).Mode.Replicated.Replicas, in.Docker.Tasks = 0, nil },
		"db has no running task": func(in *Input) { in.Docker.Tasks[0].Status.State = swarm.TaskStatePending },
		"wiki:/w is volume pages": func(in *Input) {
			runs(in, api.SurveyedContainer{Name: "wiki", Volumes: map[string]string{"/w": "pages"}})
		},
		"is volume pg, which cannot be located until": func(in *Input) { in.Skep, in.Docker.Tasks = nil, nil },
		"container wiki on a is not part of a service": func(in *Input) {
			in.Skep, in.Seen = nil, map[string][]api.SurveyedContainer{"id-a": {{Name: "wiki"}}}
		},
	} {
		in := sample()
		change(&in)
		if got := said(Make(in)); !strings.Contains(got, want) {
			t.Errorf("want %q, got %s", want, got)
		}
	}
}

func TestMake_RefusesWhatWouldNotRunAsItDoes(t *testing.T) {
	start := func(in *Input) { in.Start = []string{"db"} }
	for _, c := range []struct {
		refusal        string
		change, accept func(*Input)
	}{
		{refusal: "container db.1 on a is paused", accept: start, change: func(in *Input) {
			runs(in, api.SurveyedContainer{Name: "db.1", Service: "db", Paused: true})
		}},
		{refusal: "the update of service db has not finished (paused)", accept: start, change: func(in *Input) {
			in.Docker.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
			in.Docker.Tasks[0].Spec.ContainerSpec = &swarm.ContainerSpec{Image: "former"}
		}},
		{refusal: "--leave proxy", accept: func(in *Input) { in.Leave = []string{"proxy"} }, change: func(in *Input) {
			attach(db(in), "n1")
			runs(in, api.SurveyedContainer{Name: "proxy", Networks: []string{"bridge", "net"}})
		}},
		{
			refusal: "docker node update --availability active a",
			change:  func(in *Input) { in.Docker.Nodes[0].Spec.Availability = swarm.NodeAvailabilityPause },
			accept:  func(in *Input) { db(in).TaskTemplate.ContainerSpec.Mounts = nil }, // it can run on b
		},
		{refusal: "--start bd: Docker has no such service", accept: start, change: func(in *Input) { in.Start = []string{"bd"} }},
		{refusal: "--leave db: Docker runs no standalone", accept: func(in *Input) { in.Leave = nil }, change: func(in *Input) { in.Leave = []string{"db"} }},
	} {
		in := sample()
		c.change(&in)
		if p := Make(in); !strings.Contains(strings.Join(slices.Concat(p.Refusals, p.Groups[0].Refusals), "\n"), c.refusal) {
			t.Errorf("want the refusal %q, got %s", c.refusal, said(p))
		}
		c.accept(&in)
		if p := Make(in); len(p.Refusals)+len(p.Groups[0].Refusals) > 0 {
			t.Errorf("%s, once accepted: %s", c.refusal, said(p))
		}
	}
}

func TestMake_RefusesToLeaveAPausedNodeForOneThatCannotRunTheImage(t *testing.T) {
	for architecture, want := range map[string]bool{"amd64": false, "arm64": true} {
		in := sample()
		in.Docker.Nodes[0].Spec.Availability = swarm.NodeAvailabilityPause
		in.Docker.Nodes[0].Description.Platform.Architecture = "amd64"
		in.Docker.Nodes[1].Description.Platform.Architecture = architecture
		db(&in).TaskTemplate.ContainerSpec.Mounts = nil
		db(&in).TaskTemplate.Placement = &swarm.Placement{Platforms: []swarm.Platform{{Architecture: "amd64"}}}
		if got := said(Make(in)); strings.Contains(got, "service db must start on a") != want {
			t.Errorf("b has %s: got %s", architecture, got)
		}
	}
}
