package engine_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine"
	"skep/store"
	"skep/store/object"
)

func TestOperator_LabelsThatATemplateReadsAreCheckedLikeTheTask(t *testing.T) {
	const (
		label = `{{index .Service.Labels \"v\"}}`
		bind  = `"Mounts":[{"Type":"bind","Source":"/srv","Target":"/d"}],`
	)
	tests := map[string]struct {
		container string
		want      int
		restricts bool
	}{
		"the source of a bind": {container: `"Mounts":[{"Type":"bind","Source":"/srv/` + label + `","Target":"/d"}]`, want: http.StatusForbidden},
		"its target":           {container: `"Mounts":[{"Type":"bind","Source":"/srv","Target":"/` + label + `"}]`, want: http.StatusForbidden},
		"a mount option": {
			container: `"Mounts":[{"Type":"volume","Source":"d","Target":"/d","VolumeOptions":{"DriverConfig":{"Options":{"type":"none","o":"bind","device":"/` + label + `"}}}}]`,
			want:      http.StatusForbidden,
		},
		"the environment":       {container: bind + `"Env":["A=` + label + `"]`, want: http.StatusForbidden},
		"the whole scope":       {container: bind + `"Env":["A={{.Task.Slot}}{{.}}"]`, want: http.StatusForbidden},
		"the host name":         {container: bind + `"Hostname":"` + label + `"`, want: http.StatusForbidden},
		"a templated config":    {container: bind + `"Configs":[{"ConfigID":"c1","ConfigName":"c","File":{"Name":"/c","UID":"0","GID":"0"}}]`, want: http.StatusForbidden},
		"the name of a volume":  {container: `"Mounts":[{"Type":"volume","Source":"` + label + `","Target":"/d"}]`, want: http.StatusOK, restricts: true},
		"no template":           {container: bind + `"Env":["A=1"]`, want: http.StatusOK},
		"only the other fields": {container: bind + `"Env":["A={{.Service.Name}}-{{ .Task.Slot }}"]`, want: http.StatusOK},
	}
	for name, tt := range tests {
		m := initialised(t)
		n := newNodeWith(t, func(c *engine.Config) { c.Swarm = m.membership })
		m.store.Write(t, func(tx *store.Tx) {
			c := tx.Base().Cluster().Clone().(*object.Cluster)
			c.Format = object.CurrentFormat
			tx.Update(c)
			config := &object.Config{}
			config.ID = "c1"
			config.Spec = swarm.ConfigSpec{Annotations: swarm.Annotations{Name: "c"}, Data: []byte("x"), Templating: &swarm.Driver{Name: "golang"}}
			tx.Create(config)
		})
		service := func() *object.Service { return slices.Collect(m.store.Snapshot().Services.All())[0] }
		body := merged(t, ordinaryService, `{"Name":"web","Labels":{"v":"a"},"TaskTemplate":{"ContainerSpec":{`+tt.container+`}}}`)
		update := func(change string) (int, string) {
			o := service()
			return n.call(t, fmt.Sprintf("POST /services/%s/update?version=%d", o.ID, o.Version.Index), merged(t, body, change))
		}
		n.role = admin.Admin
		if status, text := n.call(t, "POST /services/create", body); status != http.StatusCreated {
			t.Fatalf("%s: create: %d %s", name, status, text)
		}
		n.role = admin.Operator
		if status, text := update(`{"Mode":{"Replicated":{"Replicas":3}}}`); status != http.StatusOK {
			t.Errorf("%s: scale: %d %s", name, status, text)
		}
		if status, text := update(`{"Labels":{"v":"b"}}`); status != tt.want || service().Restricted != tt.restricts {
			t.Errorf("%s: %d %s, restricted is %t", name, status, text, service().Restricted)
		}
	}
}
