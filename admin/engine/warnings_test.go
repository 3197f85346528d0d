package engine_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine"
	"skep/store/labelspec"
)

// update returns the reply to the update of a service.
func (w *volumeSwarm) update(spec swarm.ServiceSpec) string {
	w.t.Helper()
	o, err := w.m.store.Snapshot().Services.Find(spec.Name)
	if err != nil {
		w.t.Fatal(err)
	}
	return w.do(fmt.Sprintf("POST /services/%s/update?version=%d", o.ID, o.Version.Index), spec, "")
}

func TestTraps_ADryRunIsNeverIgnored(t *testing.T) {
	w := newVolumeSwarm(t)
	w.do("POST /skep/volumes/pg/restore", `{"dry_run":true}`, "has no field")
	w.do("POST /skep/stacks/shop/deploy", `{"DryRun":true}`, "has no field")
	w.do("POST /skep/stacks/shop/releases", `{"DryRun":true}`, "has no field")
	w.do("POST /skep/volumes/pg/restore?dryRun=true", `{}`, "has no parameter")
	w.do("POST /v1.44/skep/restore?dryrun=1", `{}`, "has no parameter")
	w.do("POST /skep/stacks/shop/rollback", `{"DyrRun":true}`, "has no field")
	w.do("DELETE /skep/problems/accepted/x", `{"DryRun":true}`, "has no field") // it reads no body
	w.do("POST /skep/restore/target", `{"DryRun":true}`, "has no field")
	w.do("POST /skep/restore?dryRun", `{}`, "has no value")
	w.do("POST /skep/restore/images?dryRun=true", `{}`, "has no parameter")
	w.do("POST /skep/volumes/pg/restore", `{"dry_run":false,"dryrun":true,"Later":1}`, "no volume pg")
}

func TestTraps_StartFirstWarnsOfTwoWriters(t *testing.T) {
	w := newVolumeSwarm(t)
	w.do("POST /volumes/create", `{"Name":"common","Driver":"skep","DriverOpts":{"shared":"true"}}`, "")
	for name, tt := range map[string]struct {
		mount mount.Mount
		warns bool
	}{
		"local":     {mount: mount.Mount{Type: mount.TypeVolume, Source: "pg"}, warns: true},
		"directory": {mount: mount.Mount{Type: mount.TypeBind, Source: "/srv/pg"}, warns: true},
		"reader":    {mount: mount.Mount{Type: mount.TypeVolume, Source: "pages", ReadOnly: true}},
		"shared":    {mount: mount.Mount{Type: mount.TypeVolume, Source: "common"}},
	} {
		spec := withMounts(name, 1, tt.mount)
		if reply := w.do("POST /services/create", spec, ""); strings.Contains(reply, "both write") {
			t.Errorf("%s, with stop-first: %s", name, reply)
		}
		spec.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst}
		if reply := w.update(spec); strings.Contains(reply, "both write") != tt.warns {
			t.Errorf("%s: %s", name, reply)
		}
	}
}

func TestTraps_AnUpdateWarnsIfHealthCannotStopIt(t *testing.T) {
	w := newVolumeSwarm(t)
	for health, warns := range map[string]bool{labelspec.HealthReport: true, labelspec.HealthEnforce: false} {
		spec := withMounts(health, 1)
		spec.Labels = map[string]string{labelspec.Health: health}
		spec.TaskTemplate.ContainerSpec.Healthcheck = &container.HealthConfig{Test: []string{"CMD", "true"}}
		w.put(spec, "")
		spec.Mode.Replicated.Replicas = new(uint64(2))
		if reply := w.update(spec); strings.Contains(reply, "unhealthy") {
			t.Errorf("%s, scaled: %s", health, reply)
		}
		spec.TaskTemplate.ContainerSpec.Image = "127.0.0.1:1/next"
		if reply := w.update(spec); strings.Contains(reply, "unhealthy") != warns {
			t.Errorf("%s: %s", health, reply)
		}
	}
}

func TestTraps_AContainerWarnsOfAVolumeWhoseDataIsElsewhere(t *testing.T) {
	elsewhere := func(c *engine.Config) {
		c.VolumesElsewhere = func(_ context.Context, names []string) ([]string, error) {
			return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "own" }), nil
		}
	}
	for role, call := range map[string]func(testing.TB, string, string, ...string) (int, string){
		"worker":  newNodeWith(t, elsewhere).call,
		"manager": newVolumeSwarm(t, elsewhere).call,
	} {
		call(t, "POST /volumes/create", `{"Name":"twin"}`)
		call(t, "POST /volumes/create", `{"Name":"share","DriverOpts":{"type":"nfs","o":"addr=127.0.0.1","device":":/pg"}}`)
		for host, warns := range map[string]bool{
			`{"Binds":["pg:/data"]}`:   true,
			`{"Binds":["twin:/data"]}`: true,
			`{"Mounts":[{"Type":"volume","Source":"wal","Target":"/data"}]}`:                                                  true,
			`{"Mounts":[{"Type":"volume","Source":"l1","Target":"/data","VolumeOptions":{"DriverConfig":{"Name":"local"}}}]}`: true,
			`{"Binds":["share:/a","own:/b","/srv:/c"]}`:                                                                       false,
		} {
			status, text := call(t, "POST /containers/create", `{"Image":"base","HostConfig":`+host+`}`)
			if status != 201 || strings.Contains(text, "to reach the data") != warns {
				t.Errorf("%s, %s: %d %s", role, host, status, text)
			}
		}
	}
}
