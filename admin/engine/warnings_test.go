package engine_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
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

func TestContainers_GetNoEmptyTwinOfAVolume(t *testing.T) {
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
		const refused, warned, plain = `409 .*the label skep.data.anywhere=`, `201 .*to reach the data`, `201 .*"Warnings":\[\]`
		for body, want := range map[string]string{
			`"HostConfig":{"Binds":["pg:/data"]}`:                                         refused,
			`"HostConfig":{"Binds":["twin:/data"]}`:                                       warned,
			`"HostConfig":{"Mounts":[{"Type":"volume","Source":"wal","Target":"/data"}]}`: refused,
			`"HostConfig":{"Mounts":[{"Type":"volume","Source":"l1","Target":"/data","VolumeOptions":{"DriverConfig":{"Name":"local"}}}]}`: refused,
			`"HostConfig":{"Binds":["share:/a","own:/b","/srv:/c"]}`:                                                                       plain,
			`"HostConfig":{"Binds":["meant:/data"]},"Labels":{"skep.data.anywhere":"meant"}`:                                               plain,
		} {
			status, text := call(t, "POST /containers/create", `{"Image":"base",`+body+`}`)
			if !regexp.MustCompile(want).MatchString(fmt.Sprint(status, " ", text)) {
				t.Errorf("%s, %s: %d %s", role, body, status, text)
			}
		}
	}
}
